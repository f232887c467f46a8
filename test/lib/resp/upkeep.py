"""The background work of a gateway, beside the limits of its table.

usage: upkeep.py GATEWAY_URL TABLE CHECK
"""
import subprocess
import sys
import time

import redis

url, table, check = sys.argv[1:]
r = redis.Redis.from_url(url)


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, condition.__name__
        time.sleep(0.1)


def limit(size):
    subprocess.run(["zkctl", "table", "set", table, "max_bytes", size], check=True)


def writable():
    try:
        return r.set("probe", "1")
    except redis.ResponseError as error:
        assert "OOM" in str(error) or "full" in str(error), error
        return False


def full():
    return not writable()


def flush_frees_the_schedule():
    pipe = r.pipeline(transaction=False)
    for number in range(2000):
        pipe.execute_command("HSETEX", f"{number:0200}", "EX", 86400, "FIELDS", 1, "a", 1)
    pipe.execute()
    limit("100K")
    wait_until(full)
    r.flushall()
    wait_until(writable)


def large_fields_leave_a_full_table():
    """The table is beyond its margin, so a write must prove that it frees space."""
    r.hset("h", "kept", 1)
    names = [f"f{number}" for number in range(6)]
    for name in names:
        r.hset("h", name, b"v" * 5_000_000)
    r.execute_command("HEXPIRE", "h", 12, "FIELDS", 5, *names[1:])
    limit("1M")
    wait_until(full)
    assert r.hdel("h", names[0]) == 1
    wait_until(writable)
    assert r.hkeys("h") == [b"kept"]


def subscribe(key):
    r.config_set("notify-keyspace-events", "K$gx")
    events = r.pubsub()
    events.subscribe(f"__keyspace@0__:{key}")
    assert events.get_message(timeout=60)["type"] == "subscribe"
    return lambda count: [events.get_message(timeout=60)["data"].decode() for _ in range(count)]


def long_keys_have_expiry_events():
    key = "k" * 3000
    subscribe("other")
    r.set(key, 1, px=2000)  # before the subscription
    heard = subscribe(key)
    while (event := heard(1)) != ["expired"]:
        assert event[0] in ("set", "expire"), event
    r.set(key, 1, px=1)
    time.sleep(0.01)
    r.set(key, 2)
    r.delete(key)
    assert heard(5) == ["set", "expire", "expired", "set", "del"]


def expiry_events_keep_their_order():
    heard = subscribe("k")
    for _ in range(500):
        while not r.set("k", 1, px=1, nx=True):
            pass
    assert heard(1500) == ["set", "expire", "expired"] * 500


globals()[check]()
