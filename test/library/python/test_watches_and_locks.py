import asyncio
import itertools
import threading
import time

import pytest

import cantle
from cantle import Op


def take(watch, count):
    return [(event.type, event.name[-1], event.text) for event in itertools.islice(watch, count)]


def test_a_watch_sees_every_change_after_it_returns_and_resumes(db, key):
    db.put("plain", key + "0", "before")
    with db.watch("plain", prefix=key) as watch:
        start = watch.cursor
        db.put("plain", key + "a", "1")
        db.delete("plain", key + "a")
        assert take(watch, 2) == [("put", "a", "1"), ("delete", "a", "")]
        assert watch.poll(0.05) == []
    assert list(watch) == []
    db.put("plain", key + "b", "2", ttl=0.05)
    assert take(db.watch("plain", prefix=key, cursor=watch.cursor), 2) == [("put", "b", "2"), ("expire", "b", "")]
    assert take(db.watch("plain", prefix=key, cursor=start), 1) == [("put", "a", "1")]


def test_an_empty_cursor_or_checkpoint_is_refused(db, key):
    for cursor, initial in itertools.product([b"", "", bytearray()], [False, True]):
        with pytest.raises(cantle.InvalidArgument, match="cursor=None"):
            db.watch("plain", prefix=key, cursor=cursor, initial=initial)
    with pytest.raises(cantle.InvalidArgument):
        db.consume("plain", print, prefix=key, checkpoint=("plain", ""), until_synced=True)


def test_the_cursor_never_passes_an_event_that_was_not_returned(db, key):
    watch = db.watch("plain", prefix=key)
    db.execute(Op.put("plain", key + name, "v") for name in "abc")
    next(watch)
    watch.close()
    assert watch.poll() == []
    resumed = db.watch("plain", prefix=key, cursor=watch.cursor)
    db.put("plain", key + "z", "end")
    assert {"b", "c"} <= {event.name[-1] for event in itertools.takewhile(lambda e: e.text != "end", resumed)}


def test_initial_records_end_when_the_watch_is_synced(db, key):
    db.execute(Op.put("hashed", f"{key}{i}", "v") for i in range(1500))
    watch, names = db.watch("hashed", prefix=key, initial=True), set()
    while not watch.synced:
        names |= {event.name for event in watch.poll()}
    assert len(names) == 1500


def test_another_thread_can_close_a_watch(db, key):
    watch = db.watch("plain", prefix=key)
    threading.Timer(0.1, watch.close).start()
    assert list(watch) == []
    with pytest.raises(cantle.NoSuchTable):
        db.watch("missing")


def test_an_asyncio_watch_starts_in_a_with_statement_and_ends_with_its_client(cantle_cluster, db, key):
    async def main():
        client, seen = cantle_cluster.async_client(timeout=60), []
        async with client.watch("plain", prefix=key) as watch:
            db.put("plain", key, "v")
            async for event in watch:
                seen.append(event.text)
                await client.close()
        return seen

    assert asyncio.run(main()) == ["v"]


def test_a_cancelled_wait_loses_no_event(cantle_cluster, db, key):
    async def main():
        client = cantle_cluster.async_client(timeout=60)
        watch, seen = await client.watch("plain", prefix=key), []
        for i in range(30):
            waiting = asyncio.create_task(watch.poll())
            await asyncio.sleep(0)
            db.put("plain", key, str(i))  # blocks the loop, so the event arrives before the cancellation
            waiting.cancel()
            await asyncio.gather(waiting, return_exceptions=True)
            seen += [int(event.value) for event in await watch.poll(30)]
        return seen

    assert asyncio.run(main()) == list(range(30))


def test_a_lock_excludes_others_and_fences_transactions(db, key):
    with db.lock("plain", key, owner="first") as lock:
        assert lock.held and "first" in db.get("plain", key).text
        with pytest.raises(cantle.LockBusy):
            db.lock("plain", key, wait=0).acquire()
        with pytest.raises(cantle.InvalidArgument, match="in use"):
            lock.acquire()
        assert not lock.wait_lost(0.05)
        check, token = lock.check(), lock.token
        db.execute([check, Op.put("hashed", key, "1")])
    assert not lock.held
    with pytest.raises(cantle.ConditionFailed):
        db.execute([check, Op.put("hashed", key, "2")])
    with lock:
        assert lock.token > token


def test_a_lost_lock_raises_at_the_end_of_its_block(db, key):
    with pytest.raises(cantle.LockLost):
        with db.lock("plain", key, ttl=3) as lock:
            db.delete("plain", key)
            assert lock.wait_lost(30) and not lock.held
    with pytest.raises(ZeroDivisionError):
        with db.lock("plain", key):
            db.delete("plain", key)
            raise ZeroDivisionError


def test_a_cancelled_wait_never_takes_the_lock(cantle_cluster, db, key):
    async def cancel_after(delay):
        client = cantle_cluster.async_client()  # it has no partition map yet
        waiting = asyncio.create_task(client.lock("plain", key).acquire())
        await asyncio.sleep(delay)
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)
        return client

    with db.lock("plain", key):
        clients = [asyncio.run(cancel_after(delay)) for delay in (0, 0.1)]
        while db.get("plain", b"\xff\xfecantle/waiters/" + key.encode()):
            time.sleep(0.01)
    watch = db.watch("plain", prefix=key, initial=True)
    deadline = time.monotonic() + 1.5
    while time.monotonic() < deadline:
        assert watch.poll(0.1) == []
    assert len(clients) == 2


def test_asyncio_tasks_take_turns(cantle_cluster, db, key):
    async def main():
        client, order = cantle_cluster.async_client(timeout=60), []

        async def work(number):
            async with client.lock("plain", key) as lock:
                order.append(number)
                assert not await lock.wait_lost(0.01)
                order.append(number)

        await asyncio.gather(*map(work, range(3)))
        return order

    order = asyncio.run(main())
    assert order[::2] == order[1::2] and sorted(order[::2]) == [0, 1, 2]
