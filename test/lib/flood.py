#!/usr/bin/python3
"""flood.py SOCKET TABLE COUNT BYTES: sends COUNT puts at once, without retries, and counts the outcomes."""
import collections
import itertools
import sys

import msgpack

sys.dont_write_bytecode = True
import rpc  # noqa: E402

address, table, count, size = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
connection = rpc.connect(address)
connection.settimeout(60)
for n in range(count):
    put = {"table": table, "key": f"k{n}", "value": b"x" * size, "deadline_ms": 30000}
    connection.sendall(msgpack.packb([0, n, "put", [put]]))
answers = itertools.islice(rpc.answers(connection), count)
for outcome, n in collections.Counter(str(rpc.plain(a[2]) or "ok") for a in answers).items():
    print(n, outcome)
