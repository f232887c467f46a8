import asyncio
import itertools
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import cantle


def test_a_leader_is_observed_fenced_and_elected_again_after_a_loss(db, key):
    election, stop, tokens = db.election("hashed", key, value="http://a b"), threading.Event(), []
    observed = db.election("hashed", key).observe(stop=stop)
    assert election.leader() is None

    def lead(term):
        tokens.append(term.token)
        assert election.leader() == next(observed) == cantle.Leader("http://a b", term.token)
        assert term.transact(lambda txn, by: txn.increment("plain", key, by) or by, 2) == 2
        if len(tokens) == 1:
            db.delete("hashed", key)
            with pytest.raises(cantle.LockLost):
                term.transact(lambda txn: txn.increment("plain", key))
            assert not term.held
        elif len(tokens) == 2:
            raise cantle.Unavailable("an outage")
        else:
            assert not term.wait_lost(0.01)
            stop.set()
            assert term.wait_lost() and not term.held

    election.run(lead, stop=stop)
    assert len(tokens) == 3 and tokens == sorted(set(tokens))
    assert db.get("plain", key).text == "6"
    assert election.leader() is None and list(observed) == []


def test_run_ends_with_its_function_or_an_error_that_a_retry_cannot_fix(db, key):
    election, terms = db.election("plain", key), []
    election.run(terms.append)
    assert len(terms) == 1 and not terms[0].held
    with pytest.raises(ZeroDivisionError):
        election.run(lambda term: 1 / 0)
    assert election.leader() is None
    with pytest.raises(cantle.NoSuchTable):
        db.election("missing", key).run(terms.append)
    with pytest.raises(cantle.InvalidArgument, match="quorum table"):
        db.election("pushed", key).run(terms.append)
    with pytest.raises(cantle.InvalidArgument, match="256 bytes"):
        db.election("plain", key, value="x" * 257).run(terms.append)
    with pytest.raises(TypeError, match="AsyncClient"):
        election.run(asyncio.sleep)


def test_stop_and_close_end_a_campaign_and_an_observer(cantle_cluster, db, key):
    client, stop, terms = cantle_cluster.client(), threading.Event(), []
    election = client.election("plain", key)
    with db.lock("plain", key), ThreadPoolExecutor() as pool:
        stopped = pool.submit(election.run, terms.append, stop=stop)
        closed = [pool.submit(election.run, terms.append), pool.submit(list, election.observe())]
        queue_key = b"\xff\xfecantle/waiters/" + key.encode()
        while not (queue := db.get("plain", queue_key)) or queue.value.count(b"\n") < 2:
            time.sleep(0.005)
        stop.set()
        assert stopped.result() is None
        client.close()
        assert [type(future.exception()) for future in closed] == [cantle.Cancelled] * 2
    assert terms == []


def test_a_cancelled_task_resigns(cantle_cluster, db, key):
    @cantle.transactional
    async def sign(txn, name):
        txn.append("hashed", key, name)

    async def main():
        async with cantle_cluster.async_client() as client:
            signed = asyncio.Queue()

            async def candidate(name):
                async def lead(term):
                    await term.transact(sign, name)
                    signed.put_nowait(name)
                    await term.wait_lost()
                await client.election("plain", key, value=name, ttl=3600).run(lead)

            tasks, order = {name: asyncio.create_task(candidate(name)) for name in "abc"}, ""
            async for leader in client.election("plain", key).observe():
                assert await signed.get() == leader.value
                assert await client.election("plain", key).leader() == leader
                order += leader.value
                tasks[leader.value].cancel()
                if len(order) == 3:
                    await asyncio.gather(*tasks.values(), return_exceptions=True)
                    return order

    order = asyncio.run(main())
    assert sorted(order) == ["a", "b", "c"] and db.get("hashed", key).text == order


# Each line has a time, from the clock that all processes share, before which `held` was still true.
CANDIDATE = """
    db = cantle.Client(timeout=3)
    def lead(term):
        while True:
            before = time.monotonic()
            line = f"{term.token} {before if term.held else 0}\\n"
            term.transact(lambda txn: txn.append("hashed", KEY, line))
            time.sleep(0.05)
    db.election("plain", KEY, value=str(os.getpid()), ttl=2).run(lead)
"""


def test_terms_never_overlap_through_kills_pauses_and_outages(cantle_cluster, db, key, spawn):
    def start():
        child = spawn(CANDIDATE.replace("KEY", repr(key)))
        children[str(child.pid)] = child

    def working_leader(after):
        while True:
            leader, log = election.leader(), db.get("hashed", key)
            if leader and leader.token > after and log and leader.token in log.text:
                return leader
            time.sleep(0.02)

    children, election, rng = {}, db.election("plain", key), random.Random(1)
    for _ in range(3):
        start()
    leader = working_leader("")
    faults = ["kill", "pause", "pause", "outage"] * 2
    for fault in rng.sample(faults, len(faults)):
        child, servers = children[leader.value], rng.sample(["p1", "p2", "p3"], 2)
        if fault == "kill":
            child.kill()
            start()
        elif fault == "pause":
            child.send_signal(signal.SIGSTOP)
        else:
            for server in servers:
                cantle_cluster.kill(server)
            time.sleep(4)  # longer than the TTL and the timeout
            for server in servers:
                cantle_cluster.start(server)
        leader = working_leader(leader.token)
        child.send_signal(signal.SIGCONT)

    assert sum(child.poll() is None for child in children.values()) == 3
    lines = [line.split() for line in db.get("hashed", key).text.splitlines()]
    tokens = [token for token, _ in itertools.groupby(token for token, _ in lines)]
    assert tokens == sorted(set(tokens)) and len(tokens) > len(faults)
    times = [float(time_held) for _, time_held in lines if float(time_held)]
    assert times == sorted(times)
