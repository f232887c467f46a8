"""Scans read one instant and release their snapshots. test_cursors.py has more tests of pages."""
import asyncio
import gc
import json
import os
import pathlib
import re
import subprocess
import sys
import time

import pytest

import cantle
from cantle import Op, Range
from cantle.testing import Cluster

RPC = pathlib.Path(__file__).parents[2] / "lib" / "rpc.py"
LONG = [f"{n:02}" for n in range(48)]  # of 500 kB each, far more than a scan reads ahead


@pytest.fixture(scope="module")
def cluster():
    with Cluster("--servers", "1", "--mdservers", "1") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with cluster.client(timeout=60) as client:
        client.create_table("long")
        client.execute(Op.put("long", name, "v" * 500_000) for name in LONG)
        for keyspace in "range", "hash":
            client.create_table(keyspace, keyspace=keyspace)
            client.execute(Op.put(keyspace, f"{tenant}/{n}", "") for tenant in ("acme", "bolt") for n in range(10))
        yield client


def counter(cluster, name):
    status = subprocess.check_output([sys.executable, RPC, cluster.endpoints.removeprefix("unix:"), "status"])
    [value] = [count["value"] for count in json.loads(status)["counts"] if count["name"] == name]
    return value


def await_release(cluster):
    """A snapshot that is not released would last for 10 seconds, or as long as its client."""
    deadline = time.monotonic() + 7
    while counter(cluster, "scans_kept"):
        assert time.monotonic() < deadline


def names(records):
    return [record.name for record in records]


def test_a_long_scan_shows_no_later_write(cluster, client):
    scan, page = client.scan("long"), client.scan_page("long")
    first = next(scan)
    client.put("long", "later", "")
    try:
        time.sleep(float(os.environ.get("PAUSE_SECONDS", 0)))
        assert names([first, *scan]) == LONG
        records = page.records
        while page.cursor:
            page = client.scan_page("long", cursor=page.cursor)
            records += page.records
        assert names(records) == LONG
    finally:
        client.delete("long", "later")
    await_release(cluster)


def test_a_small_read_takes_no_snapshot(cluster, client):
    before = counter(cluster, "snapshot_marks")
    assert len(list(client.scan("hash"))) == client.count("hash") == len(client.page("hash").records) == 20
    assert names(client.scan("long", limit=1)) == names(client.scan_page("long", limit=1).records) == LONG[:1]
    assert all(client.get_many("hash", [f"acme/{n}" for n in range(10)]))
    assert counter(cluster, "snapshot_marks") == before


@pytest.mark.parametrize("ending", ["close", "drop", "client"])
def test_an_unfinished_scan_releases_its_snapshot(cluster, client, ending):
    with cluster.client(timeout=60) as reader:
        scans = [reader.scan("long")]
        next(scans[0])
        assert counter(cluster, "scans_kept") > 0
        {"close": scans[0].close, "drop": scans.clear, "client": reader.close}[ending]()
        gc.collect()
        await_release(cluster)


def test_a_cancelled_task_releases_its_snapshot(cluster, client):
    async def read(reader, started):
        async for _ in reader.scan("long"):
            started.set()
            await asyncio.sleep(600)

    async def main():
        async with cluster.async_client(timeout=60) as reader:
            started = asyncio.Event()
            task = asyncio.create_task(read(reader, started))
            await started.wait()
            assert counter(cluster, "scans_kept") > 0
            task.cancel()
            await asyncio.wait([task])
            await asyncio.to_thread(await_release, cluster)

    asyncio.run(main())


@pytest.mark.filterwarnings("ignore:This process")
def test_a_child_does_not_end_its_parents_scan(client):
    scan = client.scan("long", consistent=True)
    first = next(scan)
    if (child := os.fork()) == 0:
        try:
            scan.close()
            client.close()
        finally:
            os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
    assert names([first, *scan]) == LONG


@pytest.mark.parametrize("table", ["range", "hash"])
def test_pages_are_full_and_the_last_has_no_token(client, table):
    pages = [client.page(table, prefix="acme/", size=5)]
    assert re.fullmatch(r"[\w-]+", pages[0].next, re.ASCII)
    pages.append(client.page(table, prefix="acme/", size=5, token=pages[0].next))
    assert ([len(page.records) for page in pages], pages[1].next) == ([5, 5], None)
    assert sorted(names(pages[0].records + pages[1].records)) == [f"acme/{n}" for n in range(10)]
    assert len(client.scan_page(table, prefix="acme/", cursor=None).records) == 10
    with pytest.raises(cantle.InvalidArgument, match="10000"):
        client.page(table, size=10_001)


@pytest.mark.parametrize("table", ["range", "hash"])
@pytest.mark.parametrize("bounds, numbers", [({"begin": "acme/7"}, "789"), ({"begin": "a", "end": "acme/2"}, "01"),
                                             ({"begin": "bolt/"}, "")])
def test_a_prefix_is_combined_with_bounds(client, table, bounds, numbers):
    keys, expected = {"prefix": "acme/", **bounds}, [f"acme/{n}" for n in numbers]
    for records in [client.scan(table, **keys), client.scan_page(table, **keys).records,
                    client.page(table, **keys).records, client.transact(lambda txn: txn.scan(table, **keys)),
                    client.execute(scans=[Range(table, **keys)]).pages[0].records]:
        assert sorted(names(records)) == expected
    assert client.count(table, **keys) == len(expected)


def test_consistent_refuses_a_weak_level(client):
    assert client.count("hash", consistent=True) == client.count("hash", level="any") == 20
    with pytest.raises(cantle.InvalidArgument, match="linearizable"):
        client.count("hash", consistent=True, level="any")


def test_an_empty_transaction_succeeds(client):
    assert client.execute([]) == cantle.Executed([], [], [], b"", False)
