"""Waits for a cantle_future, on a thread or in asyncio."""

from __future__ import annotations

import asyncio
import itertools
import math
import os
import time
import weakref
from collections.abc import Callable
from ctypes import c_uint64
from typing import Any, Generic, TypeVar

from . import _native as c
from ._errors import Overloaded, error_for

T = TypeVar("T")

# Python runs signal handlers only between calls of C functions, so this is the longest delay of Ctrl-C.
WAIT_SLICE_MS = 50


class Call(Generic[T]):
    """A request that has been sent. After an interrupted wait, it can be waited for again."""

    __slots__ = ("_future", "_decode")

    def __init__(self, future: Any, decode: Callable[[c.Result], T]) -> None:
        self._future = future
        self._decode = decode

    def wait(self) -> T:
        while not (address := c.future_wait(self._future, WAIT_SLICE_MS)):
            pass
        return self._decode(c.Result.from_address(address))

    async def wait_async(self) -> T:
        await self.ready_async(math.inf)
        return self.result()

    def ready(self, timeout: float) -> bool:
        deadline = time.monotonic() + timeout
        while not c.future_wait(self._future, math.ceil(min(WAIT_SLICE_MS, timeout * 1000))):
            timeout = deadline - time.monotonic()
            if timeout <= 0:
                return False
        return True

    async def ready_async(self, timeout: float) -> bool:
        if not c.future_poll(self._future, 0):
            await Completions.of_running_loop().wait(self._future, timeout)
        return bool(c.future_poll(self._future, 0))

    def result(self) -> T:
        """Only for a call that is ready."""
        return self._decode(c.Result.from_address(c.future_poll(self._future, 0)))


class Completions:
    """Wakes the tasks of one event loop when their futures are ready. It lives until that loop is closed."""

    _by_loop: weakref.WeakValueDictionary[tuple[int, int], Completions] = weakref.WeakValueDictionary()

    @classmethod
    def of_running_loop(cls) -> Completions:
        loop = asyncio.get_running_loop()
        key = (os.getpid(), id(loop))
        return cls._by_loop.get(key) or cls._by_loop.setdefault(key, cls(loop))

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._queue = c.queue_new()
        if not self._queue:
            raise Overloaded("cannot create a completion queue; check the process's limit on open files")
        self._tags = itertools.count()
        self._taken = (c_uint64 * 256)()
        self._waiting: dict[int, asyncio.Future[None]] = {}
        self._slots: weakref.WeakKeyDictionary[object, dict[str, asyncio.Semaphore]] = weakref.WeakKeyDictionary()
        loop.add_reader(c.queue_fd(self._queue), self._wake_ready)

    def slots(self, client: object, kind: str, count: int) -> asyncio.Semaphore:
        """Limits the requests of one kind that this loop's tasks have pending on a client."""
        kinds = self._slots.setdefault(client, {})
        return kinds.get(kind) or kinds.setdefault(kind, asyncio.Semaphore(count))

    async def wait(self, future: Any, timeout: float) -> None:
        tag = next(self._tags)
        if code := c.queue_add(self._queue, future, tag):
            raise error_for(code, b"cannot wait for the request")
        waiter = self._waiting[tag] = self._loop.create_future()
        timer = None if timeout == math.inf else self._loop.call_later(timeout, self._wake, tag)
        try:
            await waiter
        finally:
            del self._waiting[tag]
            if timer:
                timer.cancel()

    def _wake_ready(self) -> None:
        for tag in self._taken[:c.queue_take(self._queue, self._taken, len(self._taken))]:
            self._wake(tag)

    def _wake(self, tag: int) -> None:
        waiter = self._waiting.get(tag)
        if waiter and not waiter.done():
            waiter.set_result(None)
