"""Lets the fields of a hash expire while no client touches it, and checks the events and invalidations.

usage: field_expiry.py GATEWAY_URL
"""
import sys

from resp import Connection

writer, listener, cache = (Connection(sys.argv[1]) for _ in range(3))


def expect_events(*names):
    events = [listener.read()[1][2][1].decode() for _ in names]
    assert events == list(names), events


def expect_invalidation():
    push = cache.read()
    assert push == (">", [("$", b"invalidate"), ("*", [("$", b"session")])]), push


writer.call("config", "set", "notify-keyspace-events", "Kgh")
listener.call("subscribe", "__keyspace@0__:session")
cache.call("hello", 3)
writer.call("hsetex", "session", "ex", 900, "fields", 2, "first", 1, "last", 2)
expect_events("hset", "hexpire")
for field, events in ("first", ["hexpired"]), ("last", ["hexpired", "del"]):
    writer.call("hpexpire", "session", 700, "fields", 1, field)
    expect_events("hexpire")
    cache.call("client", "tracking", "on")
    # On a slow machine the field may be gone already.
    if cache.call("hget", "session", field)[0] == "$":
        expect_invalidation()
    expect_events(*events)
    cache = Connection(sys.argv[1])
    cache.call("hello", 3)
    assert cache.call("hget", "session", field) == ("_", b"")
assert writer.call("exists", "session") == (":", b"0")
