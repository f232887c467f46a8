"""Transactions that run a function again after a conflict. The library decides when, and how often."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from types import EllipsisType
from typing import Any, Concatenate, ParamSpec, TypeVar

from . import _native as c
from ._bulk import range_to_delete
from ._call import Call
from ._connection import Connection
from ._errors import ConditionFailed, Error, InvalidArgument
from ._methods import awaitable, blocking, documented_as
from ._nesting import Nesting
from ._op import Op
from ._replay import Replays
from ._signals import raised_by_signal_handler
from ._types import AnyKey, Box, Data, KeyData, Range, Record, Seconds

P = ParamSpec("P")
T = TypeVar("T")


class _Reader:
    """What the read functions below need from a transaction or its snapshot."""

    _is_snapshot = False
    _connection: Connection
    _nesting: Nesting

    def _read(self, gets: list[Op]) -> c.Future:
        with self._nesting.lock:
            return c.txn_read(self._nesting.use(), gets, self._is_snapshot)

    def _slot(self) -> asyncio.Semaphore:
        return self._connection._slot()


class BaseTransaction(_Reader):
    """One run of a transaction's function. Writes and checks send nothing, but raise TooLarge at a limit."""

    def __init__(self, connection: Connection, handle: Any, replays: Replays) -> None:
        self._connection, self._nesting, self._replays = connection, Nesting(handle), replays
        self._checks: list[Op] = []
        replays.begin_run()

    def put(self, table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None, keep_ttl: bool = False) -> None:
        self._add(Op.put(table, key, value, ttl=ttl, keep_ttl=keep_ttl))

    def delete(self, table: str, key: AnyKey) -> None:
        self._add(Op.delete(table, key))

    def delete_range(self, table: str, *, prefix: KeyData | EllipsisType = ..., begin: KeyData | EllipsisType = ...,
                     end: KeyData | EllipsisType = ...) -> None:
        """Deletes the selected records and the earlier writes among them, but not later ones."""
        self._add(range_to_delete(table, prefix, begin, end, None))

    def increment(self, table: str, key: AnyKey, by: int = 1, *, ttl: Seconds | None = None) -> None:
        """Adds to a decimal value without reading it, so it causes no conflict unless a read or check follows."""
        self._add(Op.increment(table, key, by, ttl=ttl))

    def append(self, table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None) -> None:
        self._add(Op.append(table, key, value, ttl=ttl))

    def check(self, condition: Op) -> None:
        """Makes the commit raise ConditionFailed unless this holds after the earlier writes.

        Pass Op.check(), Op.check_number() or a lock's check().
        """
        if not c.op_is_check(condition):
            raise InvalidArgument("check() takes a check, not a read or a write")
        self._add(condition, is_check=True)

    def _add(self, change: Op | Range, is_check: bool = False) -> None:
        with self._nesting.lock:
            handle = self._nesting.use(writes=True)
            code = c.txn_add(handle, change) if isinstance(change, Op) else c.txn_delete_range(handle, change)
            refusal = code and Call(c.txn_error(handle), c.as_none)
            if is_check and isinstance(change, Op):
                self._checks.append(change)
        del handle  # a traceback would keep it
        if refusal:
            refusal.result()

    def _has_committed(self, commit: c.Future) -> bool:
        try:
            return c.as_final(commit)
        except ConditionFailed as error:
            if (index := c.as_failed_check(commit)) is None:
                raise
            failure = self._checks[index]._failure(*error.args)
            failure.index, failure.check = index, self._checks[index]
            raise failure from None


def get(self: _Reader, table: str, key: AnyKey) -> Call[Record | None]:
    """Returns the record, or None. Reads show the transaction's own writes."""
    return Call(self._read([Op.get(table, key)]), c.as_record)


def get_many(self: _Reader, table: str, keys: Iterable[AnyKey]) -> Call[list[Record | None]]:
    """Reads several keys in one request."""
    return Call(self._read([Op.get(table, key) for key in c.to_list(keys, "keys")]), c.as_records)


def head(self: _Reader, table: str, key: AnyKey, size: int = 0) -> Call[Record | None]:
    """Reads only the first `size` bytes. The record's length is that of the whole value."""
    return Call(self._read([Op.head(table, key, size)]), c.as_record)


def scan(self: _Reader, table: str, *, prefix: KeyData = b"", begin: KeyData = b"", end: KeyData = b"",
         box: Box | None = None, limit: int | None = None, reverse: bool = False,
         keys_only: bool = False) -> Call[list[Record]]:
    """Returns a list of the selected records. Except in a snapshot, any later write in their range is a conflict."""
    selected = Range(table, prefix, begin, end, box, limit, reverse, keys_only)
    with self._nesting.lock:
        page = c.txn_scan(self._nesting.use(), selected, self._is_snapshot)
    return Call(page, lambda future: c.as_page(future).records)


class Snapshot(_Reader):
    """The reads of Transaction.snapshot. They add no conflict, and are neither repeatable nor from one instant."""

    _is_snapshot = True
    get = blocking(get)
    get_many = blocking(get_many)
    scan = blocking(scan)

    def __init__(self, txn: Transaction) -> None:
        self._connection, self._nesting = txn._connection, txn._nesting


class Transaction(BaseTransaction):
    """What Client.transact() and @transactional pass to their function."""

    get = blocking(get)
    get_many = blocking(get_many)
    head = blocking(head)
    scan = blocking(scan)

    @property
    def snapshot(self) -> Snapshot:
        return Snapshot(self)

    def _run_nested(self, name: str, call: Callable[[Transaction], T]) -> T:
        with self._nesting.call(name):
            return call(self)


