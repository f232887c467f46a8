#!/usr/bin/python3
"""forgetful_proxy.py PORT: a proxy for the ZooKeeper on 127.0.0.1:PORT that never resumes a session.

As with ClickHouse Keeper, a client that reconnects gets a new session ID, and no error. The proxy prints its port, and
then "session ID" for each connection. SIGHUP closes all connections, and SIGUSR1 also refuses new ones until SIGUSR2.
"""
import asyncio
import signal
import struct
import sys

# Offsets in the first message of each direction, which starts with its length.
REQUEST_SESSION = slice(20, 28)
REPLY_SESSION = slice(12, 20)
REPLY_END = 40  # Keeper omits the read-only flag that follows


async def message(reader):
    head = await reader.readexactly(4)
    return bytearray(head + await reader.readexactly(struct.unpack(">i", head)[0]))


async def forward(reader, writer):
    try:
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    finally:
        writer.close()


class Proxy:
    def __init__(self, port):
        self.port = port
        self.accepting = True
        self.clients = set()

    def cut(self):
        for client in self.clients:
            client.close()

    def refuse(self):
        self.accepting = False
        self.cut()

    def accept(self):
        self.accepting = True

    async def serve(self, from_client, client):
        self.clients.add(client)
        try:
            request = await message(from_client)
            if not self.accepting:
                return
            request[REQUEST_SESSION] = bytes(8)
            from_server, server = await asyncio.open_connection("127.0.0.1", self.port)
            server.write(request)
            reply = await message(from_server)
            print("session", reply[REPLY_SESSION].hex(), flush=True)
            client.write(struct.pack(">i", REPLY_END - 4) + reply[4:REPLY_END])
            await asyncio.gather(forward(from_client, server), forward(from_server, client))
        except (OSError, asyncio.IncompleteReadError):
            pass
        finally:
            self.clients.remove(client)
            client.close()


async def main():
    proxy = Proxy(int(sys.argv[1]))
    for number, action in (signal.SIGHUP, proxy.cut), (signal.SIGUSR1, proxy.refuse), (signal.SIGUSR2, proxy.accept):
        asyncio.get_running_loop().add_signal_handler(number, action)
    listener = await asyncio.start_server(proxy.serve, "127.0.0.1", 0)
    print(listener.sockets[0].getsockname()[1], flush=True)
    await listener.serve_forever()


asyncio.run(main())
