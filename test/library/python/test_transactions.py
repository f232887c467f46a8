import asyncio
import contextlib
import time

import pytest

import cantle
from cantle import Op, Range


def test_a_conflict_runs_the_function_again(db, key):
    db.put("plain", key, "1")
    seen = []

    @cantle.transactional
    def double(txn, name):
        seen.append(int(txn.get("plain", name).value))
        if len(seen) == 1:
            db.put("plain", name, "5")
        txn.put("hashed", name, str(seen[-1] * 2))
        txn.increment("hashed", name + "runs")
        return len(seen)

    assert (double(db, key), seen) == (2, [1, 5])
    assert [r.text for r in db.get_many("hashed", [key, key + "runs"])] == ["10", "1"]


def test_an_exception_counts_only_if_the_reads_were_consistent(db, key):
    db.execute([Op.put("plain", key, "1"), Op.put("hashed", key, "1")])
    runs = []

    def compare(txn):
        first = txn.get("plain", key).text
        if not runs:
            db.execute([Op.put("plain", key, "2"), Op.put("hashed", key, "2")])
        runs.append((first, txn.get("hashed", key).text))
        txn.delete("plain", key)
        raise KeyError(runs[-1])

    with pytest.raises(KeyError, match="'2', '2'"):
        db.transact(compare)
    assert runs == [("1", "2"), ("2", "2")]
    assert db.get("plain", key).text == "2"


def test_reads_show_own_writes_and_functions_compose(db, key):
    db.put("plain", key + "a", "stored")

    @cantle.transactional
    def write(txn):
        txn.append("plain", key + "a", "!")
        txn.put("plain", key + "b", "new")

    @cantle.transactional
    def outer(txn):
        write(txn)
        assert db.get("plain", key + "b") is None
        head = txn.head("plain", key + "a", 2)
        assert (head.value, head.length) == (b"st", 7)
        assert txn.get_many("plain", [key + "c", key + "b"])[0] is None
        return [record.text for record in txn.scan("plain", prefix=key)]

    assert outer(db) == ["stored!", "new"] == [record.text for record in db.scan("plain", prefix=key)]


def test_a_failed_read_or_check_prevents_the_commit(db, key):
    def ignores_error(txn):
        txn.put("plain", key, "v")
        with pytest.raises(cantle.NoSuchTable):
            txn.get("missing", key)

    def checks(txn):
        txn.put("plain", key, "v")
        txn.check(Op.check("hashed", key, exists=True))

    with pytest.raises(cantle.NoSuchTable):
        db.transact(ignores_error)
    with pytest.raises(cantle.ConditionFailed, match="hashed"):
        db.transact(checks)
    assert db.get("plain", key) is None


def test_a_function_that_would_run_outside_its_transaction_is_refused(cantle_cluster, db, key):
    async def coroutine(txn):
        txn.put("plain", key, "v")

    def generator(txn):
        yield txn.put("plain", key, "v")

    for body in (coroutine, generator):
        with pytest.raises(TypeError):
            db.transact(body)
    with pytest.raises(TypeError, match="async def"):
        asyncio.run(cantle_cluster.async_client().transact(lambda txn: txn.put("plain", key, "v")))
    with pytest.raises(cantle.InvalidArgument, match="has ended"):
        db.transact(lambda txn: txn).put("plain", key, "v")
    assert db.get("plain", key) is None


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_a_forgotten_await_commits_nothing(cantle_cluster, db, key):
    @cantle.transactional
    async def debit(txn):
        txn.increment("plain", key, -1)

    async def forgets_call(txn):
        debit(txn)
        txn.put("hashed", key, "credit")

    async def forgets_read(txn):
        if txn.get("plain", key) is not None:
            await debit(txn)

    for body, name in [(forgets_call, "debit"), (forgets_read, "get")]:
        with pytest.raises(TypeError, match=f"did not await {name}"):
            asyncio.run(cantle_cluster.async_client().transact(body))
    assert (db.get("plain", key), db.get("hashed", key)) == (None, None)


def test_endless_conflicts_end_at_the_timeout(db, key):
    def always_stale(txn):
        txn.get("plain", key)
        db.increment("plain", key)
        txn.put("plain", key + "result", "v")

    with pytest.raises(cantle.Unavailable):
        db.transact(always_stale, timeout=1)
    assert db.get("plain", key + "result") is None


