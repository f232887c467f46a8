"""late_readers.py URL: 100 clients pipeline large reads, and leave the replies unread.

The gateway may close the earlier ones at its buffer limit. The last one then reads, and must get every reply.
"""
import random
import socket
import sys

from resp import Connection, encode

value = random.Random(1).randbytes(1_000_000)
assert Connection(sys.argv[1]).call("set", "a", value) == ("+", b"OK")
for command, reply in ((["get", "a"], ("$", value)), (["mget", *"aaaaa"], ("*", [("$", value)] * 5))):
    clients = [Connection(sys.argv[1]) for _ in range(100)]
    for client in clients:
        client.socket.sendall(encode(command) * 30)
        client.socket.recv(1, socket.MSG_PEEK)
    last = clients.pop()
    for client in clients:
        client.input.close()
        client.socket.close()
    assert all(last.read() == reply for _ in range(30))
