"""Plays the coordinator of a transaction, to leave a lock in a known state.

usage: txn_peer.py lock ADDRESS TABLE TABLE_UUID KEY HOME HOME_UUID
       txn_peer.py commit ADDRESS

lock prepares a put of the value "pending" and saves the lock in the file `lock`; commit applies that put. The lock
stays only while the table HOME has no leader to report the attempt as aborted.
"""
import pathlib
import sys

import msgpack

import rpc

PUT = 2
ATTEMPT = bytes(range(1, 17))
saved = pathlib.Path("lock")


def call(method, **params):
    with rpc.connect(sys.argv[2]) as connection:
        connection.sendall(msgpack.packb([0, 1, method, [{"attempt": ATTEMPT, "deadline_ms": 2000, **params}]]))
        _, _, error, result = next(rpc.answers(connection))
    assert error is None, error
    return result


def identify(table, uuid):
    return {"table": table, "table_uuid": bytes.fromhex(uuid.replace("-", ""))}


if sys.argv[1] == "lock":
    table, uuid, key, home, home_uuid = sys.argv[3:]
    reply = call("txn.prepare", **identify(table, uuid), ops=[{"op": PUT, "key": key, "value": "pending"}],
                 home={**identify(home, home_uuid), "key": key})
    saved.write_bytes(msgpack.packb({name.decode(): value for name, value in reply[b"locks"][0].items()}))
else:
    lock = msgpack.unpackb(saved.read_bytes())
    call("txn.resolve", table=lock["table"], table_uuid=lock["table_uuid"], locks=[lock], commit=True)
