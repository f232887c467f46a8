"""Sends single-key commands as a Cluster client does, and checks where they are served.

usage: locality.py HOST:PORT DIR
DIR/leaders is the routing table, as a JSON array of [begin, leader's host]. Whenever it appears, the client replaces it
with DIR/percent: the share of the commands that a gateway on that host answered. Its map changes only after MOVED or a
failed connection.
"""
import bisect
import json
import pathlib
import sys
import time

from redis.crc import key_slot

from resp import Connection

SEED, DIR = sys.argv[1], pathlib.Path(sys.argv[2])
connections, slots = {}, []


def call(address, *command):
    connection = connections.pop(address, None) or Connection("redis://" + address)
    reply = connection.call(*command)
    connections[address] = connection
    return reply


def reload_slots():
    slots[:] = sorted((int(run[0][1]), b":".join(field for _, field in run[2][1][:2]).decode())
                      for _, run in call(SEED, "cluster", "slots")[1])


def owner(runs, slot):
    return runs[bisect.bisect_right(runs, slot, key=lambda run: run[0]) - 1][1]


def served_by(key):
    """Returns the host that answered, or None after a failure."""
    address = owner(slots, key_slot(key))
    try:
        kind = call(address, "incr", key)[0]
    except (OSError, EOFError):
        kind = "-"
    if kind == "-":
        reload_slots()
    return address.split(":")[0] if kind == ":" else None


reload_slots()
while True:
    while not (DIR / "leaders").exists():
        time.sleep(0.05)
    leaders = sorted((int(begin, 16) >> 18, host) for begin, host in json.loads((DIR / "leaders").read_text()))
    keys = [b"key:%d" % n for n in range(200)]
    local = sum(served_by(key) == owner(leaders, key_slot(key)) for key in keys)
    (DIR / "percent").write_text(str(100 * local // len(keys)))
    (DIR / "leaders").unlink()
