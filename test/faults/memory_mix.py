#!/usr/bin/python3
"""Loads table q with many watchers, and fails unless every watcher that reads gets every change.

usage: memory_mix.py watch WATCHERS ADDRESS...            while one value of 1 MB and one large batch are written
       memory_mix.py mix SEED WATCHERS FROM TO ADDRESS... and beside slow readers, large values and large transactions
                                                          on table bulk, and a move from server FROM to TO

Every request must succeed or get an error from ERRORS. Prints how often each outcome occurred.
"""
import asyncio
import base64
import collections
import contextlib
import itertools
import json
import os
import random
import re
import resource
import socket
import ssl
import sys

import msgpack

ERRORS = {"OVERLOADED", "TOO_LARGE", "UNAVAILABLE", "NOT_LEADER", "OUTCOME_UNKNOWN", "CONFLICT", "CATCHING_UP"}
LARGE = 1000000
DEADLINE_S = 240
outcomes = collections.Counter()


def tls_context():
    if not os.environ.get("CANTLE_TLS_CA"):
        return None
    context = ssl.create_default_context(cafile=os.environ["CANTLE_TLS_CA"])
    context.load_cert_chain(os.environ["CANTLE_TLS_CERT"], os.environ["CANTLE_TLS_KEY"])
    return context


TLS = tls_context()


def note(kind, code="ok", text="ok"):
    assert text and (code == "ok" or code in ERRORS), f"{kind} failed with {code}: {text}"
    outcomes[f"{kind} {code}"] += 1


class Connection:
    @classmethod
    @contextlib.asynccontextmanager
    async def to(cls, address):
        self = cls()
        self.reader, self.writer = await asyncio.open_connection(*address.split(":"), ssl=TLS)
        self.replies = msgpack.Unpacker()
        try:
            yield self
        finally:
            self.writer.transport.abort()

    def send(self, method, **params):
        self.writer.write(msgpack.packb([0, 1, method, [params]]))

    async def receive(self, pause=0):
        while (reply := next(self.replies, None)) is None:
            await asyncio.sleep(pause)
            data = await self.reader.read(4096 if pause else 1 << 20)
            if not data:
                raise ConnectionResetError
            self.replies.feed(data)
        return reply[2:]


class Watcher:
    """Follows the table like the client library: it keeps its position and tries each server."""

    def __init__(self, addresses):
        self.addresses = addresses
        self.position = {"keys": {"begin": b"", "end": b""}}
        self.started = asyncio.Event()
        self.keys, self.complete = 0, asyncio.Event()

    async def run(self, pause=0):
        for address in itertools.cycle(self.addresses):
            try:
                async with Connection.to(address) as connection:
                    while await self.poll(connection, pause):
                        pass
            except ConnectionError:  # the server closes clients that do not read
                outcomes["watch closed"] += 1
            await asyncio.sleep(0.2)

    async def poll(self, connection, pause):
        connection.send("watch", table="q", positions=[self.position], wait_ms=10000)
        error, reply = await connection.receive(pause if self.started.is_set() else 0)
        if error:
            note("watch", error["code"], error["text"])
            return error["code"] == "OVERLOADED"
        result = reply["results"][0]
        self.position = result["position"]
        self.keys += len(result["changes"])
        for change in result["changes"]:
            assert change["key"] != b"large" or change["value"] == b"x" * LARGE
            if change["key"] == b"last":
                self.complete.set()
        if result.get("error"):
            # A server without a replica, or with one that is being copied, lacks the log.
            note("watch", result["error"].decode().replace("FEED_LOST", "NOT_LEADER"), result["text"])
            return False
        note("watch")
        self.started.set()
        return True


