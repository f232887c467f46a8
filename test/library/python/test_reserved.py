"""Lock queues and checkpoints are hidden from the application, which cannot hide its own records among them."""
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import cantle
from cantle import Op

RESERVED = b"\xff\xfecantle/"
TABLES = {"range": {}, "hash": {"keyspace": "hash", "buckets": 4}, "space": {"keyspace": "space:2"}}


def at(table, name, point=(1, 2)):
    return cantle.Key(name, point) if table == "space" else name


def consume(db, table, checkpoint):
    seen = set()
    db.consume(table, lambda txn, events: seen.update(event.key for event in events), checkpoint=(table, checkpoint),
               initial=True, until_synced=True)
    return sorted(seen)


def take_lock(db, table):
    with db.lock(table, at(table, "lock")):
        pass


@pytest.mark.parametrize("table", TABLES)
def test_no_read_of_a_range_shows_a_queue_or_a_checkpoint(db, table):
    db.create_table(table, **TABLES[table])
    # Enough for a count from snapshots, and keys on both sides of the reserved ones.
    own = sorted([b"%05d" % n for n in range(12000)] + [b"cantle.waiters/other", b"\xff\xff"])
    db.put_many(table, [(at(table, name), "") for name in own])
    shown = sorted(own + [b"lock"])
    queue = at(table, RESERVED + (b"waiters/1,2/lock" if table == "space" else b"waiters/lock"), (0, 0))

    with ThreadPoolExecutor() as pool, db.watch(table) as watch, db.lock(table, at(table, "lock"), ttl=3600):
        assert consume(db, table, at(table, "first")) == shown
        assert db.count(table) == len(shown)
        waiter = pool.submit(take_lock, db, table)
        while not db.get(table, queue):
            assert not waiter.done()
            time.sleep(0.01)
        assert db.count(table) == db.count(table, level="any") == len(shown)
        assert sorted(record.key for record in db.scan(table)) == shown
        assert sorted(db.transact(lambda txn: [record.key for record in txn.scan(table)])) == shown
        assert consume(db, table, at(table, "second")) == shown
        assert {event.key for event in watch.poll(1)} == {b"lock"}
        if table == "range":
            assert [record.key for record in db.page(table, reverse=True, size=2).records] == [b"\xff\xff", b"lock"]

    if table == "space":
        assert db.delete_range(table, box=((-5, -5), (5, 5))) == len(own)
    else:
        db.transact(lambda txn: txn.delete_range(table, begin=b"\xff"))
        assert db.delete_range(table, begin=b"\0") == len(own) - 1
    assert db.count(table) == 0
    assert db.get(table, cantle.checkpoint_key(at(table, "first"))).text.startswith("cantle-checkpoint ")


@pytest.mark.parametrize("table", ["plain", "hashed", "places", "pushed"])
def test_no_write_can_hide_a_record(db, table):
    key = cantle.Key(RESERVED + b"mine", (0, 0)) if table == "places" else RESERVED + b"mine"
    for write in [lambda: db.put(table, key, "v"),
                  lambda: db.put(table, key, "v", keep_ttl=True),
                  lambda: db.put_many(table, [(key, "v")]),
                  lambda: db.append(table, key, "v"),
                  lambda: db.increment(table, key),
                  lambda: db.execute([Op.put(table, key, "v")]),
                  lambda: db.transact(lambda txn: txn.put(table, key, "v")),
                  lambda: db.transact(lambda txn: txn.increment(table, key)),
                  lambda: db.lock(table, key).acquire()]:
        with pytest.raises(cantle.InvalidArgument, match="quorum|reserved" if table == "pushed" else "reserved"):
            write()
    assert db.get(table, key) is None


def test_deleting_a_checkpoint_makes_its_consumer_start_again(db):
    db.create_table("again", keyspace="space:2")
    db.put("again", cantle.Key("a", (1, 2)), "")
    # The longest names, and one name at two points.
    names = [cantle.Key("n" * 462 + last, point) for last, point in [("a", (1, 2)), ("b", (1, 2)), ("a", (2, 1))]]
    assert [consume(db, "again", name) for name in names] == [[b"a"]] * 3
    db.transact(lambda txn: txn.delete("again", cantle.checkpoint_key(names[0])))
    assert [consume(db, "again", name) for name in names] == [[b"a"], [], []]
