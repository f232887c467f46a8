#!/usr/bin/python3
"""flood.py ADDRESS TABLE COUNT BYTES [DEADLINE_MS]: sends COUNT puts at once, without retries; counts the outcomes.
flood.py ADDRESS --hold COUNT: opens connections, prints how many were served, and keeps them until it is killed.
flood.py ADDRESS --unread METHOD PARAMS CONNECTIONS COUNT: sends COUNT requests a second on each connection, and reads
no reply until it is killed. PARAMS is a JSON object.
flood.py ADDRESS --read-late METHOD PARAMS CONNECTIONS COUNT: sends COUNT requests on each connection, reads the replies
a second later, and prints how many succeeded.
"""
import collections
import contextlib
import itertools
import json
import resource
import signal
import sys
import time

import msgpack

sys.dont_write_bytecode = True
import rpc  # noqa: E402


def put_all(address, table, count, size, deadline_ms=30000):
    put = {"table": table, "value": b"x" * size, "deadline_ms": deadline_ms}
    frames = [msgpack.packb([0, n, "put", [put | {"key": f"k{n}"}]]) for n in range(count)]
    # A server reads only 1,024 requests of one connection at a time.
    shares = {rpc.connect(address): frames[n:n + 1000] for n in range(0, count, 1000)}
    for connection, share in shares.items():
        connection.settimeout(60)
        connection.sendall(b"".join(share))
    answers = (a for connection, share in shares.items() for a in itertools.islice(rpc.answers(connection), len(share)))
    for outcome, n in collections.Counter(str(rpc.plain(a[2]) or "ok") for a in answers).items():
        print(n, outcome)


def requests(method, params, first, count):
    return b"".join(msgpack.packb([0, first + n, method, [json.loads(params)]]) for n in range(count))


def read_late(address, method, params, connections, count):
    held = [rpc.connect(address) for _ in range(connections)]
    for connection in held:
        connection.sendall(requests(method, params, 0, count))
    time.sleep(1)
    streams = [rpc.answers(connection) for connection in held]
    print(sum(next(stream)[2] is None for _ in range(count) for stream in streams))


def unread(address, method, params, connections, count):
    held = [rpc.connect(address) for _ in range(connections)]
    # One burst is not enough: a slow server sheds it from its queue before memory runs short.
    for first in itertools.count(0, count):
        burst = requests(method, params, first, count)
        for connection in held:
            with contextlib.suppress(ConnectionError):
                connection.sendall(burst)
        time.sleep(1)


def hold(address, count):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    held = []
    for _ in range(count):
        connection = rpc.connect(address)
        connection.sendall(msgpack.packb([0, 1, "servers", [{}]]))
        if next(rpc.answers(connection))[2] is None:
            held.append(connection)
    print(len(held), "served", flush=True)
    signal.pause()


if sys.argv[2] == "--hold":
    hold(sys.argv[1], int(sys.argv[3]))
elif sys.argv[2] == "--unread":
    unread(sys.argv[1], *sys.argv[3:5], *map(int, sys.argv[5:]))
elif sys.argv[2] == "--read-late":
    read_late(sys.argv[1], *sys.argv[3:5], *map(int, sys.argv[5:]))
else:
    put_all(sys.argv[1], sys.argv[2], *map(int, sys.argv[3:]))
