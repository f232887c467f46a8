#!/usr/bin/python3
"""write_through.py TABLE SOCKET...: write new keys through every server until SIGINT; print the acknowledged keys.

Each key is written once, at level majority, so a later write cannot hide a lost one. Keys start with k00 to k99.
"""
import itertools
import os
import signal
import socket
import sys
import threading

import msgpack

stop = threading.Event()


def put(path, table, key):
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(2)
        s.connect(path)
        s.sendall(msgpack.packb([0, 1, "put", [{"table": table, "key": key, "value": key, "hop": True}]]))
        reply = next(msgpack.Unpacker(s.makefile("rb", buffering=0), raw=True), None)
        return reply is not None and reply[2] is None


def write(path, table, writer):
    for n in itertools.count():
        if stop.wait(0.02):
            return
        key = f"k{n * 37 % 100:02}-{writer}-{n}"
        try:
            if put(path, table, key):
                os.write(1, f"{key}\n".encode())
        except OSError:
            pass  # the server is down or stopped


def main():
    signal.signal(signal.SIGINT, lambda *_: stop.set())
    for writer, path in enumerate(sys.argv[2:]):
        threading.Thread(target=write, args=(path, sys.argv[1], writer)).start()
    while not stop.wait(0.1):
        pass


main()