async def run(kind, *command, stdin=b""):
    """Returns whether the command succeeded."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=asyncio.subprocess.DEVNULL, stderr=pipe)
    errors = (await process.communicate(stdin))[1].decode().strip()
    if process.returncode == 0:
        note(kind)
    else:
        code = re.search(r"\(([A-Z_]+)\)$", errors)
        note(kind, code[1] if code else f"status {process.returncode}", errors)
    return process.returncode == 0


async def until_done(kind, *command, stdin=b""):
    while not await run(kind, *command, stdin=stdin):
        pass


async def write_watched_keys():
    """Returns their number."""
    await until_done("put", "partc", "put", "q", "large", "-", stdin=b"x" * LARGE)
    batch = "".join(f"k{n:05}\t{n:0500}\n" for n in range(800))
    await until_done("batch", "partc", "batch", "q", "-", "--format", "tsv", stdin=batch.encode())
    await until_done("put", "partc", "put", "q", "last", "v")
    return 802


async def ignore_replies(rng, addresses):
    with socket.socket() as connection:
        connection.setblocking(False)
        host, port = rng.choice(addresses).split(":")
        await asyncio.get_running_loop().sock_connect(connection, (host, int(port)))
        connection.send(msgpack.packb([0, 1, "get", [{"table": "bulk", "key": "large"}]]) * rng.randint(1, 30))
        outcomes["unread gets"] += 1
        await asyncio.sleep(rng.uniform(1, 8))


async def large_values(rng):
    count = str(rng.randint(8, 64))
    await run("large puts", "partc", "bench", "put", "bulk", "--value-size", str(LARGE), "--records", "20",
              "--count", count, "--in-flight", count, "--connections", str(rng.randint(1, 8)))
    await run("large get", "partc", "get", "bulk", "large")


async def large_transaction(rng):
    size, keys = rng.choice([(10, 150000), (1000, 50000), (LARGE, 70)])
    value = base64.b64encode(rng.randbytes(size)).decode()[:size]
    table = {"table": "bulk", "value": value}
    prefix = f"t{rng.randrange(4)}"
    puts = (json.dumps({"put": table | {"key": f"{prefix}{n:07}"}}) for n in range(rng.randint(keys // 10, keys)))
    await run("transaction", "partc", "txn", "-", "--timeout", "20s", stdin="\n".join(puts).encode())


async def repeat(stop, rng, step, *arguments):
    while not stop.is_set():
        await asyncio.sleep(rng.uniform(0, 2))
        await step(rng, *arguments)


async def start_watchers(tasks, addresses, pauses):
    watchers = []
    for pause in pauses:
        watchers.append(Watcher(addresses))
        tasks.append(asyncio.create_task(watchers[-1].run(pause)))
        if len(watchers) % 100 == 0:  # more would overflow the queue of the listening socket
            await watchers[-1].started.wait()
    for watcher in watchers:
        await watcher.started.wait()
    return [watcher for watcher, pause in zip(watchers, pauses) if not pause]


async def deliver(watchers):
    count = await write_watched_keys()
    for watcher in watchers:
        await watcher.complete.wait()
        assert watcher.keys >= count, watcher.keys  # a write may have been repeated


async def watch(tasks, count, *addresses):
    await deliver(await start_watchers(tasks, addresses, [0] * int(count)))


async def mix(tasks, seed, count, source, target, *addresses):
    rng = random.Random(seed)
    await until_done("put", "partc", "put", "bulk", "large", "-", stdin=rng.randbytes(LARGE))
    pauses = rng.choices([0, 0.05, 3600], [85, 5, 10], k=int(count))
    watchers = await start_watchers(tasks, addresses, pauses)
    stop = asyncio.Event()
    steps = [(large_values,)] * 2 + [(large_transaction,)] * 2 + [(ignore_replies, addresses)] * 60
    load = [asyncio.create_task(repeat(stop, random.Random(rng.random()), *step)) for step in steps]
    tasks += load

    async def move():
        await asyncio.sleep(rng.uniform(10, 20))
        await until_done("move", "zkctl", "node", "replace", source, target)

    await asyncio.sleep(rng.uniform(0, 5))
    await asyncio.gather(deliver(watchers), move())
    stop.set()
    await asyncio.gather(*load)


async def main(mode, *arguments):
    tasks = []
    scenario = asyncio.create_task({"watch": watch, "mix": mix}[mode](tasks, *arguments))
    try:
        for _ in range(DEADLINE_S):
            await asyncio.wait([scenario], timeout=1)
            for task in tasks:
                if task.done():
                    task.result()  # raises its exception
            if scenario.done():
                return scenario.result()
        sys.exit(f"not finished after {DEADLINE_S} s")
    except Exception as error:
        print(f"failed: {error!r}")  # before the long traceback, which a log may cut off
        raise
    finally:
        print(*(f"{outcome}: {count}" for outcome, count in sorted(outcomes.items())), sep="; ")


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
asyncio.run(main(*sys.argv[1:]))
