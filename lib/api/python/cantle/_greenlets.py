"""Waits for a cantle_future in gevent's event loop, so that other greenlets run meanwhile."""

from __future__ import annotations

import importlib
import itertools
import math
import sys
import weakref
from typing import Any

from . import _native as c


def current_hub() -> Any:
    """Returns this thread's gevent hub if the caller can switch to it. Without a hub, there are no other greenlets."""
    hubs = sys.modules.get("gevent._hub_local")
    hub = hubs and hubs.get_hub_if_exists()
    if hub is None or hub.dead or hub is sys.modules["greenlet"].getcurrent() or sys.is_finalizing():
        return None
    return hub


class GreenletCompletions:
    """Wakes the greenlets of one hub when their futures are ready."""

    _by_hub: weakref.WeakKeyDictionary[Any, GreenletCompletions] = weakref.WeakKeyDictionary()

    @classmethod
    def of(cls, hub: Any) -> GreenletCompletions:
        return cls._by_hub.get(hub) or cls._by_hub.setdefault(hub, cls(hub.loop))

    def __init__(self, loop: Any) -> None:
        self._loop = loop
        self._new_event = importlib.import_module("gevent.event").Event
        self._tags = itertools.count()
        self._waiting: dict[int, tuple[c.Future, Any]] = {}  # with the event that its greenlet waits for
        self._open_queue()

    def _open_queue(self) -> None:
        self._queue = c.queue_new()
        self._watcher = self._loop.io(c.queue_fd(self._queue), 1)  # readable

    def _replace_queue(self) -> None:
        """A forked child cannot use its parent's queue. The parent's futures are ready there, with Cancelled."""
        self._watcher.stop()
        self._open_queue()
        for tag, (future, _) in self._waiting.items():
            self._add(future, tag)

    def _add(self, future: c.Future, tag: int) -> None:
        if not c.queue_add(self._queue, future, tag):
            self._replace_queue()
        elif not self._watcher.active:
            self._watcher.start(self._wake_ready)

    def wait(self, future: c.Future, timeout: float) -> None:
        tag, event = next(self._tags), self._new_event()
        try:
            self._waiting[tag] = future, event
            self._add(future, tag)
            event.wait(None if timeout == math.inf else timeout)
        finally:
            self._waiting.pop(tag, None)
            if not self._waiting:  # an active watcher would keep gevent.wait() from returning
                self._watcher.stop()

    def _wake_ready(self) -> None:
        tags = c.queue_take(self._queue)
        if not tags:  # the descriptor is readable because of the parent's tags
            self._replace_queue()
        for tag in tags:
            if tag in self._waiting:
                self._waiting[tag][1].set()
