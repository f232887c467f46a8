"""Watches as iterators."""

from __future__ import annotations

import contextlib
import sys
import threading
import time
from collections import deque
from collections.abc import Generator, Iterator
from typing import Any

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._errors import Error, InvalidArgument
from ._types import Data, Event, KeyData, Seconds

IDLE_CURSOR_MS = 3000  # how often the cursor advances while there are no events; the servers report no more often

Changes = tuple[list[Event], bytes, bool]


class _Reader:
    cursor: bytes
    """Resumes exactly after the events of the last poll(). During iteration, it can be some events behind."""
    synced: bool
    """The watch has started, and any initial records have been returned."""

    def __init__(self, connection: Connection, table: str, prefix: KeyData, cursor: Data | None, initial: bool,
                 timeout: Seconds | None) -> None:
        self.cursor, self.synced = c.to_bytes(cursor, "cursor"), False
        if cursor is not None and not self.cursor:
            raise InvalidArgument("the watch's cursor is empty; to start a new watch, pass cursor=None")
        self._starts_now = cursor is None and not initial
        self._connection = connection
        self._handle: c.Watch | None = c.watch_open(connection._handle(), table, prefix, cursor, initial, timeout)
        self._pending: Call[Changes] | None = None  # kept after an interrupted wait, so that no event is lost
        self._events: deque[Event] = deque()
        self._after_events = self.cursor, False
        self._in_use = threading.Lock()

    def close(self) -> None:
        """Ends the iteration, as closing the client does. Another thread or task may call it."""
        self._handle = None

    @contextlib.contextmanager
    def _exclusive(self) -> Iterator[None]:
        if not self._in_use.acquire(blocking=False):
            raise InvalidArgument("another thread or task is reading this watch; give each its own")
        try:
            yield
        finally:
            self._in_use.release()

    def _requests(self, timeout: Seconds | None) -> Iterator[tuple[Call[Changes], float]]:
        """Yields a call and the time to wait for it, until there is something to report."""
        deadline = time.monotonic() + c.to_seconds(timeout, "timeout")
        was_synced = self.synced
        while self._handle and not self._events and self.synced == was_synced:
            call = self._pending = self._pending or Call(c.watch_next(self._handle, IDLE_CURSOR_MS), c.as_changes)
            yield call, max(0, deadline - time.monotonic())
            if not call.ready(0):
                return
            self._accept(call)

    def _accept(self, call: Call[Changes]) -> None:
        try:
            events, cursor, synced = call.result()
        except Error:
            self._pending = None
            if self._connection._closed:
                self.close()
            if self._handle:
                raise
            return
        self._events = deque(events)
        self._after_events = cursor, synced
        self._pending = None
        self._note_progress()

    def _is_starting(self) -> bool:
        return self._starts_now and not self.synced and not self._events and bool(self._handle)

    def _note_progress(self) -> None:
        if not self._events:
            self.cursor, self.synced = self._after_events

    def _has_several(self) -> bool:
        """The next event can be taken at once, and without moving the cursor."""
        return len(self._events) > 1 and self._handle is not None and not self._in_use.locked()

    def _take(self, most: int) -> list[Event]:
        events = [self._events.popleft() for _ in range(min(most, len(self._events)))] if self._handle else []
        self._note_progress()
        return events


class Watch(_Reader):
    """The changes of a table, as an endless iterator of Event. Client.watch() returns it."""

    def poll(self, timeout: Seconds | None = None) -> list[Event]:
        """Waits for the next events. There may be none after the timeout, when synced turns true, or after close()."""
        return self._read(timeout, sys.maxsize)

    def _read(self, timeout: Seconds | None, most: int) -> list[Event]:
        with self._exclusive():
            for call, wait in self._requests(timeout):
                call.ready(wait)
            return self._take(most)

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Event:
        if self._has_several():
            return self._events.popleft()
        while self._handle:
            if events := self._read(None, 1):
                return events[0]
        raise StopIteration

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncWatch(_Reader):
    """The same for `async for`. AsyncClient.watch() returns it."""

    async def poll(self, timeout: Seconds | None = None) -> list[Event]:
        """As Watch.poll()."""
        return await self._read(timeout, sys.maxsize)

    async def _read(self, timeout: Seconds | None, most: int) -> list[Event]:
        with self._exclusive():
            for call, wait in self._requests(timeout):
                await call.ready_async(wait)
            return self._take(most)

    def __aiter__(self) -> AsyncWatch:
        return self

    async def __anext__(self) -> Event:
        if self._has_several():
            return self._events.popleft()
        while self._handle:
            if events := await self._read(None, 1):
                return events[0]
        raise StopAsyncIteration

    async def __aenter__(self) -> AsyncWatch:
        while self._is_starting():
            await self._read(None, 0)
        return self

    def __await__(self) -> Generator[Any, None, AsyncWatch]:
        return self.__aenter__().__await__()

    async def __aexit__(self, *exception: object) -> None:
        self.close()
