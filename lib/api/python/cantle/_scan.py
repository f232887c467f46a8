"""Scans as iterators that hold one page at a time."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Generator
from typing import Concatenate, ParamSpec

from . import _arguments as arguments
from . import _native as c
from . import _results as results
from ._call import Call
from ._connection import Connection
from ._methods import documented_as
from ._types import Box, Data, Level, Page, Range, Record, Seconds

P = ParamSpec("P")


class Pager:
    def __init__(self, connection: Connection, selected: c.Range, options: c.Options) -> None:
        self._connection, self._range, self._options = connection, selected, options
        self._limited = selected.limit != 0
        self._complete = False

    def __iter__(self) -> Generator[Record, None, None]:
        try:
            while not self._complete:
                yield from self._advance(self._request().wait())
        finally:
            self._release()

    async def __aiter__(self) -> AsyncGenerator[Record, None]:
        try:
            while not self._complete:
                async with self._connection._slot():
                    page = await self._request().wait_async()
                for record in self._advance(page):
                    yield record
        finally:
            self._release()

    def _request(self) -> Call[Page]:
        return Call(c.scan(self._connection._handle(), self._range, self._options), results.page)

    def _advance(self, page: Page) -> list[Record]:
        self._range.cursor = arguments.data(page.cursor, "cursor")
        if self._limited:
            self._range.limit -= len(page.records)
        self._complete = not page.cursor or (self._limited and self._range.limit == 0)
        return page.records

    def _release(self) -> None:
        if self._range.consistent and self._range.cursor.size and not self._connection._closed:
            c.end_scan(self._connection._handle(), self._range.table, self._range.cursor)


def scan(self: Connection, table: str, *, prefix: Data = b"", begin: Data = b"", end: Data = b"",
         box: Box | None = None, limit: int | None = None, reverse: bool = False, keys_only: bool = False,
         consistent: bool = False, level: Level | None = None, timeout: Seconds | None = None) -> Pager:
    """Iterates over the records with a prefix, from begin to before end, or in a box; by default over all.

    A range table returns them in key order. With consistent, all records are from one instant.
    The timeout applies to each page.
    """
    selected = arguments.key_range(Range(table, prefix, begin, end, box, limit, reverse, keys_only))
    selected.consistent = consistent
    return Pager(self, selected, arguments.options(timeout, level))


def iterating(start: Callable[Concatenate[Connection, P], Pager]
              ) -> Callable[Concatenate[Connection, P], Generator[Record, None, None]]:
    def method(self: Connection, /, *args: P.args, **kwargs: P.kwargs) -> Generator[Record, None, None]:
        return start(self, *args, **kwargs).__iter__()
    return documented_as(start, method, "Generator[Record, None, None]")


def iterating_async(start: Callable[Concatenate[Connection, P], Pager]
                    ) -> Callable[Concatenate[Connection, P], AsyncGenerator[Record, None]]:
    def method(self: Connection, /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[Record, None]:
        return start(self, *args, **kwargs).__aiter__()
    return documented_as(start, method, "AsyncGenerator[Record, None]")
