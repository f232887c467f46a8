"""A call that is cancelled at a random moment sends no further request. SEED repeats the moment."""
import contextlib
import json
import os
import random
import signal
import subprocess
import time

import pytest

from cantle.testing import Cluster

SEED = int(os.environ.get("SEED", random.randrange(10**6)))
COUNTERS = {"gets", "scans", "writes", "txn_committed", "txn_get_keys"}

# Each program repeats one of these. Its blocking form lacks the words async and await.
CALLS = [
    'await db.delete_prefix("t", "doomed/")',
    'await db.count("t", prefix="kept/")',
    'await db.get_many("t", KEYS[:5000])',
    'await db.get_many("t", KEYS[:5000], level="any")',
    '[record async for record in db.scan("t", prefix="kept/")]',
    'await db.scan_page("t", prefix="kept/")',
    'await db.page("t", prefix="kept/", size=10_000)',
    'await db.put_many("t", (("put/" + key, "v") for key in KEYS))',
    'await db.delete_many("t", ("put/" + key for key in KEYS))',
    'await db.execute([cantle.Op.put("t", "list/" + key, "v") for key in KEYS])',
    'await db.transact(rewrite)',
    'await db.increment("t", "counter")',
    'await db.election("t", "leader").leader()',
    'await db.consume("t", tally, prefix="kept/", initial=True, checkpoint=("t", os.urandom(8)), until_synced=True)',
    'await follow()',
    '[leader async for leader in db.election("t", "leader").observe()]',
]
# These wait for another client, which holds the locks.
WAITS = ['await db.lock("t", "a").acquire()', 'await db.election("t", "b").run(print)']
TABLE_CHANGES = ['await db.create_table("new")', 'await db.drop_table("t")']
# The same through the C interface.
C_CALLS = [
    'c.cantle_delete_prefix(client, b"t", text(b"doomed/"), None)',
    'c.cantle_count(client, byref(Range(b"t", text(b"kept/"))), None)',
    'c.cantle_scan(client, byref(Range(b"t", text(b"kept/"))), None)',
    'c.cantle_get_many(client, b"t", keys, c_size_t(len(keys)), None)',
]
C_TABLE_CHANGES = ['c.cantle_create_table(client, b"new", None)', 'c.cantle_drop_table(client, b"t", c_int64(0))']
PROGRAM = """
import signal
signal.signal(signal.SIGINT, signal.default_int_handler)
KEYS = [f"kept/{n:05}" for n in range(12_000)]
db = cantle.AsyncClient(timeout=120)
async def rewrite(txn):
    for record in await txn.scan("t", prefix="kept/"):
        txn.put("t", b"copy/" + record.key, "v")
async def tally(txn, events):
    txn.increment("t", "tally", len(events))
async def follow():
    async with db.watch("t", prefix="kept/", initial=True) as watch:
        [event async for event in watch]
async def repeat():
    print("running")
    while True:
        CALL
async def finish():
    await db.close()
print("ready")
input()
try:
    asyncio.run(repeat())
except KeyboardInterrupt as kept:  # its traceback keeps the call's objects alive
    print("cancelled")
    input()
    asyncio.run(finish())
    print("closed")
"""
C_PROGRAM = """
import signal
from ctypes import CDLL, Structure, byref, c_char, c_char_p, c_int64, c_size_t, c_void_p
def structure(*types):
    return type("Fields", (Structure,), {"_fields_": [(f"field{n}", kind) for n, kind in enumerate(types)]})
Bytes, Rest, Handle = structure(c_char_p, c_size_t), c_char * 256, type("Handle", (c_void_p,), {})
Key, Range = structure(Bytes, c_void_p, c_size_t), structure(c_char_p, Bytes, Rest)
Options = structure(c_char_p, c_char_p * 4, c_int64, Rest)
def text(data):
    return Bytes(data, len(data))
c = CDLL("libcantle.so.1")  # the package has loaded it
for name in "open", "delete_prefix", "count", "scan", "get_many", "create_table", "drop_table", "close", "future_wait":
    getattr(c, "cantle_" + name).restype = Handle
client = c.cantle_open(byref(Options(os.environ["CANTLE_LOCAL_ENDPOINTS"].encode(), field2=120_000)))
keys = (Key * 5000)(*(Key(text(b"kept/%05d" % n)) for n in range(5000)))
interrupts = []
signal.signal(signal.SIGINT, lambda *_: interrupts.append(1))
print("ready")
input()
print("running")
while not interrupts:
    future = CALL
    while not interrupts and not c.cantle_future_wait(future, c_int64(20)):
        pass
    c.cantle_future_cancel(future)
    c.cantle_future_free(future)
print("cancelled")
input()
c.cantle_future_wait(c.cantle_close(client), c_int64(120_000))
print("closed")
"""


