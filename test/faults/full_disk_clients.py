#!/usr/bin/python3
"""Scans table q, which has 2,000 records, from many new connections at once, and fails unless every scan succeeds.

usage: full_disk_clients.py HOST:PORT
Scans that overlap each take a slot in the index's table of readers.
"""
import socket
import sys

import msgpack

CONNECTIONS, SCANS = 8, 100
REQUEST = msgpack.packb([0, 1, "scan", [{"table": "q", "limit": 500, "deadline_ms": 50000}]])

host, port = sys.argv[1].split(":")
connections = [socket.create_connection((host, port), timeout=60) for _ in range(CONNECTIONS)]
for connection in connections:
    connection.sendall(REQUEST * SCANS)
for connection in connections:
    replies = msgpack.Unpacker(connection.makefile("rb", buffering=0))
    for _ in range(SCANS):
        _, _, error, page = next(replies)
        while error and error["code"] == "OVERLOADED":
            connection.sendall(REQUEST)
            _, _, error, page = next(replies)
        assert error is None and len(page["records"]) == 500, error
