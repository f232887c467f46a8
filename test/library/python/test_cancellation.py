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
]
PROGRAM = """
import signal
signal.signal(signal.SIGINT, signal.default_int_handler)
KEYS = [f"kept/{n:05}" for n in range(12_000)]
db = cantle.AsyncClient(timeout=120)
async def rewrite(txn):
    for record in await txn.scan("t", prefix="kept/"):
        txn.put("t", b"copy/" + record.key, "v")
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


def program(call, form):
    source = PROGRAM.replace("CALL", call)
    if form == "blocking":
        for word in "await ", "async ", "Async", "asyncio.run":
            source = source.replace(word, "")
    return source


def expect(children, line):
    for child, call in zip(children, CALLS):
        assert child.stdout.readline() == line, (call, child.communicate())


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


@pytest.mark.parametrize("form", ["blocking", "asyncio"])
def test_ctrl_c_or_a_cancelled_task(cluster, spawn, form):
    children = [spawn(program(call, form), cluster.environment) for call in CALLS]
    expect(children, "ready\n")
    resume(children, "running\n")
    with server_stopped_at_a_random_moment(cluster):
        for child in children:
            child.send_signal(signal.SIGINT)
        expect(children, "cancelled\n")
    resume(children, "closed\n")  # closing a client waits for its pending calls
    assert_no_requests(cluster)


def test_an_http_client_that_disconnects(cluster):
    urls = cluster.environment["CANTLE_HTTP"] + "/v1/tables/t/records?prefix=doomed/[0-999999]&timeout=60s"
    command = ["curl", "-sf", "--fail-early", "--noproxy", "*", "-X", "DELETE", urls]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as curl, server_stopped_at_a_random_moment(cluster):
        curl.kill()
        assert curl.wait() == -signal.SIGKILL
    assert_no_requests(cluster)
