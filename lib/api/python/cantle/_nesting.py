"""Undoes the writes of a nested transactional function that raises, with the library's savepoints.

A rollback undoes every write after its savepoint, and other code may have read those writes. So a function can be
undone only while no other task or thread has used the transaction since the function's first write.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from . import _native as c
from ._errors import InvalidArgument


@dataclass(eq=False)
class _NestedCall:
    owner: Nesting
    name: str
    wrote: bool = False
    raised: bool = False
    ended: bool = False


# Outermost first. A task inherits the calls of the code that started it.
_calls: ContextVar[tuple[_NestedCall, ...]] = ContextVar("cantle_nested_calls", default=())


class Nesting:
    """The nested calls of one run of a transaction, and its handle."""

    def __init__(self, handle: Any) -> None:
        self._handle = handle
        self.lock = threading.RLock()
        self._saved: list[_NestedCall] = []  # one for each open savepoint
        self._not_undone = ""

    @contextlib.contextmanager
    def call(self, name: str) -> Iterator[None]:
        call = _NestedCall(self, name)
        token = _calls.set((*_calls.get(), call))
        try:
            yield
        except BaseException:
            call.raised = True
            raise
        finally:
            self._end(call)
            with contextlib.suppress(ValueError):  # an abandoned coroutine is closed in another context
                _calls.reset(token)

    def use(self, writes: bool = False) -> Any:
        """Returns the handle for one read, or for one write or check. The caller holds `lock` until that is done."""
        if self._handle is None:
            raise InvalidArgument("this run of the transaction has ended; use it only inside its function")
        calls = _calls.get()
        if not calls and not self._saved:
            return self._handle
        own = [call for call in calls if call.owner is self]
        for call in own:
            if call.raised:
                raise InvalidArgument(f"{call.name}() has raised, so a task that it started cannot go on")
        while self._saved and self._saved[-1] not in own:
            self._release()
        for call in own:
            if writes and not call.wrote and not call.ended:
                call.wrote = True
                self._saved.append(call)
                c.txn_savepoint(self._handle)  # the write reports an error of this
        return self._handle

    def check_undone(self) -> None:
        if self._not_undone:
            raise InvalidArgument(f"{self._not_undone}() raised after it had written, and cannot be undone because "
                                  "another task or thread used the transaction meanwhile; nothing was written; call "
                                  "such functions one at a time")

    def close(self) -> None:
        with self.lock:
            self._handle = None

    def _release(self) -> None:
        self._saved.pop()
        c.txn_release(self._handle)

    def _end(self, call: _NestedCall) -> None:
        with self.lock:
            call.ended = True
            if self._handle is None:
                return
            if call in self._saved:
                while self._saved[-1] is not call:  # of tasks that it has left running
                    self._release()
                self._saved.pop()
                (c.txn_rollback if call.raised else c.txn_release)(self._handle)
            elif call.raised and call.wrote:
                self._not_undone = call.name