def test_execute_returns_results_and_names_the_failed_check(db, key):
    db.put("plain", key, "3")
    sale = [Op.get("hashed", key), Op.check_number("plain", key, least=2), Op.increment("plain", key, -2)]
    done = db.execute(sale)
    assert (done.records, done.numbers, done.results_lost) == ([None], [1], False)
    with pytest.raises(cantle.ConditionFailed) as failure:
        db.execute(sale)
    assert (failure.value.index, failure.value.current.text) == (1, "1")

    read = db.execute([Op.head("plain", key)], scans=[Range("plain", prefix=key), Range("hashed", key)], stamp=True)
    assert (read.records[0].length, [len(page.records) for page in read.pages]) == (1, [1, 0])
    db.execute([Op.unchanged(read.stamp), Op.put("plain", key + "b", "v")])
    with pytest.raises(cantle.ConditionFailed):
        db.execute([Op.unchanged(read.stamp), Op.put("plain", key + "c", "v")])


def test_asyncio_transactions_order_concurrent_reads_and_survive_cancellation(cantle_cluster, db, key):
    @cantle.transactional
    async def add(txn):
        a, b = await asyncio.gather(txn.get("plain", key), txn.get("hashed", key))
        assert (a and a.value) == (b and b.value)
        for table in ("plain", "hashed"):
            txn.put(table, key, str(int(a.value) + 1 if a else 1))

    async def stuck(txn):
        txn.delete("plain", key)
        await asyncio.sleep(600)

    async def main():
        client = cantle_cluster.async_client(timeout=60)
        await asyncio.gather(*(add(client) for _ in range(10)))
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(client.transact(stuck), 0.05)

    asyncio.run(main())
    assert db.get("plain", key).text == "10"


def test_a_check_sees_earlier_writes(db, key):
    def withdraw(txn, *amounts):
        for amount in amounts:
            txn.check(Op.check_number("plain", key, least=amount))
            txn.increment("plain", key, -amount)

    def checks_old_version(txn):
        txn.append("plain", key, "")
        txn.check(Op.check("plain", key, version=version))

    version = db.put("plain", key, "100")
    with pytest.raises(cantle.ConditionFailed, match=key):
        db.transact(lambda txn: withdraw(txn, 80, 80))
    with pytest.raises(cantle.ConditionFailed, match="before the transaction writes"):
        db.transact(checks_old_version)
    db.transact(lambda txn: withdraw(txn, 80, 20))
    assert db.get("plain", key).text == "0"


@pytest.mark.parametrize("least, other, runs, value", [(None, "20", 1, "21"), (11, "20", 2, "21"), (11, "5", 2, "5")])
def test_an_increment_conflicts_only_if_a_check_follows(db, key, least, other, runs, value):
    db.put("plain", key, "10")
    begun = []

    def body(txn):
        begun.append(True)
        txn.increment("plain", key)
        if least:
            txn.get("plain", key)  # the check uses this read, which the put below outdates
            txn.check(Op.check_number("plain", key, least=least))
        if len(begun) == 1:
            db.put("plain", key, other)

    with pytest.raises(cantle.ConditionFailed) if other == "5" else contextlib.nullcontext():
        db.transact(body)
    assert (len(begun), db.get("plain", key).text) == (runs, value)


def test_a_read_shows_the_expiry_of_an_own_write(db, key):
    db.put("plain", key + "kept", "1", ttl=7200)

    def body(txn):
        txn.put("plain", key + "new", "1", ttl=3600)
        txn.put("plain", key + "kept", "2", keep_ttl=True)
        return txn.get_many("plain", [key + "new", key + "kept"])

    new, kept = db.transact(body)
    assert (new.expires, new.version) == (pytest.approx(time.time() + 3600, abs=600), "")
    assert (kept.expires, kept.version) == (db.get("plain", key + "kept").expires, "")


def test_a_list_refuses_a_check_or_get_after_a_write_of_its_key(db, key):
    db.put("plain", key, "100")
    for read in (Op.check_number("plain", key, least=80), Op.get("plain", key)):
        with pytest.raises(cantle.InvalidArgument, match="operation 3 .* after operation 2 writes it"):
            db.execute([read, Op.increment("plain", key, -80)] * 2)
    stamp = db.execute([Op.get("plain", key)], stamp=True).stamp
    assert db.execute([Op.increment("plain", key, -80), Op.unchanged(stamp), Op.get("hashed", key)]).numbers == [20]


def test_a_nested_function_that_raises_is_undone(db, key):
    @cantle.transactional
    def fails(txn):
        txn.increment("plain", key, -30)
        txn.check(Op.check("hashed", key, exists=True))
        raise KeyError

    def outer(txn):
        txn.increment("plain", key, 100)
        with pytest.raises(KeyError):
            fails(txn)
        return txn.get("plain", key).text

    assert db.transact(outer) == db.get("plain", key).text == "100"


