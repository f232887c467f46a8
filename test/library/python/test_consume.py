"""consume() applies each change once: with several instances, through faults, and beside its own writes."""
import asyncio
import collections
import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import cantle
from cantle import Op


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def counter(key):
    """Counts the events of each record in the table hashed. Nothing makes a repeated event harmless."""
    def apply(txn, events):
        assert events
        for event in events:
            txn.increment("hashed", key + "seen/" + event.name)
    return apply


def counts(db, key):
    return {record.name.removeprefix(key + "seen/"): int(record.value)
            for record in db.scan("hashed", prefix=key + "seen/")}


def catch_up(db, key, apply=None, table="plain", **options):
    options = {"checkpoint": ("hashed", key + "checkpoint"), "prefix": key, "initial": True, **options}
    return db.consume(table, apply or counter(key), until_synced=True, **options)


def saves_within(db, seconds, *keys):
    """The values that these checkpoints of the table plain have during that time, by version."""
    saves, end = {}, time.monotonic() + seconds
    while time.monotonic() < end:
        for key in keys:
            if record := db.get("plain", cantle.checkpoint_key(key)):
                saves[record.version] = record.value
        time.sleep(0.01)
    return saves


@contextlib.contextmanager
def running(*consumers):
    """Calls each function with a stop event, on a thread of its own."""
    stop = threading.Event()
    with ThreadPoolExecutor(len(consumers)) as pool:
        futures = [pool.submit(consumer, stop) for consumer in consumers]
        try:
            yield
        finally:
            stop.set()
            for future in futures:
                future.result()


def test_it_resumes_from_its_checkpoint_in_bounded_batches(db, key):
    db.execute(Op.put("plain", f"{key}{n}", "") for n in range(10))
    batches = []

    def apply(txn, events):
        batches.append([(event.type, event.name) for event in events])

    catch_up(db, key, apply, batch_size=4)
    assert [len(batch) for batch in batches] == [4, 4, 2]
    batches.clear()
    db.put("plain", key + "new", "")
    db.delete("plain", key + "3")
    catch_up(db, key, apply)
    assert sum(batches, []) == [("put", key + "new"), ("delete", key + "3")]


def test_a_value_that_looks_like_a_checkpoint_is_delivered(db, key):
    with db.watch("plain", prefix=key) as watch:
        db.put("plain", key + "pasted", b"cantle-checkpoint plain " + watch.cursor)
    catch_up(db, key)
    assert counts(db, key) == {key + "pasted": 1}


def test_a_record_with_the_name_of_the_checkpoint_is_delivered(db, key):
    catch_up(db, key, checkpoint=("plain", key))
    db.put("plain", key, "mine")
    catch_up(db, key, checkpoint=("plain", key))
    assert counts(db, key) == {key: 1}


def test_a_checkpoint_of_release_1_0_is_moved_and_keeps_its_position(db, key):
    own = key + "position"
    db.put("plain", key + "applied", "")
    with db.watch("plain", prefix=key) as watch:
        cursor = watch.cursor
    db.put("plain", own, b"cantle-checkpoint plain " + cursor)
    db.put("plain", key + "pending", "")
    with pytest.raises(cantle.InvalidArgument, match="another table or prefix"):
        catch_up(db, key, checkpoint=("plain", own), prefix="")

    with running(*[lambda stop: catch_up(db, key, checkpoint=("plain", own))] * 3):
        pass
    assert counts(db, key) == {key + "pending": 1}
    # Without this record, an instance of 1.0 would start again.
    assert db.get("plain", own).value == b"cantle-checkpoint plain,moved " + cursor

    db.delete("plain", cantle.checkpoint_key(own))
    catch_up(db, key, checkpoint=("plain", own))
    assert counts(db, key) == {key + "applied": 1, key + "pending": 2}
    db.delete("plain", own)
    catch_up(db, key, checkpoint=("plain", own))
    assert counts(db, key) == {key + "applied": 1, key + "pending": 2}


def test_without_initial_it_saves_its_start_at_once(db, key):
    db.put("plain", key + "before", "")
    catch_up(db, key, initial=False)
    db.put("plain", key + "after", "")
    catch_up(db, key, initial=False)
    assert counts(db, key) == {key + "after": 1}


def test_a_tuple_prefix_matches_whole_elements(db, key):
    for tenant in ("a", "a\0b", "ab"):
        db.put("plain", (key, tenant, 1), tenant)
    seen = []
    for _ in range(2):
        catch_up(db, key, lambda txn, events: seen.extend(event.text for event in events), prefix=(key, "a"),
                 checkpoint=("plain", (key, "a", "checkpoint")))
        db.put("plain", (key, "a\0b", 2), "other")
    assert seen == ["a"]


