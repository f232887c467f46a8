"""Sends pieces of large transactions, so that tests reach that path with few keys. Uses the token in TOKEN, if set.

usage: txn_upload.py ADDRESS commit OPERATION...        one piece for each operation; prints "true" or "false"
       txn_upload.py ADDRESS piece INDEX OPERATION      of a fixed two-piece upload; prints the next, or the outcome
       txn_upload.py ADDRESS begin COUNT OPERATION      leaves uploads unfinished; prints how many were accepted

An operation is put:TABLE:KEY:VALUE or check:TABLE:KEY:VALUE.
"""
import json
import os
import sys

import msgpack

import rpc

CHECK, PUT = 1, 2
address, mode, *arguments = sys.argv[1:]
connection = rpc.connect(address)
connection.settimeout(60)
answers = rpc.answers(connection)


def call(method, **params):
    connection.sendall(msgpack.packb([0, 1, method, [params]]))
    return rpc.plain(next(answers))[2:]


def add(operation, **piece):
    kind, table, key, value = operation.split(":")
    fields = {"op": PUT, "value": value} if kind == "put" else {"op": CHECK, "expect": {"value": value}}
    return call("txn.add", ops=[{"table": table, "key": key, **fields}], piece=piece, deadline_ms=30000)


def outcome(error, result):
    assert error is None, error
    return json.dumps(result.get("next_piece", result.get("committed", False)))


if "TOKEN" in os.environ:
    outcome(*call("hello", protocol_min=1, protocol_max=1, token=os.environ["TOKEN"]))
if mode == "commit":
    upload = os.urandom(16)
    print([outcome(*add(op, upload=upload, index=i, count=len(arguments))) for i, op in enumerate(arguments)][-1])
elif mode == "piece":
    print(outcome(*add(arguments[1], upload=bytes(range(16)), index=int(arguments[0]), count=2)))
else:
    print(sum(add(arguments[1], upload=os.urandom(16), index=0, count=2)[0] is None for _ in range(int(arguments[0]))))
