"""Waits for a cantle_future, on a thread, in a greenlet or in asyncio."""

from __future__ import annotations

import asyncio
import itertools
import math
import weakref
from collections.abc import Callable
from typing import Generic, TypeVar

from . import _native as c
from ._greenlets import GreenletCompletions, current_hub

T = TypeVar("T")


class Call(Generic[T]):
    """A request that has been started. An exception in wait(), such as Ctrl-C, cancels it; one in ready() does not."""

    __slots__ = ("_future", "_decode")

    def __init__(self, future: c.Future, decode: Callable[[c.Future], T]) -> None:
        self._future = future
        self._decode = decode

    def wait(self) -> T:
        try:
            self.ready(math.inf)
        except BaseException:
            self.cancel()
            raise
        return self._decode(self._future)

    async def wait_async(self) -> T:
        try:
            await self.ready_async(math.inf)
        except BaseException:
            self.cancel()
            raise
        return self.result()

    def cancel(self) -> None:
        c.future_cancel(self._future)

    def ready(self, timeout: float) -> bool:
        hub = current_hub()
        if hub is None:
            return c.future_wait(self._future, timeout)
        if timeout > 0 and not c.future_wait(self._future, 0):
            GreenletCompletions.of(hub).wait(self._future, timeout)
        return c.future_wait(self._future, 0)

    async def ready_async(self, timeout: float) -> bool:
        if not c.future_wait(self._future, 0):
            await Completions.of_running_loop().wait(self._future, timeout)
        return c.future_wait(self._future, 0)

    def result(self) -> T:
        """Only for a call that is ready."""
        return self._decode(self._future)


class Completions:
    """Wakes the tasks of one event loop when their futures are ready. It lives until that loop is closed."""

    _by_loop: weakref.WeakValueDictionary[int, Completions] = weakref.WeakValueDictionary()

    @classmethod
    def of_running_loop(cls) -> Completions:
        loop = asyncio.get_running_loop()
        return cls._by_loop.get(id(loop)) or cls._by_loop.setdefault(id(loop), cls(loop))

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._tags = itertools.count()
        self._waiting: dict[int, asyncio.Future[None]] = {}
        self._slots: weakref.WeakKeyDictionary[object, dict[str, asyncio.Semaphore]] = weakref.WeakKeyDictionary()
        self._open_queue()

    def _open_queue(self) -> None:
        self._queue = c.queue_new()
        self._loop.add_reader(c.queue_fd(self._queue), self._wake_ready)

    def slots(self, client: object, kind: str, count: int) -> asyncio.Semaphore:
        """Limits the requests of one kind that this loop's tasks have pending on a client."""
        kinds = self._slots.setdefault(client, {})
        return kinds.get(kind) or kinds.setdefault(kind, asyncio.Semaphore(count))

    async def wait(self, future: c.Future, timeout: float) -> None:
        tag = next(self._tags)
        while not c.queue_add(self._queue, future, tag):  # a forked child runs its parent's loop
            self._open_queue()
        waiter = self._waiting[tag] = self._loop.create_future()
        timer = None if timeout == math.inf else self._loop.call_later(timeout, self._wake, tag)
        try:
            await waiter
        finally:
            del self._waiting[tag]
            if timer:
                timer.cancel()

    def _wake_ready(self) -> None:
        for tag in c.queue_take(self._queue):
            self._wake(tag)

    def _wake(self, tag: int) -> None:
        waiter = self._waiting.get(tag)
        if waiter and not waiter.done():
            waiter.set_result(None)
