"""Runs the application's functions for a consumer of the library, which decides what to apply."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, Protocol

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._errors import CursorExpired, Error, OutcomeUnknown, Overloaded, TooLarge, Unavailable, wrong_type
from ._methods import awaitable
from ._transaction import AsyncTransaction, BaseTransaction, Transaction, transact, transact_async
from ._types import AnyKey, Event, Key, KeyData, Record, Seconds

STOP_INTERVAL_MS = 100
OUTAGES = (Unavailable, Overloaded, OutcomeUnknown)


class Stop(Protocol):
    def is_set(self) -> bool: ...


class _Consumer:
    def __init__(self, connection: Connection, table: str, apply: Callable[[Any, list[Event]], Any],
                 checkpoint: tuple[str, AnyKey], prefix: KeyData, initial: bool,
                 on_reset: Callable[[Any], Any] | None, stop: Stop | None, until_synced: bool,
                 batch_size: int | None) -> None:
        if not isinstance(checkpoint, tuple) or len(checkpoint) != 2:
            raise wrong_type("checkpoint", "a tuple of a table and a key", checkpoint)
        if not callable(apply):
            raise wrong_type("apply", "a function", apply)
        if on_reset is not None and not callable(on_reset):
            raise wrong_type("on_reset", "a function", on_reset)
        self._handle = c.consumer_open(connection._handle(), table, *checkpoint, prefix, initial, batch_size)
        self._table, self._apply, self._on_reset, self._stop = table, apply, on_reset, stop
        self._until_synced, self._synced = until_synced, False
        self._work: Callable[[Any], Any] | None = None
        self._event_count = 0

    def batches(self) -> Iterator[Call[bool]]:
        """Each call returns whether a transaction has to claim its batch."""
        while not (self._until_synced and self._synced) and not (self._stop is not None and self._stop.is_set()):
            self._event_count = 0
            yield Call(c.consumer_next(self._handle, STOP_INTERVAL_MS), self._accept)

    def _accept(self, future: c.Future) -> bool:
        try:
            events, _, self._synced = c.as_changes(future)
        except CursorExpired:
            if self._on_reset is None:
                raise
            self._work = self._on_reset
            return True
        self._event_count = len(events)
        # Each run gets its own list, because the function may empty it.
        self._work = (lambda txn: self._apply(txn, list(events))) if events else None
        return c.as_bool(future)

    def _claim(self, txn: BaseTransaction) -> Call[bool]:
        with txn._nesting.lock:
            return Call(c.consumer_claim(self._handle, txn._nesting.use()), c.as_bool)

    def run(self, txn: Transaction) -> Any:
        return self._work(txn) if self._claim(txn).wait() and self._work else None

    async def run_async(self, txn: AsyncTransaction) -> Any:
        claimed = await txn._must_await("claim", lambda: awaitable(self._claim)(txn))
        if not claimed or not self._work:
            return None
        running = self._work(txn)
        if not inspect.isawaitable(running):
            raise TypeError("apply and on_reset of an AsyncClient must be defined with async def")
        return await running

    def retries(self, error: Error) -> bool:
        """The library follows a failed batch with a smaller one."""
        if not isinstance(error, OUTAGES) and not (isinstance(error, TooLarge) and self._event_count > 1):
            return False
        logging.getLogger("cantle").warning("the consumer of table %s will retry: %s", self._table, error)
        return True


def checkpoint_key(key: AnyKey) -> bytes | Key:
    """Returns the reserved key that holds the checkpoint named `key`.

    Get it to inspect the checkpoint, or delete it to make the consumer start again.
    """
    name = c.checkpoint_name(key)
    dimensions = len(key.point) if isinstance(key, Key | Record) else 0
    return Key(name, (0.0,) * dimensions) if dimensions else name


def consume(self: Connection, table: str, apply: Callable[[Transaction, list[Event]], object], *,
            checkpoint: tuple[str, AnyKey], prefix: KeyData = b"", initial: bool = False,
            on_reset: Callable[[Transaction], object] | None = None, stop: Stop | None = None,
            until_synced: bool = False, batch_size: int | None = None, timeout: Seconds | None = None) -> None:
    """Calls apply(txn, events) for the table's changes, in transactions that also advance the checkpoint.

    So each change takes effect exactly once, even with several instances. Without a checkpoint, it starts now, or
    with the current records if `initial`. If the history is gone, it runs on_reset(txn) and starts again, or raises
    CursorExpired. It retries outages, and takes fewer events after a timeout or TooLarge. It returns once `stop` is set
    or, with `until_synced`, it has caught up.
    """
    consumer = _Consumer(self, table, apply, checkpoint, prefix, initial, on_reset, stop, until_synced, batch_size)
    for batch in consumer.batches():
        try:
            if batch.wait():
                transact(self, consumer.run, timeout)
        except Error as error:
            if not consumer.retries(error):
                raise


async def consume_async(self: Connection, table: str,
                        apply: Callable[[AsyncTransaction, list[Event]], Awaitable[object]], *,
                        checkpoint: tuple[str, AnyKey], prefix: KeyData = b"", initial: bool = False,
                        on_reset: Callable[[AsyncTransaction], Awaitable[object]] | None = None,
                        stop: Stop | None = None, until_synced: bool = False, batch_size: int | None = None,
                        timeout: Seconds | None = None) -> None:
    """As Client.consume(), for coroutine functions."""
    consumer = _Consumer(self, table, apply, checkpoint, prefix, initial, on_reset, stop, until_synced, batch_size)
    for batch in consumer.batches():
        try:
            if await batch.wait_async():
                await transact_async(self, consumer.run_async, timeout)
        except Error as error:
            if not consumer.retries(error):
                raise
