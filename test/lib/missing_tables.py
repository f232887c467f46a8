#!/usr/bin/python3
"""missing_tables.py SOCKET COUNT: get COUNT missing tables, reconnecting."""
import socket
import sys
import uuid

import msgpack

for _ in range(int(sys.argv[2])):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(15)
        connection.connect(sys.argv[1])
        params = {"table": "t" + uuid.uuid4().hex, "key": "k"}
        connection.sendall(msgpack.packb([0, 1, "get", [params]]))
        with connection.makefile("rb", buffering=0) as replies:
            error = next(msgpack.Unpacker(replies, raw=True))[2]
        assert error[b"code"] == b"NO_SUCH_TABLE", error
