"""The package inside a program: signals, forks, exits and resources."""
import asyncio
import os
import signal
import socket
import time

import pytest

import cantle
from cantle.testing import Cluster

WAITS = {
    "request": "cantle.Client(SILENT, timeout=600).get('plain', 'k')",
    "ping": "while True: cantle.Client(SILENT).ping()",
    "transaction": "cantle.Client(SILENT, timeout=600).transact(lambda txn: txn.get('plain', 'k'))",
    "watch start": "cantle.Client(SILENT).watch('plain', timeout=600)",
    "watch": "next(db.watch('plain', prefix=KEY + 'idle'))",
    "lock": "db.lock('plain', KEY).acquire()",
    "asyncio": "asyncio.run(cantle.AsyncClient().lock('plain', KEY).acquire())",
    "close": "c = cantle.Client(SILENT, timeout=600); pending = cantle._requests.get(c, 'plain', 'k'); c.close()",
}


@pytest.fixture
def silent():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


@pytest.mark.parametrize("wait", WAITS)
def test_ctrl_c_interrupts(db, spawn, silent, key, wait):
    with db.lock("plain", key):
        child = spawn(f"""
            import signal
            signal.signal(signal.SIGINT, signal.default_int_handler)
            SILENT, KEY, db = {silent!r}, {key!r}, cantle.Client()
            try:
                print("waiting")
                {WAITS[wait]}
            except KeyboardInterrupt:
                print("interrupted", db.get('plain', KEY) is not None)
            """)
        assert child.stdout.readline() == "waiting\n"
        time.sleep(0.15)
        child.send_signal(signal.SIGINT)
        assert child.stdout.readline() == "interrupted True\n"


def test_no_interrupt_is_lost_in_a_busy_loop(spawn):
    child = spawn("""
        import random, signal
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        db, rng = cantle.Client(), random.Random(1)
        for _ in range(500):
            try:
                signal.setitimer(signal.ITIMER_REAL, rng.uniform(0.0001, 0.002))
                while True:
                    db.transact(lambda txn: txn.get("plain", "k"))
            except KeyboardInterrupt:
                pass
        """)
    assert child.communicate(timeout=120) == ("", "")


def test_exit_releases_locks_and_does_not_wait_for_a_silent_server(db, spawn, silent, key):
    child = spawn(f"""
        import threading
        def hold():
            with cantle.Client().lock("plain", {key!r}, ttl=3600):
                held.set()
                time.sleep(600)
        held = threading.Event()
        threading.Thread(target=hold, daemon=True).start()
        held.wait()
        pending = cantle._requests.get(stuck := cantle.Client({silent!r}, timeout=600), "plain", "k")
        cantle.Client().ping()
        """)
    assert (child.communicate(timeout=60), child.returncode) == (("", ""), 0)
    assert db.get("plain", key) is None


def test_a_child_uses_the_parents_client_but_not_its_lock(spawn, key):
    child = spawn(f"""
        db = cantle.Client()
        watch = db.watch("plain", prefix={key!r} + "w")
        with db.lock("plain", {key!r}) as lock:
            if os.fork() == 0:
                db.put("plain", {key!r} + "w", str(lock.held))
                try:
                    watch.poll()
                except cantle.Cancelled:
                    print("cancelled")
                sys.exit()
            print(os.wait()[1], next(watch).text, db.get("plain", {key!r}) is not None)
        """)
    assert child.communicate(timeout=60) == ("cancelled\n0 False True\n", "")


def test_a_child_leaves_its_parents_lock_and_term_without_an_error(spawn, key):
    child = spawn(f"""
        db, parent = cantle.Client(), os.getpid()
        def fork(holder):
            if os.fork():
                print(os.wait()[1], holder.held)
        def end_child():
            if os.getpid() != parent:
                os._exit(0)
        with db.lock("plain", {key!r}) as lock:
            fork(lock)
        end_child()
        db.election("plain", {key!r}).run(fork)
        end_child()
        """)
    assert child.communicate(timeout=60) == ("0 True\n0 True\n", "")


def test_forks_work_while_tls_clients_are_busy(spawn):
    with Cluster("--servers", "1", "--mdservers", "1", "--tls", "--roles", "--tcp-only") as cluster:
        cluster.client().create_table("secure")
        for settings, hint in [({"token": ""}, "CANTLE_TOKEN_FILE"), ({"tls_ca": ""}, "CANTLE_TLS_CA")]:
            with pytest.raises(cantle.Error, match=hint):
                cluster.client(**settings).ping()
        child = spawn("""
            import signal, threading
            db = cantle.Client(timeout=60)
            def churn():
                while True:
                    with cantle.Client(timeout=60) as other:
                        other.get("secure", "k")
            threading.Thread(target=churn, daemon=True).start()
            for _ in range(int(os.environ.get("FORKS", 40))):
                if os.fork() == 0:
                    signal.alarm(30)
                    db.increment("secure", "k")
                    os._exit(0)
                assert os.wait()[1] == 0
            print(db.get("secure", "k").text, flush=True)
            os._exit(0)
            """, cluster.environment)
        assert child.communicate(timeout=600) == (os.environ.get("FORKS", "40") + "\n", "")


@pytest.mark.parametrize("signal_name", ["KILL", "STOP"])
def test_a_client_can_close_during_an_outage_whatever_it_was_doing(spawn, signal_name):
    with Cluster("--servers", "1", "--mdservers", "1") as cluster:
        child = spawn(f"""
            async def main():
                setup = cantle.Client()
                setup.create_table("t", keyspace="hash", buckets=2)
                setup.create_table("pushed", replication="push")
                setup.execute(cantle.Op.put("t", str(i), "v" * 600_000) for i in range(4))
                db = cantle.AsyncClient(timeout=1)
                await db.get("pushed", "k")
                await (held := db.lock("t", "held", ttl=2, request_timeout=2)).acquire()
                await (rival := db.lock("t", "busy", ttl=600)).acquire()
                await anext(scan := db.scan("t", consistent=True))
                watch = await db.watch("t", prefix="idle")
                waits = [db.lock("t", "busy", request_timeout=2).acquire(), watch.poll(), held.wait_lost()]
                tasks = list(map(asyncio.create_task, waits))
                await asyncio.sleep(0.05)
                os.system("cantle-local kill p1 --signal {signal_name} >/dev/null")
                requests = [db.put("t", "k", "v"), db.put("pushed", "k", "v"), anext(db.scan("t", consistent=True)),
                            db.transact(lambda txn: txn.get("t", "k")),
                            db.lock("t", "new", request_timeout=2).acquire()]
                tasks += map(asyncio.create_task, requests)
                await asyncio.sleep(0.5)
                await db.close()
                results = await asyncio.gather(*tasks, return_exceptions=True)
                print(all(result in (True, []) or isinstance(result, cantle.Error) for result in results))
            asyncio.run(main())
            """, cluster.environment)
        assert (child.communicate(timeout=120), child.returncode) == (("True\n", ""), 0)
        if signal_name == "STOP":
            cluster.kill("p1")


def test_clients_and_event_loops_leave_nothing_behind(cantle_cluster, db):
    def resources():
        return len(os.listdir("/proc/self/fd")), len(os.listdir("/proc/self/task"))

    async def use():
        await cantle_cluster.async_client().get("plain", "k")

    before = resources()
    for _ in range(30):
        asyncio.run(use())
    deadline = time.monotonic() + 30
    while any(now > then + 3 for now, then in zip(resources(), before)):
        assert time.monotonic() < deadline, (before, resources())
        time.sleep(0.05)
