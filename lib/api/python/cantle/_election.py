"""Leader election. The leader is the holder of a lock."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import dataclass
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._consume import Stop
from ._errors import LockLost, NotFound, OutcomeUnknown, Overloaded, Unavailable
from ._lock import AsyncLock, Lock
from ._op import Op
from ._transaction import AsyncTransaction, Transaction, transact, transact_async
from ._types import AnyKey, Seconds

P = ParamSpec("P")
T = TypeVar("T")
L = TypeVar("L", Lock, AsyncLock)

STOP_POLL_SECONDS = 0.05
RETRY_PAUSE_SECONDS = 0.2
OBSERVE_WAIT_SECONDS = 60
_END_OF_TERM = (LockLost, Unavailable, Overloaded, OutcomeUnknown)


@dataclass(frozen=True, slots=True)
class Leader:
    value: str
    token: str
    """The fencing token of its term."""


def _stopped(stop: Stop | None) -> bool:
    return stop is not None and stop.is_set()


def _waits(stop: Stop | None, timeout: Seconds | None = None) -> Iterator[float]:
    """Divides a timeout into waits that are short enough to notice `stop`."""
    deadline = time.monotonic() + c.to_seconds(timeout, "timeout")
    while not _stopped(stop):
        left = max(0, deadline - time.monotonic())
        yield left if stop is None else min(left, STOP_POLL_SECONDS)
        if left == 0:
            return


def _as_leader(future: c.Future) -> Leader | None:
    try:
        record = c.as_records(future)[0]
    except NotFound:
        return None
    return Leader(record.value.decode(errors="replace"), record.version) if record else None


class _Term(Generic[L]):
    def __init__(self, lock: L, stop: Stop | None) -> None:
        self._lock: L = lock
        self._stop = stop
        self._check = lock.check()
        self._check_failed = False
        self.token: str = lock.token
        """The fencing token, which is greater for every later term."""

    @property
    def held(self) -> bool:
        """False once the term may have ended, or `stop` is set."""
        return self._lock.held and not self._check_failed and not _stopped(self._stop)

    def check(self) -> Op:
        """Returns a check for Transaction.check() or execute(). It raises LockLost once the term has ended."""
        return self._check

    @contextlib.contextmanager
    def _noting_loss(self) -> Iterator[None]:
        try:
            yield
        except LockLost as error:
            self._check_failed |= error.check is self._check
            raise


class Term(_Term[Lock]):
    """One period of leadership. Election.run() passes it to its function."""

    def transact(self, function: Callable[Concatenate[Transaction, P], T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs function(txn, ...) as a transaction that commits only during this term, or raises LockLost."""
        def body(txn: Transaction) -> T:
            txn.check(self._check)
            return function(txn, *args, **kwargs)

        with self._noting_loss():
            return transact(self._lock._connection, body, None)

    def wait_lost(self, timeout: Seconds | None = None) -> bool:
        """Sleeps until `held` is false or the timeout has passed, and returns `not held`."""
        for wait in _waits(self._stop, timeout):
            if not self.held or self._lock.wait_lost(wait):
                break
        return not self.held


class AsyncTerm(_Term[AsyncLock]):
    """The same for AsyncElection.run()."""

    async def transact(self, function: Callable[Concatenate[AsyncTransaction, P], Awaitable[T]], /, *args: P.args,
                       **kwargs: P.kwargs) -> T:
        """As Term.transact(), for a coroutine function."""
        async def body(txn: AsyncTransaction) -> T:
            txn.check(self._check)
            return await function(txn, *args, **kwargs)

        with self._noting_loss():
            return await transact_async(self._lock._connection, body, None)

    async def wait_lost(self, timeout: Seconds | None = None) -> bool:
        """As Term.wait_lost()."""
        for wait in _waits(self._stop, timeout):
            if not self.held or await self._lock.wait_lost(wait):
                break
        return not self.held


class _Withdrawn(Exception):
    """`stop` was set during a campaign."""