def test_an_exception_ends_it_and_the_batch_comes_again(db, key):
    db.put("plain", key, "")

    def fail(txn, events):
        counter(key)(txn, events)
        raise KeyError

    with pytest.raises(KeyError):
        catch_up(db, key, fail)
    catch_up(db, key)
    assert counts(db, key) == {key: 1}


@pytest.mark.parametrize("error", [cantle.Unavailable, cantle.Overloaded, cantle.OutcomeUnknown])
def test_an_outage_repeats_the_batch(db, key, error, caplog):
    db.put("plain", key, "")
    failures = [error("first"), error("second")]

    def apply(txn, events):
        counter(key)(txn, events)
        if failures:
            raise failures.pop()

    catch_up(db, key, apply)
    assert counts(db, key) == {key: 1}
    assert "first" in caplog.text


@pytest.mark.parametrize("error", [cantle.Unavailable, cantle.TooLarge])
def test_batches_shrink_until_they_commit_and_then_grow_again(db, key, error):
    catch_up(db, key)
    names, sizes = [f"{key}{n:03}" for n in range(300)], []
    db.execute(Op.put("plain", name, "") for name in names)

    def apply(txn, events):
        sizes.append(len(events))
        assert len(sizes) < 20 or sizes[-1] != sizes[0], "the same batch is repeated"
        counter(key)(txn, events)
        if len(events) > 5 and events[0].name < names[40]:
            raise error("too many events")

    catch_up(db, key, apply)
    assert counts(db, key) == dict.fromkeys(names, 1)
    assert max(sizes[-3:]) > 5


def test_one_event_that_is_too_large_ends_it_after_the_earlier_ones(db, key):
    db.execute(Op.put("plain", f"{key}{n}", "") for n in range(9))

    def apply(txn, events):
        counter(key)(txn, events)
        if any(event.name == key + "6" for event in events):
            txn.put("hashed", key, bytes(2**20 + 1))

    with pytest.raises(cantle.TooLarge):
        catch_up(db, key, apply)
    assert counts(db, key) == {f"{key}{n}": 1 for n in range(6)}


def test_an_instance_that_is_overtaken_applies_nothing_twice(db, key):
    db.execute(Op.put("plain", f"{key}{n}", "") for n in range(6))
    runs = []

    def slow(txn, events):
        runs.append([event.name for event in events])
        if len(runs) == 1:
            catch_up(db, key, batch_size=5)
            db.put("plain", key + "late", "")
        counter(key)(txn, events)

    catch_up(db, key, slow, batch_size=2)
    assert runs == [[key + "0", key + "1"], [key + "late"]]
    assert counts(db, key) == {f"{key}{name}": 1 for name in [*range(6), "late"]}


def test_checkpoints_in_the_consumed_range_cause_no_feedback(db, key):
    def consumer(name):
        def apply(txn, events):
            counter(key + name)(txn, events)
            if name == "a" and any(event.name == key + "order" for event in events):
                txn.put("plain", key + "invoice", "")
        return lambda stop: db.consume("plain", apply, checkpoint=("plain", key + name), prefix=key, initial=True,
                                       stop=stop)

    expected = {key + "order": 1, key + "invoice": 1}
    with running(consumer("a"), consumer("a"), consumer("b")):
        db.put("plain", key + "order", "")
        wait_until(lambda: counts(db, key + "a") == counts(db, key + "b") == expected)
        # Each instance may save once more when it has caught up.
        assert len(saves_within(db, 1, key + "a", key + "b")) <= 2 + 3
    assert counts(db, key + "a") == counts(db, key + "b") == expected


def test_the_checkpoint_outlives_the_default_ttl_and_a_range_delete(db, key):
    db.create_table("brief", options={"ttl": "1h"})
    db.put("plain", key, "")
    catch_up(db, key, lambda txn, events: txn.delete_range("brief", prefix=key), checkpoint=("brief", key))
    assert db.get("brief", cantle.checkpoint_key(key)).expires is None
    db.drop_table("brief")


def test_lost_history_runs_on_reset_once_or_raises(db, key):
    for name in ("old", "new"):
        db.create_table("recreated")
        db.put("recreated", key + name, "")
        if name == "old":
            catch_up(db, key, table="recreated")
            db.drop_table("recreated")
    with pytest.raises(cantle.CursorExpired, match="on_reset"):
        catch_up(db, key, table="recreated")

    def reset(txn):
        txn.delete_range("hashed", prefix=key + "seen/")
        txn.increment("hashed", key + "resets")

    with running(*[lambda stop: catch_up(db, key, table="recreated", on_reset=reset)] * 2):
        pass
    assert counts(db, key) == {key + "new": 1}
    assert db.get("hashed", key + "resets").text == "1"
    db.drop_table("recreated")


