#!/usr/bin/python3
"""snapshot_chunk.py SOCKET TABLE KEY: send one record, a minute old, to a push replica as a snapshot chunk."""
import socket
import struct
import sys
import time

import msgpack

address, table, key = sys.argv[1:]
connection = socket.socket(socket.AF_UNIX)
connection.settimeout(15)
connection.connect(address)
replies = msgpack.Unpacker(connection.makefile("rb", buffering=0))


def call(method, **params):
    connection.sendall(msgpack.packb([0, 1, method, [params]]))
    _, _, error, result = replies.unpack()
    return sys.exit(str(error)) if error else result


route, [replica] = call("route", table=table), call("hash", table=table)["partitions"]
envelope = {"table": table, "table_uuid": route["table_uuid"], "txnseq": route["txnseq"], "from": "lost",
            "partition": replica["id"], "to_assignment": replica["assignment"]}
version = struct.pack(">QIQ", int(time.time() - 60) * 1000 << 16, 99, 1)
record = msgpack.packb([1, key.encode(), b"value", version, 0, 0, 0])
call("bulk.block", envelope=envelope, kind=2, records=record, count=1, snapshot=1, through_key=key, last=True)
