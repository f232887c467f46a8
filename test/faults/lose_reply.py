#!/usr/bin/python3
"""lose_reply.py SOCKET TEXT DIRECTORY: loses the acknowledgement of the first write that contains TEXT.

It takes the place of a partd's Unix socket and relays all connections. When it has dropped the acknowledgement, it
creates DIRECTORY/lost and relays nothing more on that connection, which it closes once DIRECTORY/resume exists.
"""
import asyncio
import os
import pathlib
import sys

path, text, directory = sys.argv[1:]
lost, resume = (pathlib.Path(directory, name) for name in ("lost", "resume"))


async def serve(client, to_client):
    server, to_server = await asyncio.open_unix_connection(path + ".real")
    written = asyncio.Event()

    async def requests():
        while data := await client.read(1 << 16):
            if text.encode() in data:
                written.set()
            to_server.write(data)
        to_server.close()

    relay = asyncio.create_task(requests())
    while data := await server.read(1 << 16):
        if written.is_set() and b"\xa3lsn" in data and not lost.exists():
            relay.cancel()
            lost.touch()
            while not resume.exists():
                await asyncio.sleep(0.02)
            break
        to_client.write(data)
    to_client.close()


async def main():
    os.rename(path, path + ".real")
    listener = await asyncio.start_unix_server(serve, path)
    print("listening", flush=True)
    await listener.serve_forever()


asyncio.run(main())