def test_a_nested_coroutine_that_raises_is_undone_or_prevents_the_commit(cantle_cluster, db, key):
    @cantle.transactional
    async def write(txn, name, fail):
        txn.put("plain", key + name, "v")
        await asyncio.gather(txn.get("hashed", key), txn.get("plain", key))
        if fail:
            raise KeyError(name)

    async def in_turn(txn):
        with pytest.raises(KeyError):
            await write(txn, "undone", True)
        await asyncio.gather(write(txn, "a", False), write(txn, "b", False))

    async def interleaved(txn):
        await asyncio.gather(write(txn, "c", True), write(txn, "d", False), return_exceptions=True)

    async def main():
        client = cantle_cluster.async_client(timeout=60)
        await client.transact(in_turn)
        with pytest.raises(cantle.InvalidArgument, match="cannot be undone"):
            await client.transact(interleaved)

    asyncio.run(main())
    assert [record.name for record in db.scan("plain", prefix=key)] == [key + "a", key + "b"]


MIB = b"x" * 2**20


@pytest.mark.parametrize("accepted, call", [
    (191, lambda txn, key, n: txn.put("plain", f"{key}{n}", MIB)),
    (100_000, lambda txn, key, n: txn.increment("plain", f"{key}{n % 10}")),
    (40_000, lambda txn, key, n: txn.append("plain", key, "x")),
    (1, lambda txn, key, n: txn.append("plain", key, MIB)),
    (0, lambda txn, key, n: txn.put("plain", key, MIB + b"x")),
    (0, lambda txn, key, n: txn.delete("plain", key * 10_000)),
], ids=["bytes", "increments", "writes to a key", "appended value", "value", "key"])
def test_a_limit_is_reported_by_the_call_that_crosses_it(db, key, accepted, call):
    def body(txn):
        for n in range(accepted):
            call(txn, key, n)
        with pytest.raises(cantle.TooLarge):
            call(txn, key, accepted)
        checked.append(True)

    checked = []
    with pytest.raises(cantle.TooLarge):
        db.transact(body)
    assert (checked, db.count("plain", prefix=key)) == ([True], 0)


def test_the_values_that_a_transaction_reads_are_limited(db, key):
    db.put("plain", key, MIB)
    sizes = []

    def body(txn):  # each size is a separate read
        for size in range(len(MIB), len(MIB) - 200, -1):
            sizes.append(len(txn.head("plain", key, size).value))

    with pytest.raises(cantle.TooLarge, match="gets exceed"):
        db.transact(body)
    assert len(sizes) == 192
    db.delete("plain", key)


def test_overwritten_and_undone_writes_do_not_count(db, key):
    @cantle.transactional
    def fails(txn, name):
        txn.put("plain", name, MIB)
        raise KeyError

    def body(txn):
        for n in range(200):
            txn.put("plain", key, MIB)
            with contextlib.suppress(KeyError):
                fails(txn, f"{key}{n}")
        txn.put("plain", key, "last")

    db.transact(body)
    assert [record.text for record in db.scan("plain", prefix=key)] == ["last"]


def test_scans_do_not_count_own_deletes(db, key):
    names = [f"{key}{n:03}" for n in range(101)]
    db.execute([Op.put("plain", name, "x" * 16_000) for name in names])

    def pop(txn, begin):
        job, = txn.scan("plain", begin=begin, end=key + "~", limit=1)
        txn.delete("plain", job)
        return job.name

    def pop_with_new_bounds(txn):
        assert [pop(txn, f"{key} {n}") for n in range(100)] == names[:100]
        raise KeyError

    with pytest.raises(KeyError):
        db.transact(pop_with_new_bounds)
    assert db.transact(lambda txn: [pop(txn, key) for _ in range(100)]) == names[:100]
    assert [record.name for record in db.scan("plain", prefix=key)] == names[100:]


def test_the_cursor_of_a_scan_in_a_list_is_bound_to_its_range(db, key):
    db.execute([Op.put("plain", key + name, "v") for name in ("a1", "a2", "b1")])
    cursor = db.execute(scans=[Range("plain", prefix=key + "a", limit=1)]).pages[0].cursor
    rest = db.execute(scans=[Range("plain", prefix=key + "a", cursor=cursor)]).pages[0]
    assert [record.name for record in rest.records] == [key + "a2"]
    with pytest.raises(cantle.InvalidArgument, match="another table, range"):
        db.execute(scans=[Range("plain", prefix=key + "b", cursor=cursor)])


@pytest.mark.parametrize("sign", [1, -1])
def test_a_read_fails_if_an_earlier_increment_overflowed(db, key, sign):
    def body(txn):
        for by in (1, 2**62, 2**62, -2**62):
            txn.increment("plain", key, sign * by)
        with pytest.raises(cantle.InvalidArgument, match="does not fit"):
            txn.get("plain", key)

    with pytest.raises(cantle.InvalidArgument):
        db.transact(body)