def test_wrong_settings_are_refused_and_overwrite_nothing(db, key):
    db.put("hashed", key + "data", "mine")
    catch_up(db, key)
    catch_up(db, key, checkpoint=("hashed", key + "data"))
    for options, message in [({"prefix": ""}, "another table or prefix"),
                             ({"table": "hashed"}, "another table or prefix"),
                             ({"table": "pushed", "checkpoint": ("hashed", key + "push")}, "push table"),
                             ({"checkpoint": ("pushed", key)}, "quorum"),
                             ({"batch_size": 1025}, "batch"), ({"batch_size": 0}, "batch")]:
        with pytest.raises(cantle.InvalidArgument, match=message):
            catch_up(db, key, on_reset=lambda txn: pytest.fail("reset"), **options)
    assert db.get("hashed", key + "data").text == "mine"
    with pytest.raises(cantle.NoSuchTable):
        catch_up(db, key, table="missing", checkpoint=("hashed", key + "missing"))
    with pytest.raises(TypeError, match="checkpoint"):
        catch_up(db, key, checkpoint="ab")


def test_asyncio_and_closing_the_client(cantle_cluster, db, key):
    async def main():
        stop = asyncio.Event()

        async def apply(txn, events):
            await txn.get("plain", key)
            counter(key)(txn, events)
            stop.set()

        async with cantle_cluster.async_client(timeout=60) as client:
            options = {"checkpoint": ("hashed", key + "checkpoint"), "prefix": key, "initial": True}
            await asyncio.gather(client.consume("plain", apply, stop=stop, **options), client.put("plain", key, ""))
            endless = asyncio.create_task(client.consume("plain", apply, **options))
            await asyncio.sleep(0.2)
        with pytest.raises(cantle.Cancelled):
            await endless

    asyncio.run(main())
    assert counts(db, key) == {key: 1}


def test_faults_and_splits_neither_skip_nor_repeat_a_change(cantle_cluster, db, key):
    db.create_table("feed")
    written = collections.Counter()

    def produce(stop):
        with cantle_cluster.client(timeout=120) as client:
            while not stop.wait(0.002):
                name = f"{written.total() % 50:02}"
                client.increment("feed", name)
                written[name] += 1

    def consume(stop):
        with cantle_cluster.client(timeout=1) as client:  # shorter than the outage
            client.consume("feed", counter(key), checkpoint=("feed", "20/checkpoint"), initial=True, stop=stop)

    def await_progress():
        before = sum(counts(db, key).values())
        wait_until(lambda: sum(counts(db, key).values()) >= before + 30)

    catch_up(db, key, table="feed", checkpoint=("feed", "20/checkpoint"), prefix="")
    with running(consume, consume):
        with running(produce):
            for servers, point in [(["p1"], "25"), (["p2", "p3"], "10"), (["p2"], "40")]:
                await_progress()
                for server in servers:
                    cantle_cluster.kill(server)
                time.sleep(3) if len(servers) > 1 else await_progress()
                for server in servers:
                    cantle_cluster.start(server)
                cantle_cluster.run("splitter", "split", "feed", "key:" + point, "--at", point)
            await_progress()
        wait_until(lambda: sum(counts(db, key).values()) >= written.total())
    catch_up(db, key, table="feed", checkpoint=("feed", "20/checkpoint"), prefix="")
    assert counts(db, key) == written


@pytest.mark.parametrize("table, point", [("hashed", ()), ("places", (1, 2))])
def test_other_keyspaces_can_hold_their_own_checkpoint(db, key, table, point):
    def at(name):
        return cantle.Key(key + name, point) if point else key + name

    seen = []
    for name in "ab":
        db.put(table, at(name), "")
        catch_up(db, key, lambda txn, events: seen.extend(event.name for event in events), table=table,
                 checkpoint=(table, at("checkpoint")))
    assert seen == [key + "a", key + "b"]


def test_an_idle_consumer_saves_once_a_minute(db, key):
    def consume(stop):
        db.consume("plain", counter(key), checkpoint=("plain", key), prefix=key, stop=stop)

    with running(consume):
        saves = saves_within(db, 70, key)
    assert len(set(saves.values())) == len(saves) == 2
