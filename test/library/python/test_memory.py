"""Scans and idle watches use constant memory. SCAN_RECORDS sets the size of the table."""
import asyncio
import os
import subprocess

import pytest

import cantle._watch
from cantle.testing import Cluster

RECORDS = int(os.environ.get("SCAN_RECORDS", 500_000))


def resident_mib():
    with open("/proc/self/statm") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20


@pytest.fixture(scope="module")
def cluster():
    with Cluster("--servers", "1", "--mdservers", "1") as cluster:
        cluster.client().create_table("big")
        subprocess.run(f"seq -f '%09.0f\tvalue' {RECORDS} | partc load big -", shell=True, check=True,
                       env=cluster.environment)
        yield cluster


class Growth:
    """Measures resident memory from the 100,000th record on."""

    def __init__(self):
        self.count, self.samples = 0, []

    def note(self, record):
        self.count += 1
        if self.count % 20_000 == 0 and self.count >= 100_000:
            assert int(record.key) == self.count
            self.samples.append(resident_mib())

    def check(self):
        print(f"{self.count} records: {self.samples[0]:.1f} MiB at first, {max(self.samples):.1f} MiB at most")
        assert self.count == RECORDS
        assert max(self.samples) - self.samples[0] < 12


def test_scan(cluster):
    growth = Growth()
    for record in cluster.client(timeout=60).scan("big"):
        growth.note(record)
    growth.check()


def test_asyncio_scan(cluster):
    async def scan():
        async for record in cluster.async_client(timeout=60).scan("big"):
            growth.note(record)

    growth = Growth()
    asyncio.run(scan())
    growth.check()


def test_idle_watch(cluster, monkeypatch):
    monkeypatch.setattr(cantle._watch, "IDLE_CURSOR_MS", 1)  # thousands of requests in ten seconds

    async def idle():
        watch = await cluster.async_client().watch("big")
        assert await watch.poll(2) == []
        before = resident_mib()
        assert await watch.poll(10) == []
        return resident_mib() - before

    assert asyncio.run(idle()) < 0.5