def program(call, form):
    if form == "C":
        return C_PROGRAM.replace("CALL", call)
    source = PROGRAM.replace("CALL", call)
    if form == "blocking":
        for word in "await ", "async ", "Async", "asyncio.run":
            source = source.replace(word, "")
    return source


def expect(children, line):
    for number, child in enumerate(children):
        assert child.stdout.readline() == line, (number, child.communicate())


def resume(children, line):
    for child in children:
        print(file=child.stdin, flush=True)
    expect(children, line)


def assert_no_requests(cluster):
    counts = json.loads(cluster.run("partc", "status", "--server", "p1", "--json"))["counts"]
    served = {count["name"]: count["value"] for count in counts if count["name"] in COUNTERS}
    assert served == dict.fromkeys(COUNTERS, 0), f"SEED={SEED}"


@pytest.fixture
def cluster():
    with Cluster("--servers", "1", "--mdservers", "1", "--http") as cluster:
        with cluster.client(timeout=60) as db:
            db.create_table("t", keyspace="hash", buckets=2)
            db.put_many("t", ((f"{part}/{n:05}", "v") for part in ("kept", "doomed") for n in range(12_000)))
        yield cluster


@contextlib.contextmanager
def server_stopped_at_a_random_moment(cluster):
    """The requests in flight end with the server's process, so any that its next process gets is new."""
    processes = map(json.loads, cluster.run("cantle-local", "status", "--json").splitlines())
    [pid] = [process["pid"] for process in processes if process["name"] == "p1"]
    time.sleep(random.Random(SEED).uniform(0, 1.5))
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        cluster.kill("p1")
    cluster.start("p1")
    time.sleep(1)  # lets any retry arrive


@pytest.mark.parametrize("form", ["blocking", "asyncio", "C"])
def test_ctrl_c_or_a_cancelled_task(cluster, spawn, form):
    children = [spawn(program(call, form), cluster.environment) for call in (C_CALLS if form == "C" else CALLS)]
    expect(children, "ready\n")
    resume(children, "running\n")
    with server_stopped_at_a_random_moment(cluster):
        for child in children:
            child.send_signal(signal.SIGINT)
        expect(children, "cancelled\n")
    resume(children, "closed\n")  # closing a client waits for its pending calls
    assert_no_requests(cluster)


@pytest.mark.parametrize("form", ["blocking", "asyncio", "C"])
def test_a_lock_or_a_table_change_does_not_happen_later(cluster, spawn, form):
    def start(calls):
        return [spawn(program(call, form), cluster.environment) for call in calls]

    # In C, freeing its handle ends the wait for a lock, which is what Python does.
    waiters, changers = start([] if form == "C" else WAITS), start(C_TABLE_CHANGES if form == "C" else TABLE_CHANGES)
    children = waiters + changers
    expect(children, "ready\n")
    with cluster.client(timeout=60) as db:
        with db.lock("t", "a", ttl=600), db.lock("t", "b", ttl=600):
            resume(waiters, "running\n")
            with server_stopped_at_a_random_moment(cluster):
                resume(changers, "running\n")
                time.sleep(random.Random(SEED).uniform(0, 0.5))
                for child in children:
                    child.send_signal(signal.SIGINT)
                expect(children, "cancelled\n")
            watch = db.watch("t")
        time.sleep(1)  # lets a waiter take its lock
        resume(children, "closed\n")
        assert [table.name for table in db.tables()] == ["t"], f"SEED={SEED}"
        db.put("t", "a", "end")
        db.put("t", "b", "end")
        written = (event.value for event in watch if event.type == "put")
        assert [next(written), next(written)] == [b"end"] * 2, f"SEED={SEED}"


def test_an_http_client_that_disconnects(cluster):
    urls = cluster.environment["CANTLE_HTTP"] + "/v1/tables/t/records?prefix=doomed/[0-999999]&timeout=60s"
    command = ["curl", "-sf", "--fail-early", "--noproxy", "*", "-X", "DELETE", urls]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as curl, server_stopped_at_a_random_moment(cluster):
        curl.kill()
        assert curl.wait() == -signal.SIGKILL
    assert_no_requests(cluster)
