"""put_many, delete_many and delete_range. BULK_RECORDS sets the size of the memory test."""
import asyncio
import os
import signal
import time

import pytest

import cantle
from cantle.testing import Cluster

RECORDS = int(os.environ.get("BULK_RECORDS", 150_000))


def contents(db, table, key):
    return {record.tuple[1]: record.text for record in db.scan(table, prefix=(key,), level="majority")}


@pytest.mark.parametrize("table", ["plain", "hashed", "pushed"])
def test_the_last_value_of_a_key_wins(db, key, table):
    assert db.put_many(table, (((key, n % 700), str(n)) for n in range(5000)), level="majority") == 5000
    assert contents(db, table, key) == {n % 700: str(n) for n in range(5000)}
    assert db.delete_many(table, ((key, n) for n in range(2, 3000)), level="majority") == 2998
    assert contents(db, table, key) == {0: "4900", 1: "4901"}


def test_kinds_of_input(db, key):
    def reusing_its_buffer():
        value = bytearray(1)
        for value[0] in b"ab":
            yield [(key, value[0]), value]

    assert (db.put_many("plain", {}), db.delete_many("plain", iter(()))) == (0, 0)
    assert db.put_many("plain", {(key, 1): "one"}, ttl=3600) == 1
    assert db.get("plain", (key, 1)).expires == pytest.approx(time.time() + 3600, abs=600)
    assert db.put_many("plain", reusing_its_buffer()) == 2
    assert contents(db, "plain", key) == {1: "one", 97: "a", 98: "b"}
    assert db.delete_many("plain", db.scan("plain", prefix=(key,))) == 3
    assert contents(db, "plain", key) == {}
    for call in lambda: db.delete_many("plain", "abc"), lambda: db.put_many("plain", ["ab"]):
        with pytest.raises(TypeError):
            call()
    with pytest.raises(cantle.NoSuchTable) as raised:
        db.put_many("missing", {"k": "v"})
    assert raised.value.written == 0


@pytest.mark.parametrize("bad, error", [
    (lambda: ("k" * 481, "v"), cantle.TooLarge), (lambda: ("k", "v" * (2**20 + 1)), cantle.TooLarge),
    (lambda: (cantle.Key("k", (1, 2)), "v"), cantle.InvalidArgument), (lambda: ("k", 5), TypeError),
    (lambda: 1 / 0, ZeroDivisionError)])
def test_everything_before_a_bad_item_is_stored(db, key, bad, error):
    with pytest.raises(error) as raised:
        db.put_many("hashed", (bad() if n == 1500 else ((key, n), "v") for n in range(10**9)))
    assert raised.value.written == 1500
    assert db.count("hashed", prefix=(key,), end=(key, 1500)) == 1500
    assert not isinstance(raised.value, cantle.Error) or "item 1501" in str(raised.value)


def test_asyncio_takes_both_kinds_of_iterable(cantle_cluster, db, key):
    async def pairs(client):
        for n in range(3000):
            yield (key, n), "v"
        await client.ping()  # needs the only slot
        raise KeyError

    async def run():
        async with cantle_cluster.async_client(max_pending=1, timeout=60) as client:
            with pytest.raises(KeyError) as raised:
                await client.put_many("plain", pairs(client))
            assert raised.value.written == 3000
            assert await client.put_many("plain", {(key, -1): "v"}) == 1
            assert await client.delete_range("plain", prefix=(key,), end=(key, 1000)) == 1001
            assert await client.delete_many("plain", client.scan("plain", prefix=(key,))) == 2000

    asyncio.run(run())
    assert contents(db, "plain", key) == {}


@pytest.mark.parametrize("table", ["plain", "hashed", "pushed"])
def test_delete_range(db, key, table):
    db.put_many(table, (((key, n), "v") for n in range(2600)), level="majority")
    for options in [{}, {"prefix": ()}, {"prefix": "", "end": (key, 5)}, {"prefix": (key,), "end": None},
                    {"begin": (key, 5), "end": b""}]:
        with pytest.raises(cantle.InvalidArgument):
            db.delete_range(table, **options)
    assert db.delete_range(table, begin=(key, 9), end=(key, 3)) == 0
    assert db.delete_range(table, begin=(key, 2), end=(key, 2599), level="majority") == 2597
    assert set(contents(db, table, key)) == {0, 1, 2599}


def test_spatial_tables(db, key):
    assert db.put_many("places", ((cantle.Key(key, (1000 + n, 0)), "v") for n in range(10))) == 10
    assert db.delete_range("places", box=((1000, 0), (1003, 0))) == 4
    assert db.delete_many("places", db.scan("places", box=((1000, 0), (1010, 0)))) == 6


def test_outage_and_resume():
    def pairs(first, events):
        for n in range(first, 60_000):
            events.get(n, lambda: None)()
            yield (n % 50_000,), str(n)

    with Cluster("--mdservers", "1") as cluster:
        db = cluster.client(timeout=60)
        db.create_table("t", keyspace="hash", buckets=4)
        with pytest.raises((cantle.Unavailable, cantle.OutcomeUnknown)) as raised:
            db.put_many("t", pairs(0, {20_000: lambda: (cluster.kill("p1"), cluster.kill("p2"))}), timeout=3)
        written = raised.value.written
        assert 0 < written <= 20_000
        cluster.start("p1")
        cluster.start("p2")
        assert db.count("t", end=(written,)) == written
        assert db.put_many("t", pairs(written, {40_000: lambda: cluster.kill("p3")})) == 60_000 - written
        assert {record.tuple[0]: int(record.text) for record in db.scan("t")} == {n % 50_000: n for n in range(60_000)}


def test_memory_is_constant(spawn):
    with Cluster("--servers", "1", "--mdservers", "1") as cluster:
        cluster.client().create_table("big", keyspace="hash", buckets=4)
        child = spawn(f"""
            def peak_mib():
                return int(open("/proc/self/status").read().split("VmHWM:")[1].split()[0]) / 1024
            def pairs():
                for n in range({RECORDS}):
                    if n == 30_000:
                        print(peak_mib())
                    yield ("acme", n), "%0100d" % n
            print(cantle.Client(timeout=120).put_many("big", pairs()), peak_mib())
            """, cluster.environment)
        output, errors = child.communicate()
        assert child.returncode == 0, errors
        early, written, peak = map(float, output.split())
        print(f"{RECORDS} records: {early:.1f} MiB after 30,000, {peak:.1f} MiB at the end")
        assert written == cluster.client(timeout=120).count("big") == RECORDS
        assert peak - early < 8


@pytest.mark.parametrize("form", ["blocking", "asyncio"])
def test_an_exception_from_a_signal_handler_sends_no_waiting_items(cantle_cluster, db, key, form):
    def handler(*_):
        raise TimeoutError

    def records():
        yield (key, 1), "unsent"
        signal.raise_signal(signal.SIGUSR1)

    async def put_async():
        async with cantle_cluster.async_client() as client:
            await client.put_many("plain", records())

    before = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(TimeoutError):
            db.put_many("plain", records()) if form == "blocking" else asyncio.run(put_async())
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert contents(db, "plain", key) == {}
