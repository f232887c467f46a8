import asyncio
import datetime
import math
import random
import time

import pytest

import cantle
from cantle import Key, Op


def test_bytes_and_text_name_the_same_records(db, key):
    version = db.put("plain", key + "é", "ü\0x")
    record = db.get("plain", (key + "é").encode())
    assert (record.name, record.text, record.value) == (key + "é", "ü\0x", b"\xc3\xbc\0x")
    assert (record.version, record.point, record.expires, record.length) == (version, (), None, 4)
    binary = key.encode() + b"\0\xff"
    db.put("plain", bytearray(binary), memoryview(b""))
    assert [r and (r.key, r.value) for r in db.get_many("plain", [binary, key + "missing"])] == [(binary, b""), None]
    assert db.get("plain", key + "missing") is None


def test_conditions_guard_puts_and_deletes(db, key):
    first = db.put("plain", key, "1", if_exists=False)
    for condition in [{"if_exists": False}, {"if_value": "2"}, {"if_value": ""}, {"if_version": "0" * 39 + "1"}]:
        with pytest.raises(cantle.ConditionFailed):
            db.put("plain", key, "x", **condition)
    assert db.put("plain", key, "2", if_version=first) > first
    with pytest.raises(cantle.ConditionFailed):
        db.delete("plain", key, if_value="1")
    db.delete("plain", key, if_value="2")
    with pytest.raises(cantle.ConditionFailed):
        db.put("plain", key, "3", if_exists=True)


def test_counters_and_appends(db, key):
    assert [db.increment("hashed", key), db.increment("hashed", key, -2**62)] == [1, 1 - 2**62]
    assert [db.append("hashed", key + "a", "ab"), db.append("hashed", key + "a", b"c")] == [2, 3]
    assert [db.delete_existing("hashed", key), db.delete_existing("hashed", key)] == [True, False]


def test_ttls_are_set_kept_and_removed(db, key):
    db.put("plain", key, "v", ttl=datetime.timedelta(hours=1))
    expires = db.get("plain", key).expires
    assert abs(expires - time.time() - 3600) < 120
    db.put("plain", key, "w", keep_ttl=True)
    assert db.get("plain", key).expires == expires
    db.touch("plain", key, math.inf)
    assert (db.get("plain", key).text, db.get("plain", key).expires) == ("w", None)
    with pytest.raises(cantle.NotFound):
        db.touch("plain", key + "missing", 5)


def test_a_push_table_takes_levels_and_batches(db, key):
    versions = db.batch([Op.put("pushed", key + "a", "1"), Op.delete("pushed", key + "b")], level="all")
    assert len(versions) == 2
    assert db.get("pushed", key + "a", level="one").version == versions[0]
    with pytest.raises(cantle.InvalidArgument, match="one table"):
        db.batch([Op.put("pushed", key, "1"), Op.put("plain", key, "1")])


def test_scans_agree_with_a_sorted_list(db, key):
    names = [f"{key}{i:05}" for i in range(2500)]
    db.execute(Op.put("plain", name, "v" * 1000) for name in names)  # three pages
    rng = random.Random(1)
    for _ in range(8):
        low, high = sorted(rng.sample(range(len(names)), 2))
        limit, reverse = rng.choice([None, 1, 1500]), rng.random() < 0.5
        found = db.scan("plain", begin=names[low], end=names[high], limit=limit, reverse=reverse,
                        consistent=rng.random() < 0.5)
        assert [r.name for r in found] == names[low:high][::-1 if reverse else 1][:limit]
    page = db.scan_page("plain", prefix=key, limit=2, keys_only=True)
    assert [(r.name, r.value) for r in page.records] == [(names[0], b""), (names[1], b"")]
    assert db.scan_page("plain", prefix=key, limit=1, cursor=page.cursor).records[0].name == names[2]
    assert db.delete_prefix("plain", key, dry_run=True) == db.count("plain", prefix=key) == 2500
    assert (db.delete_prefix("plain", key), list(db.scan("plain", prefix=key))) == (2500, [])


def test_an_abandoned_consistent_scan_frees_its_snapshot(db, key):
    db.execute(Op.put("plain", f"{key}{i}", "v" * 600_000) for i in range(4))
    for _ in range(330):  # more than a server holds for one principal
        assert next(db.scan("plain", prefix=key, consistent=True, timeout=6)).name == key + "0"


def test_spatial_keys_and_boxes(db, key):
    db.put("places", Key(key + "berlin", (13.4, 52.52)), "DE")
    db.put("places", Key(key + "paris", [2.35, 48.86]), "FR")
    [berlin] = db.scan("places", box=((5, 47), (15, math.inf)))
    assert (berlin.name, berlin.point) == (key + "berlin", (13.4, 52.52))
    db.delete("places", berlin)
    assert db.count("places", box=((2, 47), (15, 55))) == 1
    with pytest.raises(cantle.InvalidArgument):
        db.put("places", "no point", "x")


def test_tables_are_created_listed_and_dropped(db):
    for _ in range(2):
        db.create_table("created", keyspace="hash", buckets=2, replicas=1, options={"ttl": "1h"})
    assert cantle.Table("created", "quorum", "hash", 2, 3600) in db.tables()
    with pytest.raises(cantle.ConditionFailed):
        db.create_table("created", keyspace="range")
    db.drop_table("created")
    with pytest.raises(cantle.NoSuchTable):
        db.get("created", "k")


def test_each_failure_has_its_exception(cantle_cluster, db, tmp_path):
    with pytest.raises(cantle.TooLarge):
        db.put("plain", "k", bytes(2 << 20))
    with pytest.raises(cantle.Unavailable):
        cantle.Client(f"unix:{tmp_path}/none", timeout=0.2).get("plain", "k")
    with cantle_cluster.client() as closed:
        closed.ping()
    with pytest.raises(cantle.Cancelled):
        closed.get("plain", "k")
    with pytest.raises(cantle.Cancelled):
        closed.watch("plain")


def test_asyncio_waits_for_room_instead_of_failing(cantle_cluster, db, key):
    async def main():
        async with cantle_cluster.async_client(max_pending=64, timeout=60) as client:
            await asyncio.gather(*(client.put("hashed", f"{key}{i}", str(i)) for i in range(2000)))
            assert (await client.get("hashed", key + "7")).text == "7"
            return sorted([int(record.value) async for record in client.scan("hashed", prefix=key)])

    assert asyncio.run(main()) == list(range(2000))


def test_both_clients_have_the_same_methods():
    def public(cls):
        return {name for name in dir(cls) if not name.startswith("_")}

    for name in ["Client", "Transaction", "Watch", "Lock"]:
        assert public(getattr(cantle, name)) == public(getattr(cantle, "Async" + name))
