"""The decorator and its reruns beside ordinary Python: iterators, signals, methods and coroutine functions."""
import asyncio
import contextlib
import functools
import inspect
import io
import itertools
import pickle
import signal

import pytest

import cantle
from cantle import Op


def conflicts_once(db, key):
    """Returns a transactional function that stores its items, and runs twice."""
    runs = []

    @cantle.transactional
    def store(txn, items):
        runs.append(txn.get("hashed", key))
        if len(runs) == 1:
            db.increment("hashed", key)
        for n, item in enumerate(items):
            txn.put("plain", f"{key}{n}", str(item))
        return len(runs)
    return store


@pytest.mark.parametrize("call", [lambda db, store: store(db, (n for n in range(3))),
                                  lambda db, store: store(db, items=map(str, range(3))),
                                  lambda db, store: db.transact(functools.partial(store, items=iter(range(3))))])
def test_a_rerun_gets_the_items_of_an_iterator_again(db, key, call):
    assert call(db, conflicts_once(db, key)) == 2
    assert [record.text for record in db.scan("plain", prefix=key)] == ["0", "1", "2"]


def broken():
    yield 1
    raise KeyError


def one_buffer():
    buffer = bytearray(1)
    for buffer[0] in range(3):
        yield buffer


@pytest.mark.parametrize("items, error", [(broken, KeyError), (one_buffer, TypeError),
                                          (lambda: io.StringIO("a\nb\n"), TypeError),
                                          (lambda: itertools.groupby("aab"), TypeError)])
def test_an_iterator_that_cannot_be_repeated_commits_nothing(db, key, items, error):
    with pytest.raises(error):
        conflicts_once(db, key)(db, items())
    assert db.count("plain", prefix=key) == 0


def test_an_endless_iterator_is_read_only_as_far_as_needed(db, key):
    numbers = itertools.count()
    assert cantle.transactional(lambda txn, ids: next(ids))(db, numbers) == 0
    assert next(numbers) == 1


class TimeLimit(Exception):
    def handle(self, *_):
        raise self


def forgetful_handler(number, frame):
    del number, frame
    raise TimeLimit


@pytest.mark.parametrize("wrapped", [False, True])
@pytest.mark.parametrize("handler", [forgetful_handler, lambda *args: TimeLimit().handle(*args)])
def test_an_exception_from_a_signal_handler_ends_the_transaction(db, key, handler, wrapped):
    runs = []

    def job(txn):
        runs.append(txn.get("plain", key))
        txn.get("hashed", key)
        if len(runs) == 1:
            db.increment("plain", key)
            try:
                signal.raise_signal(signal.SIGUSR1)
            except TimeLimit as limit:
                if handler is not forgetful_handler:
                    signal.signal(signal.SIGUSR1, signal.SIG_IGN)  # as a context manager would
                if wrapped:
                    raise RuntimeError from limit
                raise
        txn.put("hashed", key, "")

    before = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(RuntimeError if wrapped else TimeLimit):
            db.transact(job)
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert len(runs) == 1
    assert db.get("hashed", key) is None


class Shelf:
    def __init__(self, key):
        self.key = key

    @cantle.transactional
    def add(self, tx, amount):
        tx.increment("plain", self.key, amount)

    @cantle.transactional
    def add_twice(self, txn, amount):
        self.add(txn, amount)
        self.add(txn, amount=amount)

    @classmethod
    @cantle.transactional
    def of(cls, txn, key):
        return cls(txn.get("plain", key).name)

    @cantle.transactional
    async def add_async(self, txn, amount):
        txn.increment("plain", self.key, amount)


def test_the_decorator_works_on_methods(db, key):
    Shelf(key).add(db, 1)
    Shelf.of(db, key).add_twice(txn=db, amount=10)
    assert db.get("plain", key).text == "21"
    with pytest.raises(TypeError, match="argument tx of add"):
        Shelf(key).add(1, db)


@cantle.transactional
async def visit(txn, key):
    """Counts a visit."""
    txn.increment("plain", key)


def test_an_async_def_stays_a_coroutine_function(cantle_cluster, db, key):
    for function in (visit, Shelf(key).add_async, functools.partial(visit, None)):
        assert inspect.iscoroutinefunction(function)
    assert (visit.__name__, visit.__doc__, str(inspect.signature(visit))) == ("visit", "Counts a visit.", "(txn, key)")
    assert pickle.loads(pickle.dumps(visit)) is visit

    async def main():
        async with cantle_cluster.async_client(timeout=60) as client:
            await functools.partial(visit, client)(key)
            await client.transact(lambda txn: Shelf(key).add_async(txn, 10))

    asyncio.run(main())
    assert db.get("plain", key).text == "11"


@pytest.mark.parametrize("written", [None, "put", "increment"])
def test_a_failure_identifies_its_check(db, key, written):
    """The servers evaluate the check of an unwritten key, and the client the others."""
    failing = Op.check("plain", key, exists=False) if written == "put" else Op.check_number("plain", key, least=5)

    @cantle.transactional
    def undone(txn):
        txn.check(Op.check("hashed", key, exists=True))
        raise KeyError

    def body(txn):
        txn.check(Op.check("hashed", key, exists=False))
        with contextlib.suppress(KeyError):
            undone(txn)
        if written:
            getattr(txn, written)("plain", key, 1 if written == "increment" else "1")
        txn.check(failing)
        txn.check(Op.check("hashed", key + "other", exists=False))

    with pytest.raises(cantle.ConditionFailed) as failure:
        db.transact(body)
    assert (failure.value.index, failure.value.check) == (2, failing)
