"""Transactions that run a function again after a conflict. The library decides when, and how often."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from typing import Any, Concatenate, ParamSpec, TypeVar

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._errors import Error, InvalidArgument
from ._methods import awaitable, blocking, documented_as
from ._nesting import Nesting
from ._op import Op
from ._types import AnyKey, Box, Data, Range, Record, Seconds

P = ParamSpec("P")
T = TypeVar("T")


class BaseTransaction:
    """One run of a transaction's function. Writes and checks send nothing, but raise TooLarge at a limit."""

    def __init__(self, connection: Connection, handle: Any) -> None:
        self._connection, self._nesting = connection, Nesting(handle)

    def put(self, table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None, keep_ttl: bool = False) -> None:
        self._add(Op.put(table, key, value, ttl=ttl, keep_ttl=keep_ttl))

    def delete(self, table: str, key: AnyKey) -> None:
        self._add(Op.delete(table, key))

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
        self._add(condition)

    def _add(self, op: Op) -> None:
        with self._nesting.use(writes=True) as handle:
            refusal = c.txn_add(handle, op) and Call(c.txn_error(handle), c.as_none)
        del handle  # a traceback would keep it
        if refusal:
            refusal.result()

    def _read(self, gets: list[Op]) -> c.Future:
        with self._nesting.use() as handle:
            return c.txn_read(handle, gets)

    def _slot(self) -> asyncio.Semaphore:
        return self._connection._slot()


def get(self: BaseTransaction, table: str, key: AnyKey) -> Call[Record | None]:
    """Returns the record, or None. Reads are repeatable, and show the transaction's own writes."""
    return Call(self._read([Op.get(table, key)]), c.as_record)


def get_many(self: BaseTransaction, table: str, keys: Iterable[AnyKey]) -> Call[list[Record | None]]:
    """Reads several keys in one request."""
    return Call(self._read([Op.get(table, key) for key in c.to_list(keys, "keys")]), c.as_records)


def head(self: BaseTransaction, table: str, key: AnyKey, size: int = 0) -> Call[Record | None]:
    """Reads only the first `size` bytes. The record's length is that of the whole value."""
    return Call(self._read([Op.head(table, key, size)]), c.as_record)


def scan(self: BaseTransaction, table: str, *, prefix: Data = b"", begin: Data = b"", end: Data = b"",
         box: Box | None = None, limit: int | None = None, reverse: bool = False,
         keys_only: bool = False) -> Call[list[Record]]:
    """Returns a list of the selected records. Any later write in their range is a conflict."""
    selected = Range(table, prefix, begin, end, box, limit, reverse, keys_only)
    with self._nesting.use() as handle:
        return Call(c.txn_scan(handle, selected), lambda future: c.as_page(future).records)


class Transaction(BaseTransaction):
    """What Client.transact() and @transactional pass to their function."""

    get = blocking(get)
    get_many = blocking(get_many)
    head = blocking(head)
    scan = blocking(scan)


def _awaited_read(start: Callable[Concatenate[BaseTransaction, P], Call[T]]
                  ) -> Callable[Concatenate[AsyncTransaction, P], Coroutine[Any, Any, T]]:
    read = awaitable(start)

    def method(self: AsyncTransaction, /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, T]:
        return self._must_await(read, args, kwargs)
    return documented_as(start, method)


class AsyncTransaction(BaseTransaction):
    """What AsyncClient.transact() and @transactional pass to their coroutine function. Await its reads."""

    get = _awaited_read(get)
    get_many = _awaited_read(get_many)
    head = _awaited_read(head)
    scan = _awaited_read(scan)

    def __init__(self, connection: Connection, handle: Any, is_retry: bool) -> None:
        super().__init__(connection, handle)
        self._unfinished: list[str] = []
        self._is_retry = is_retry
        self._may_hold_keys = False  # a run that follows a conflict may reserve what it reads

    def _slot(self) -> asyncio.Semaphore:
        return self._connection._holder_slot() if self._may_hold_keys else super()._slot()

    def _commit_slot(self) -> contextlib.AbstractAsyncContextManager[None]:
        """A commit that releases keys must not queue behind the requests that wait for them."""
        if self._may_hold_keys:
            return contextlib.nullcontext()
        return self._slot()

    def _must_await(self, function: Callable[..., Awaitable[T]], args: Any, kwargs: Any) -> Coroutine[Any, Any, T]:
        """A forgotten await would otherwise commit only a part of the transaction."""
        async def call() -> T:
            try:
                return await function(self, *args, **kwargs)
            finally:
                self._may_hold_keys = self._is_retry
                self._unfinished.remove(function.__name__)
        self._unfinished.append(function.__name__)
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
    try:
        while True:
            run = Transaction(connection, handle)
            try:
                value = body(run)
                _check_has_run(value)
                run._nesting.check_undone()
            except Exception as raised:
                if _confirm(handle, raised).wait():
                    raise
                continue
            finally:
                run._nesting.close()
            if Call(c.txn_commit(handle), c.as_final).wait():
                return value
    finally:
        del handle  # a traceback would keep it, and the keys that it has reserved


async def transact_async(connection: Connection, body: Callable[[AsyncTransaction], Awaitable[T]],
                         timeout: Seconds | None) -> T:
    handle = c.txn_begin(connection._handle(), timeout)
    is_retry = False
    try:
        while True:
            run = AsyncTransaction(connection, handle, is_retry)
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
                async with run._commit_slot():
                    if await _confirm(handle, raised).wait_async():
                        raise
                continue
            finally:
                run._nesting.close()
            async with run._commit_slot():
                if await Call(c.txn_commit(handle), c.as_final).wait_async():
                    return value
    finally:
        del handle