class _Election:
    def __init__(self, connection: Connection, table: str, key: AnyKey, value: str | None, ttl: Seconds) -> None:
        self._connection, self._table, self._key, self._value, self._ttl = connection, table, key, value, ttl
        self._candidate(Lock)  # only checks the arguments

    def _candidate(self, kind: type[L]) -> L:
        return kind(self._connection, self._table, self._key, self._ttl, None, self._value, None, election=True)

    def _next_leader(self, known: Leader | None, wait: float) -> Call[Leader | None]:
        token = known.token if known else None
        return Call(c.leader(self._connection._handle(), self._table, self._key, token, wait), _as_leader)


class Election(_Election):
    """The candidates and observers of one key. Client.election() returns it."""

    def run(self, lead: Callable[[Term], Any], *, stop: Stop | None = None) -> None:
        """Waits to be elected, calls lead(term), and resigns.

        It campaigns again if the term was lost, or if lead raises LockLost, Unavailable, Overloaded or OutcomeUnknown.
        It ends when `stop` is set, when lead returns during its term, or with any other exception.
        """
        if inspect.iscoroutinefunction(lead):
            raise TypeError("lead is a coroutine function; use the election of an AsyncClient")
        while not _stopped(stop):
            lock = self._candidate(Lock)
            try:
                with lock._acquiring() as call:
                    if not _is_ready_before(stop, call):
                        raise _Withdrawn
                    lock.token = call.result()
                try:
                    term = Term(lock, stop)
                    lead(term)
                    if term.held or lock._inherited():
                        return
                finally:
                    with contextlib.suppress(LockLost):
                        lock.__exit__(None)
            except _Withdrawn:
                return
            except _END_OF_TERM:
                time.sleep(RETRY_PAUSE_SECONDS)

    def leader(self) -> Leader | None:
        """Returns None if there is no leader at the moment."""
        return self._next_leader(None, 0).wait()

    def observe(self, *, stop: Stop | None = None) -> Iterator[Leader]:
        """Yields the current leader and each new one. It waits through outages, and can miss a short term."""
        known = None
        while _is_ready_before(stop, call := self._next_leader(known, OBSERVE_WAIT_SECONDS)):
            if leader := call.result():
                yield (known := leader)


def _is_ready_before(stop: Stop | None, call: Call[Any]) -> bool:
    try:
        return any(map(call.ready, _waits(stop)))
    finally:
        call.cancel()


async def _ready_before(stop: Stop | None, call: Call[Any]) -> bool:
    try:
        for wait in _waits(stop):
            if await call.ready_async(wait):
                return True
        return False
    finally:
        call.cancel()


class AsyncElection(_Election):
    """The same for asyncio. AsyncClient.election() returns it."""

    async def run(self, lead: Callable[[AsyncTerm], Awaitable[Any]], *, stop: Stop | None = None) -> None:
        """As Election.run(), for a coroutine function. Cancelling it withdraws or resigns."""
        while not _stopped(stop):
            lock = self._candidate(AsyncLock)
            try:
                with lock._acquiring() as call:
                    if not await _ready_before(stop, call):
                        raise _Withdrawn
                    lock.token = call.result()
                try:
                    term = AsyncTerm(lock, stop)
                    await lead(term)
                    if term.held or lock._inherited():
                        return
                finally:
                    with contextlib.suppress(LockLost):
                        await lock.__aexit__(None)
            except _Withdrawn:
                return
            except _END_OF_TERM:
                await asyncio.sleep(RETRY_PAUSE_SECONDS)

    async def leader(self) -> Leader | None:
        """As Election.leader()."""
        return await self._next_leader(None, 0).wait_async()

    async def observe(self, *, stop: Stop | None = None) -> AsyncIterator[Leader]:
        """As Election.observe(), for `async for`."""
        known = None
        while await _ready_before(stop, call := self._next_leader(known, OBSERVE_WAIT_SECONDS)):
            if leader := call.result():
                yield (known := leader)