def _awaited_read(start: Callable[Concatenate[_Reader, P], Call[T]]
                  ) -> Callable[Concatenate[AsyncTransaction | AsyncSnapshot, P], Coroutine[Any, Any, T]]:
    read = awaitable(start)

    def method(self: AsyncTransaction | AsyncSnapshot, /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, T]:
        return self._must_await(start.__name__, lambda: read(self, *args, **kwargs))
    return documented_as(start, method)


class AsyncSnapshot(_Reader):
    """As Snapshot, for AsyncTransaction.snapshot."""

    _is_snapshot = True
    get = _awaited_read(get)
    get_many = _awaited_read(get_many)
    scan = _awaited_read(scan)

    def __init__(self, txn: AsyncTransaction) -> None:
        self._txn, self._nesting, self._must_await = txn, txn._nesting, txn._must_await

    def _slot(self) -> asyncio.Semaphore:
        return self._txn._slot()


class AsyncTransaction(BaseTransaction):
    """What AsyncClient.transact() and @transactional pass to their coroutine function. Await its reads."""

    get = _awaited_read(get)
    get_many = _awaited_read(get_many)
    head = _awaited_read(head)
    scan = _awaited_read(scan)

    def __init__(self, connection: Connection, handle: Any, replays: Replays, is_retry: bool) -> None:
        super().__init__(connection, handle, replays)
        self._unfinished: list[str] = []
        self._is_retry = is_retry
        self._may_hold_keys = False  # a run that follows a conflict may reserve what it reads

    @property
    def snapshot(self) -> AsyncSnapshot:
        return AsyncSnapshot(self)

    def _run_nested(self, name: str, call: Callable[[AsyncTransaction], Awaitable[T]]) -> Coroutine[Any, Any, T]:
        async def nested() -> T:
            with self._nesting.call(name):
                return await call(self)
        return self._must_await(name, nested)

    def _slot(self) -> asyncio.Semaphore:
        return self._connection._holder_slot() if self._may_hold_keys else super()._slot()

    def _commit_slot(self) -> contextlib.AbstractAsyncContextManager[None]:
        """A commit that releases keys must not queue behind the requests that wait for them."""
        if self._may_hold_keys:
            return contextlib.nullcontext()
        return self._slot()

    def _must_await(self, name: str, start: Callable[[], Awaitable[T]]) -> Coroutine[Any, Any, T]:
        """A forgotten await would otherwise commit only a part of the transaction."""
        async def call() -> T:
            try:
                return await start()
            finally:
                self._may_hold_keys = self._is_retry
                self._unfinished.remove(name)
        self._unfinished.append(name)
        return call()


def _confirm(handle: Any, raised: Exception) -> Call[bool]:
    """A function may have raised only because its reads were from different states. It then runs again."""
    def is_final(future: c.Future) -> bool:
        try:
            return c.as_final(future)
        except Error as error:
            # The library repeats the error of a failed read, whose traceback is the more useful one.
            if type(error) is type(raised) and error.args == raised.args:
                return True
            raise
    return Call(c.txn_confirm(handle), is_final)


def _check_has_run(returned: object) -> None:
    if inspect.iscoroutine(returned):
        returned.close()
        raise TypeError("the transaction function returned a coroutine; await it, and use an AsyncClient")
    if inspect.isgenerator(returned) or inspect.isasyncgen(returned):
        raise TypeError("a transaction function cannot return a generator, which would run after the commit")


def transact(connection: Connection, body: Callable[[Transaction], T], timeout: Seconds | None) -> T:
    handle = c.txn_begin(connection._handle(), timeout)
    replays, handling = Replays(), sys.exc_info()[1]
    try:
        while True:
            run = Transaction(connection, handle, replays)
            try:
                value = body(run)
                _check_has_run(value)
                run._nesting.check_undone()
            except Exception as raised:
                if raised_by_signal_handler(raised, handling) or _confirm(handle, raised).wait():
                    raise
                continue
            finally:
                run._nesting.close()
            if Call(c.txn_commit(handle), run._has_committed).wait():
                return value
    finally:
        del handle  # a traceback would keep it, and the keys that it has reserved


async def transact_async(connection: Connection, body: Callable[[AsyncTransaction], Awaitable[T]],
                         timeout: Seconds | None) -> T:
    handle = c.txn_begin(connection._handle(), timeout)
    replays, handling, is_retry = Replays(), sys.exc_info()[1], False
    try:
        while True:
            run = AsyncTransaction(connection, handle, replays, is_retry)
            is_retry = True
            try:
                running = body(run)
                if not inspect.isawaitable(running):
                    raise TypeError("a transaction function of an AsyncClient must be defined with async def")
                value: T = await running
                _check_has_run(value)
                run._nesting.check_undone()
                if run._unfinished:
                    raise TypeError(f"the transaction did not await {run._unfinished[0]}(); nothing was written")
            except Exception as raised:
                if raised_by_signal_handler(raised, handling):
                    raise
                async with run._commit_slot():
                    if await _confirm(handle, raised).wait_async():
                        raise
                continue
            finally:
                run._nesting.close()
            async with run._commit_slot():
                if await Call(c.txn_commit(handle), run._has_committed).wait_async():
                    return value
    finally:
        del handle
