"""The order of a lock's waiters, the lifetime of a lock object, and the errors of a lost lock."""
import asyncio
import gc
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import cantle
from cantle import Op


def await_waiters(db, table, key, count):
    queues = b"\xff\xfecantle/waiters/"
    queue = cantle.Key(queues + b"1,2/" + key.name.encode(), (0, 0)) if table == "places" else queues + key.encode()
    while (record.value.count(b"\n") if (record := db.get(table, queue)) else 0) != count:
        time.sleep(0.005)


@pytest.mark.parametrize("table", ["plain", "hashed", "places"])
def test_waiters_are_served_in_order_and_the_holder_cannot_overtake_them(db, key, table):
    name, order = cantle.Key(key, (1, 2)) if table == "places" else key, []

    def take(number):
        with db.lock(table, name):
            order.append(number)

    with ThreadPoolExecutor(5) as pool:
        with db.lock(table, name):
            for number in range(5):
                pool.submit(take, number)
                await_waiters(db, table, name, number + 1)
            time.sleep(0.02)  # a hold of under 10 ms may overlook its waiters
        take(5)
    assert order == [0, 1, 2, 3, 4, 5]
    await_waiters(db, table, name, 0)


def test_ten_times_the_waiters_in_one_client_need_about_ten_times_the_requests(cantle_cluster, db, key):
    def requests():
        servers = [json.loads(cantle_cluster.run("partc", "status", "--server", f"p{n}", "--json")) for n in (1, 2, 3)]
        return sum(count["value"] for server in servers for count in server["counts"]
                   if count["name"] in ("gets", "writes", "watch_events"))

    async def serve(waiters):
        async def take():
            async with client.lock("plain", key):
                pass

        before = requests()
        async with cantle_cluster.async_client(timeout=60) as client:
            await asyncio.gather(*(take() for _ in range(waiters)))
        return requests() - before

    few = asyncio.run(serve(60))
    assert asyncio.run(serve(600)) < 25 * few


def test_a_waiter_without_a_place_in_the_queue_can_give_up(cantle_cluster, db, key):
    async def crowd():
        async def take(wait=None):
            async with client.lock("plain", key, wait=wait):
                pass

        async with cantle_cluster.async_client(timeout=60) as client:
            with db.lock("plain", key):
                tasks = [asyncio.create_task(take()) for _ in range(40)]
                await asyncio.to_thread(await_waiters, db, "plain", key, 32)
                for wait in 0, 0.1:
                    with pytest.raises(cantle.LockBusy):
                        await take(wait)
                tasks.pop(35).cancel()
            await asyncio.gather(*tasks)

    asyncio.run(crowd())
    await_waiters(db, "plain", key, 0)


def test_a_killed_waiter_does_not_keep_the_lock_for_its_ttl(db, key, spawn):
    with db.lock("plain", key):
        child = spawn(f"cantle.Client().lock('plain', {key!r}, ttl=3600).acquire()")
        await_waiters(db, "plain", key, 1)
        child.kill()
        child.wait()
    with db.lock("plain", key, wait=60) as lock:
        assert lock.held


def test_a_waiter_that_gives_up_leaves_the_queue(db, key):
    with db.lock("plain", key):
        with pytest.raises(cantle.LockBusy):
            db.lock("plain", key, wait=0.2).acquire()
        await_waiters(db, "plain", key, 0)
    with db.lock("plain", key, wait=0) as lock:
        assert lock.held


def test_a_client_that_ignores_the_queue_is_excluded_and_excludes(db, key):
    db.put("plain", key, "other 1", if_exists=False)
    acquired, done = threading.Event(), threading.Event()

    def take():
        with db.lock("plain", key, wait=120):
            acquired.set()
            done.wait()

    with ThreadPoolExecutor() as pool:
        try:
            pool.submit(take)
            await_waiters(db, "plain", key, 1)
            assert not acquired.wait(0.2)
            db.delete("plain", key)
            assert acquired.wait(60)
            with pytest.raises(cantle.ConditionFailed):
                db.put("plain", key, "other 2", if_exists=False)
        finally:
            done.set()


def test_acquire_returns_true_and_the_lock_outlives_its_object_and_client(cantle_cluster, db, key):
    async def acquire():
        return await cantle_cluster.async_client().lock("plain", key + "async").acquire()

    assert asyncio.run(acquire()) is True
    names = [key + str(number) for number in range(20)]
    client = cantle_cluster.client()
    for name in names:
        assert client.lock("plain", name).acquire() is True
    del client
    gc.collect()
    for name in [key + "async", names[0], names[-1]]:
        with pytest.raises(cantle.LockBusy):
            db.lock("plain", name, wait=0.3).acquire()


def test_only_the_check_of_a_lost_lock_raises_lock_lost(db, key):
    def in_function(ops):
        db.transact(lambda txn: [txn.check(op) for op in ops] and txn.put("hashed", key, "1"))

    def in_list(ops):
        db.execute(iter([*ops, Op.put("hashed", key, "1")]))

    for write in in_function, in_list:
        with pytest.raises(cantle.LockLost) as lost:
            with db.lock("plain", key) as lock:
                with pytest.raises(cantle.ConditionFailed) as failed:
                    write([lock.check(), Op.check("hashed", key, exists=True)])
                assert type(failed.value) is cantle.ConditionFailed
                db.delete("plain", key)
                write([Op.check("hashed", key, exists=False), lock.check()])
        assert lost.value.index == 1
    assert db.get("hashed", key) is None
