"""Gives each run of a transaction the same items from an iterator argument, which the first run uses up."""

from __future__ import annotations

import io
import itertools
from collections.abc import Iterator
from typing import Any


def _is_iterator(value: object) -> bool:
    return hasattr(type(value), "__next__") or hasattr(type(value), "__anext__")


class _Recording:
    """The items that the runs have taken from one iterator. It is read only as far as a run asks."""

    def __init__(self, source: Any) -> None:
        self.source = source
        # A generator can stand in for these. Other iterators, such as files, also have methods that use them up.
        self.is_plain = type(source).__module__ in ("builtins", "itertools") and isinstance(source, Iterator)
        self.can_repeat = self.is_plain
        self._items: list[Any] = []
        self._error: BaseException | None = None

    def replay(self) -> Iterator[Any]:
        for position in itertools.count():
            if position == len(self._items) and not self._record_next():
                return
            yield self._items[position]

    def _record_next(self) -> bool:
        if self._error:  # a generator that has raised would only seem to end
            raise self._error
        try:
            item = next(self.source)
        except StopIteration:
            return False
        except BaseException as error:
            self._error = error
            raise
        # Such items change as the iteration goes on: the groups of itertools.groupby(), or a buffer that is reused.
        if (any(map(_is_iterator, item if isinstance(item, tuple) else (item,)))
                or (self._items and item is self._items[-1] and type(item).__hash__ is None)):
            self.can_repeat = False
        self._items.append(item)
        return True


class Replays:
    """The iterator arguments of the transactional functions in all runs of one transaction."""

    def __init__(self) -> None:
        self._recordings: dict[int, _Recording] = {}
        self._in_this_run: dict[int, Any] = {}

    def begin_run(self) -> None:
        self._in_this_run = {}

    def argument(self, function: str, value: Any) -> Any:
        """Returns what to pass for `value` in this run."""
        if not _is_iterator(value) or (isinstance(value, io.IOBase) and not value.closed and not value.readable()):
            return value
        name = id(value)
        if name not in self._in_this_run:
            recording = self._recordings.get(name)
            if recording is None:
                recording = self._recordings[name] = _Recording(value)
            elif not recording.can_repeat:
                raise TypeError(f"{function}() has to run again after a conflict, but its {type(value).__name__} "
                                "argument cannot be repeated; nothing was written; pass a list instead")
            self._in_this_run[name] = recording.replay() if recording.is_plain else value
        return self._in_this_run[name]
