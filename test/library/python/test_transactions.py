import asyncio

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
