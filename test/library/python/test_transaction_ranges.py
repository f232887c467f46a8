"""How snapshot reads and range deletes meet other clients' writes. test_transaction_model.py covers own writes."""
import asyncio

import pytest

import cantle
from cantle import Op


def names(records, key):
    return [record.name.removeprefix(key) for record in records]


def test_snapshot_reads_add_no_conflict(db, key):
    db.put("plain", key + "a", "0")
    runs = []

    def body(txn):
        runs.append(txn.snapshot.get("plain", key + "a").text)
        assert txn.snapshot.get_many("plain", [key + "b"]) == [None]
        assert names(txn.snapshot.scan("plain", prefix=key), key) == ["a"]
        db.execute([Op.put("plain", key + "a", "1"), Op.put("plain", key + "b", "1")])
        txn.increment("plain", key + "a", 10)
        return txn.snapshot.get("plain", key + "a").text

    assert db.transact(body) == "11"
    assert runs == ["0"]


@pytest.mark.parametrize("scan", [False, True])
def test_a_normal_read_after_a_snapshot_read_still_conflicts(db, key, scan):
    db.put("plain", key + "5", "")
    runs = []

    def body(txn):
        runs.append(None)
        txn.delete("plain", txn.snapshot.scan("plain", prefix=key + "5", limit=1)[0])
        txn.snapshot.scan("plain", prefix=key, limit=1)
        txn.snapshot.get("plain", key + "1")
        txn.scan("plain", prefix=key, limit=1) if scan else txn.get("plain", key + "1")
        if len(runs) == 1:
            db.put("plain", key + "1", "")

    db.transact(body)
    assert len(runs) == 2


def test_snapshot_reads_reserve_nothing_after_conflicts(db, key):
    runs = []

    def body(txn):
        runs.append(txn.get("plain", key + "busy"))
        txn.snapshot.get("plain", key + "free")
        txn.snapshot.scan("plain", prefix=key + "free")
        if len(runs) < 3:
            db.increment("plain", key + "busy")
        else:  # a reservation lasts for at least a second
            db.put("plain", key + "free", "", timeout=0.9)
        txn.put("plain", key + "result", "")

    db.transact(body)
    assert len(runs) == 3


def test_asyncio_has_both(cantle_cluster, db, key):
    db.put("plain", key + "old", "")

    async def body(txn):
        txn.delete_range("plain", prefix=key)
        txn.put("plain", key + "new", "")
        assert await txn.snapshot.get("plain", key + "old") is None
        return await txn.snapshot.scan("plain", prefix=key)

    async def forgetful(txn):
        txn.snapshot.get("plain", key).close()

    async def main():
        async with cantle_cluster.async_client(timeout=60) as client:
            assert names(await client.transact(body), key) == ["new"]
            with pytest.raises(TypeError, match="did not await get"):
                await client.transact(forgetful)

    asyncio.run(main())
    assert names(db.scan("plain", prefix=key), key) == ["new"]


def test_a_range_delete_covers_what_is_stored_at_the_commit(db, key):
    db.execute(Op.put("plain", (key, tenant, 1), "") for tenant in ("a", "a\0b", "b"))

    def body(txn):
        txn.delete_range("plain", prefix=(key, "a"))
        db.put("plain", (key, "a", 2), "")

    db.transact(body)
    assert [record.tuple[1] for record in db.scan("plain", prefix=(key,))] == ["a\0b", "b"]


def test_a_range_delete_is_atomic_beside_inserts(cantle_cluster, db, key):
    """Each insert also counts its record, and each delete resets the count."""
    async def insert(client, worker):
        for n in range(100):
            await client.execute([Op.put("plain", f"{key}item/{worker}/{n}", ""), Op.increment("hashed", key)])

    async def clear(txn):
        txn.delete_range("plain", prefix=key + "item/")
        txn.put("hashed", key, "0")

    async def audit(txn):
        assert len(await txn.scan("plain", prefix=key + "item/")) == int((await txn.get("hashed", key)).value)

    async def main():
        async with cantle_cluster.async_client(timeout=60) as client:
            inserts = asyncio.gather(*(insert(client, worker) for worker in range(3)))
            while not inserts.done():
                await client.transact(clear)
                await client.transact(audit)
            await inserts

    asyncio.run(main())


def test_a_range_delete_may_exceed_one_request(db, key):
    db.execute(Op.put("plain", f"{key}{n}", "") for n in range(12000))
    db.transact(lambda txn: (txn.delete_range("plain", prefix=key), txn.put("plain", key + "7", "new")))
    assert [record.text for record in db.scan("plain", prefix=key)] == ["new"]


def test_a_range_beyond_the_limits_deletes_nothing(db, key):
    db.put("plain", key, "")
    with pytest.raises(cantle.TooLarge, match="more than 10000 ranges"):
        db.transact(lambda txn: [txn.delete_range("plain", prefix=key) for _ in range(10001)])
    assert db.get("plain", key)


@pytest.mark.parametrize("table, bounds, error", [
    ("plain", {}, cantle.InvalidArgument), ("places", {"prefix": "a"}, cantle.InvalidArgument),
    ("pushed", {"prefix": "a"}, cantle.InvalidArgument), ("missing", {"prefix": "a"}, cantle.NoSuchTable)])
def test_a_wrong_range_prevents_the_commit(db, key, table, bounds, error):
    with pytest.raises(error):
        db.transact(lambda txn: (txn.put("plain", key, ""), txn.delete_range(table, **bounds)))
    assert db.get("plain", key) is None
