"""Scans as iterators over a cantle_scanner."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Generator
from typing import Concatenate, ParamSpec

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._methods import documented_as
from ._types import Box, KeyData, Level, Range, Record, Seconds

P = ParamSpec("P")


class Scanner:
    """Dropping the handle releases the scan's snapshots. It is an attribute, so that no traceback keeps it alive."""

    def __init__(self, connection: Connection, selected: Range, consistent: bool, level: Level | None,
                 timeout: Seconds | None) -> None:
        # The scan starts with the iteration, which may be in a forked child.
        self._arguments = c.checked_range(selected, level, timeout), consistent, level, timeout
        self._connection = connection
        self._handle: c.Scanner | None = None

    def __iter__(self) -> Generator[Record, None, None]:
        try:
            more = True
            while more:
                records, more = self._request().wait()
                yield from records
                del records  # before the next page is decoded
        finally:
            self._handle = None

    async def __aiter__(self) -> AsyncGenerator[Record, None]:
        try:
            more = True
            while more:
                async with self._connection._slot():
                    records, more = await self._request().wait_async()
                for record in records:
                    yield record
                del records
        finally:
            self._handle = None

    def _request(self) -> Call[tuple[list[Record], bool]]:
        if not self._handle:
            self._handle = c.scanner_open(self._connection._handle(), *self._arguments)
        return Call(c.scanner_next(self._handle), c.as_scanned)


def scan(self: Connection, table: str, *, prefix: KeyData = b"", begin: KeyData = b"", end: KeyData = b"",
         box: Box | None = None, limit: int | None = None, reverse: bool = False, keys_only: bool = False,
         consistent: bool = False, level: Level | None = None, timeout: Seconds | None = None) -> Scanner:
    """Iterates over the records that have the prefix and lie from begin to before end, or in a box; by default all.

    A range table returns them in key order. On a quorum table they are from one instant, however slowly you read;
    consistent refuses a table or level that cannot guarantee that. The timeout applies to each page.
    """
    return Scanner(self, Range(table, prefix, begin, end, box, limit, reverse, keys_only), consistent, level, timeout)


def iterating(start: Callable[Concatenate[Connection, P], Scanner]
              ) -> Callable[Concatenate[Connection, P], Generator[Record, None, None]]:
    def method(self: Connection, /, *args: P.args, **kwargs: P.kwargs) -> Generator[Record, None, None]:
        return start(self, *args, **kwargs).__iter__()
    return documented_as(start, method, "Generator[Record, None, None]")


def iterating_async(start: Callable[Concatenate[Connection, P], Scanner]
                    ) -> Callable[Concatenate[Connection, P], AsyncGenerator[Record, None]]:
    def method(self: Connection, /, *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[Record, None]:
        return start(self, *args, **kwargs).__aiter__()
    return documented_as(start, method, "AsyncGenerator[Record, None]")
