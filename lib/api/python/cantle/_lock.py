"""Locks as context managers."""

from __future__ import annotations

import contextlib
import dataclasses
import threading
from collections.abc import Iterator
from typing import Any

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._errors import ConditionFailed, Error, InvalidArgument, LockBusy, LockLost
from ._op import Op
from ._types import AnyKey, Seconds


class _LockCheck(Op):
    __slots__ = ()
    _failure = LockLost


class _KeptLocks:
    """Keeps acquired locks and their clients alive, because freeing a handle would release its lock."""

    def __init__(self) -> None:
        self._locks: set[_Holder] = set()
        self._sweep_above = 16

    def add(self, lock: _Holder) -> None:
        self._locks.add(lock)
        if len(self._locks) > self._sweep_above:  # nobody releases an unreferenced lock that was lost
            for kept in self._locks.copy():
                if not kept.held:
                    self._locks.discard(kept)
                    if kept.held:  # another thread has just acquired it again
                        self._locks.add(kept)
            self._sweep_above = 16 + 2 * len(self._locks)

    def discard(self, lock: _Holder) -> None:
        self._locks.discard(lock)


_kept = _KeptLocks()


class _Holder:
    token: str
    """The fencing token, which is greater for every later holder. Empty until the lock is acquired."""

    def __init__(self, connection: Connection, table: str, key: AnyKey, ttl: Seconds, wait: Seconds | None,
                 owner: str | None, request_timeout: Seconds | None, *, election: bool = False) -> None:
        self._connection, self._arguments = connection, (table, key, ttl, owner, request_timeout, election)
        c.lock_new(None, *self._arguments)  # only checks the arguments
        self._wait = c.to_seconds(wait, "wait")
        self._handle: Any = None
        self._client: c.Client | None = None  # that has acquired the lock
        self._in_use = threading.Lock()
        self.token = ""

    @property
    def held(self) -> bool:
        """False once the lock is released or may be lost. Stop the protected work then."""
        return bool(c.lock_held(self._handle))

    def check(self) -> Op:
        """Returns a check for Transaction.check() or execute(). They raise LockLost once the lock is gone."""
        check, guard = c.lock_check(self._acquired()), object.__new__(_LockCheck)
        for field in dataclasses.fields(Op):
            object.__setattr__(guard, field.name, getattr(check, field.name))
        return guard

    def _acquired(self) -> Any:
        handle = self._handle
        if not c.lock_check(handle):
            raise InvalidArgument("the lock has not been acquired, or is already released")
        return handle

    @contextlib.contextmanager
    def _acquiring(self) -> Iterator[Call[str]]:
        if not self._in_use.acquire(blocking=False):
            raise InvalidArgument("this lock object is in use; call lock() once for each thread or task")
        try:
            self._client = self._connection._handle()
            self._handle = c.lock_new(self._client, *self._arguments)
            yield Call(c.lock_acquire(self._handle, self._wait), c.as_version)
            _kept.add(self)
        except BaseException as error:
            self._forget()
            if isinstance(error, ConditionFailed):
                raise LockBusy(*error.args) from None
            raise

    @contextlib.contextmanager
    def _releasing(self) -> Iterator[Call[None]]:
        was_held = self.held
        call = Call(c.lock_release(self._acquired()), c.as_none)
        try:
            yield call
        except Error as error:
            if self._inherited():
                raise
            # After any other failure the work was protected, and the lock expires by itself.
            if isinstance(error, ConditionFailed) or not was_held:
                raise LockLost(*error.args) from None
        finally:
            self._forget()

    def _inherited(self) -> bool:
        """The lock belongs to the parent process, which still holds it."""
        return self._client is not None and c.inherited(self._client)

    def _forget(self) -> None:
        _kept.discard(self)
        self._handle = self._client = None
        self._in_use.release()

    def _ending(self, timeout: Seconds | None) -> tuple[Call[bool], float]:
        wait = c.to_seconds(timeout, "timeout")
        return Call(c.lock_ended(self._acquired()), lambda future: bool(c.as_code(future))), wait


class Lock(_Holder):
    """A lock that the client renews in the background. Client.lock() returns it."""

    def acquire(self) -> bool:
        """Returns True, or raises LockBusy after the wait. The lock is then held even if this object is dropped."""
        with self._acquiring() as call:
            self.token = call.wait()
        return True

    def release(self) -> None:
        """Raises LockLost if the lock had ended before."""
        with self._releasing() as call:
            call.wait()

    def wait_lost(self, timeout: Seconds | None = None) -> bool:
        """Returns True as soon as the lock is lost, and False after the timeout or a release."""
        call, wait = self._ending(timeout)
        return call.ready(wait) and call.result()

    def __enter__(self) -> Lock:
        self.acquire()
        return self

    def __exit__(self, raised: type[BaseException] | None, *details: object) -> None:
        if self._inherited():
            self._forget()
        elif self._handle:
            with contextlib.suppress(*[LockLost] if raised else []):
                self.release()


class AsyncLock(_Holder):
    """The same for `async with`. AsyncClient.lock() returns it."""

    async def acquire(self) -> bool:
        """Returns True, or raises LockBusy after the wait. The lock is then held even if this object is dropped."""
        with self._acquiring() as call:
            self.token = await call.wait_async()
        return True

    async def release(self) -> None:
        """Raises LockLost if the lock had ended before."""
        with self._releasing() as call:
            await call.wait_async()

    async def wait_lost(self, timeout: Seconds | None = None) -> bool:
        """Returns True as soon as the lock is lost, and False after the timeout or a release."""
        call, wait = self._ending(timeout)
        return await call.ready_async(wait) and call.result()

    async def __aenter__(self) -> AsyncLock:
        await self.acquire()
        return self

    async def __aexit__(self, raised: type[BaseException] | None, *details: object) -> None:
        if self._inherited():
            self._forget()
        elif self._handle:
            with contextlib.suppress(*[LockLost] if raised else []):
                await self.release()
