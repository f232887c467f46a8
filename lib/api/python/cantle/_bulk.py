"""Bulk writes and range deletes."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterable, Callable, Coroutine, Iterable, Iterator, Mapping, Sized
from types import EllipsisType
from typing import Any, Concatenate, ParamSpec, TypeAlias

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._errors import Error, InvalidArgument, wrong_type
from ._methods import documented_as
from ._signals import raised_by_signal_handler
from ._types import AnyKey, Box, Data, KeyData, Level, Range, Seconds

P = ParamSpec("P")
Pairs: TypeAlias = Mapping[Any, Data] | Iterable[tuple[AnyKey, Data]] | AsyncIterable[tuple[AnyKey, Data]]


class BulkWrite:
    """Passes items to a cantle_writer in chunks. The library does the batching and limits the memory."""

    def __init__(self, connection: Connection, table: str, items: Any, add: Callable[[c.Chunk, Any], bool],
                 ttl: Seconds | None, level: Level | None, timeout: Seconds | None) -> None:
        if isinstance(items, (str, bytes, bytearray, memoryview)):
            raise wrong_type("the records or keys", "a list or another iterable", items)
        self._connection, self._items, self._add, self._chunk = connection, items, add, c.chunk_new()
        self._writer: c.Writer | None = c.writer_open(connection._handle(), table, ttl, level, timeout)

    def run(self) -> int:
        add, chunk, handling = self._add, self._chunk, sys.exc_info()[1]
        with self._reporting_written():
            try:
                for item in self._items:
                    if add(chunk, item):
                        self._send().wait()
            except Exception as raised:
                if raised_by_signal_handler(raised, handling):
                    raise
                # The earlier items are stored first, so that none of them can overtake the caller's next write.
                with contextlib.suppress(Error):
                    self._finish()
                raise
            return self._finish()

    async def run_async(self) -> int:
        add, chunk, handling = self._add, self._chunk, sys.exc_info()[1]
        with self._reporting_written():
            try:
                if isinstance(self._items, AsyncIterable):
                    async for item in self._items:
                        if add(chunk, item):
                            await self._wait_async(self._send)
                else:
                    for item in self._items:
                        if add(chunk, item):
                            await self._wait_async(self._send)
            except Exception as raised:
                if raised_by_signal_handler(raised, handling):
                    raise
                with contextlib.suppress(Error):
                    await self._finish_async()
                raise
            return await self._finish_async()

    def _finish(self) -> int:
        self._send().wait()
        self._flush().wait()
        return c.writer_written(self._writer)

    async def _finish_async(self) -> int:
        await self._wait_async(self._send)
        await self._wait_async(self._flush)
        return c.writer_written(self._writer)

    async def _wait_async(self, start: Callable[[], Call[None]]) -> None:
        async with self._connection._slot():
            await start().wait_async()
        await asyncio.sleep(0)  # other tasks run even if the writer always has room

    def _send(self) -> Call[None]:
        return Call(c.writer_take(self._writer, self._chunk), c.as_none)

    def _flush(self) -> Call[None]:
        return Call(c.writer_flush(self._writer), c.as_none)

    @contextlib.contextmanager
    def _reporting_written(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            vars(error)["written"] = c.writer_written(self._writer)
            raise
        finally:
            self._writer = None  # stops sending, although a traceback may keep this object


def put_many(self: Connection, table: str, records: Pairs, *, ttl: Seconds | None = None, level: Level | None = None,
             timeout: Seconds | None = None) -> BulkWrite:
    """Writes a mapping or any iterable of (key, value) pairs in parallel batches, and returns their number.

    It is not atomic, and a key's last value wins. Memory use is bounded. The timeout applies to each batch.
    An exception has the attribute `written`, the number of leading items that are stored; later ones may be too.
    AsyncClient also takes an asynchronous iterable.
    """
    pairs = records.items() if isinstance(records, Mapping) else records
    return BulkWrite(self, table, pairs, c.chunk_put, ttl, level, timeout)


def delete_many(self: Connection, table: str, keys: Iterable[AnyKey] | AsyncIterable[AnyKey], *,
                level: Level | None = None, timeout: Seconds | None = None) -> BulkWrite:
    """Deletes keys as put_many() writes them. Returns the number of keys given, whether or not they existed."""
    return BulkWrite(self, table, keys, c.chunk_delete, None, level, timeout)


def writing(start: Callable[Concatenate[Connection, P], BulkWrite]) -> Callable[Concatenate[Connection, P], int]:
    def method(self: Connection, /, *args: P.args, **kwargs: P.kwargs) -> int:
        return start(self, *args, **kwargs).run()
    return documented_as(start, method, "int")


def writing_async(start: Callable[Concatenate[Connection, P], BulkWrite]
                  ) -> Callable[Concatenate[Connection, P], Coroutine[Any, Any, int]]:
    async def method(self: Connection, /, *args: P.args, **kwargs: P.kwargs) -> int:
        return await start(self, *args, **kwargs).run_async()
    return documented_as(start, method, "int")


def range_to_delete(table: str, prefix: KeyData | EllipsisType, begin: KeyData | EllipsisType,
                    end: KeyData | EllipsisType, box: Box | None) -> Range:
    """An argument that is None or empty usually comes from an unset variable, and would select too much."""
    def given(name: str, value: KeyData | EllipsisType) -> KeyData:
        if isinstance(value, EllipsisType):
            return b""
        if value is None or (isinstance(value, Sized) and len(value) == 0):
            raise InvalidArgument(f"{name} must not be {value!r} in a delete; leave out a bound that is not needed")
        return value
    return Range(table, given("prefix", prefix), given("begin", begin), given("end", end), box)


def delete_range(self: Connection, table: str, *, prefix: KeyData | EllipsisType = ...,
                 begin: KeyData | EllipsisType = ..., end: KeyData | EllipsisType = ..., box: Box | None = None,
                 dry_run: bool = False, level: Level | None = None, timeout: Seconds | None = None) -> Call[int]:
    """Deletes the records that scan() would return, and returns their number. It is not atomic, and can be repeated.

    It needs a prefix, a bound or a box. With dry_run it only counts. The timeout applies to each chunk of records.
    """
    selected = range_to_delete(table, prefix, begin, end, box)
    return Call(c.delete_range(self._handle(), selected, dry_run, level, timeout), c.as_number)


def delete_prefix(self: Connection, table: str, prefix: KeyData, *, dry_run: bool = False, level: Level | None = None,
                  timeout: Seconds | None = None) -> Call[int]:
    """The same as delete_range(table, prefix=prefix)."""
    return delete_range(self, table, prefix=prefix, dry_run=dry_run, level=level, timeout=timeout)
