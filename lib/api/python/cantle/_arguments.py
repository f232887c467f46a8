"""Converts Python arguments to C. ctypes would silently truncate a large number, or a name at a NUL byte."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from ctypes import c_double
from datetime import timedelta
from typing import Any, TypeVar

from . import _native as c
from ._errors import InvalidArgument
from ._types import AnyKey, Data, Key, Level, Range, Record, Seconds

T = TypeVar("T")
UINT32_MAX = 2**32 - 1


def wrong_type(what: str, expected: str, value: object) -> TypeError:
    return TypeError(f"{what} must be {expected}, not {type(value).__name__}")


def to_bytes(value: Data, what: str) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise wrong_type(what, "str or bytes", value)


def data(value: Data, what: str) -> c.Bytes:
    encoded = to_bytes(value, what)
    return c.Bytes(encoded, len(encoded))


def text(value: str, what: str = "the table name") -> bytes:
    if not isinstance(value, str):
        raise wrong_type(what, "str", value)
    if "\0" in value:
        raise InvalidArgument(f"{what} must not contain a NUL character")
    return value.encode(errors="surrogateescape")


def optional_text(value: str | None, what: str) -> bytes | None:
    return None if value is None else text(value, what)


def integer(value: int, what: str, least: int = -2**63, most: int = 2**63 - 1) -> int:
    if not isinstance(value, int):
        raise wrong_type(what, "int", value)
    if not least <= value <= most:
        raise InvalidArgument(f"{what} must be from {least} to {most}, not {value}")
    return value


def optional_count(value: int | None, what: str) -> int:
    return 0 if value is None else integer(value, what, 1, UINT32_MAX)


def seconds(value: Seconds, what: str) -> float:
    """Accepts 0 and math.inf."""
    if isinstance(value, timedelta):
        value = value.total_seconds()
    elif isinstance(value, bool) or not isinstance(value, (int, float)):
        raise wrong_type(what, "a number of seconds or a timedelta", value)
    if not value >= 0:
        raise InvalidArgument(f"{what} must not be negative, but is {value}")
    return value


def wait_ms(value: Seconds | None, what: str) -> int:
    """None means without limit."""
    time = math.inf if value is None else seconds(value, what)
    return c.FOREVER if time == math.inf else min(math.ceil(min(time, c.FOREVER) * 1000), c.FOREVER - 1)


def positive_ms(value: Seconds | None, what: str) -> int:
    """None selects the default. That is 0 in C, so a time that was computed as 0 must not pass."""
    if value is None:
        return 0
    milliseconds = wait_ms(value, what)
    if milliseconds == 0:
        raise InvalidArgument(f"{what} must be more than 0; use None for the default, or math.inf for no limit")
    return milliseconds


def items(values: Iterable[T], what: str) -> list[T]:
    if isinstance(values, (str, bytes, bytearray)) or not isinstance(values, Iterable):
        raise wrong_type(what, "a list", values)
    return list(values)


def array(item_type: Any, values: Sequence[object]) -> Any:
    return (item_type * len(values))(*values)


def point(coordinates: Sequence[float], what: str) -> Any:
    try:
        return array(c_double, items(coordinates, what))
    except (TypeError, OverflowError):
        raise TypeError(f"{what} must be a sequence of numbers, such as (13.4, 52.5)") from None


def key(value: AnyKey) -> c.Key:
    if not isinstance(value, (Key, Record)):
        name = to_bytes(value, "the key")
        return c.Key(name, len(name))
    name = to_bytes(value.name if isinstance(value, Key) else value.key, "the key")
    at = point(value.point, "the point")
    return c.Key(name, len(name), at, len(at))


def options(timeout: Seconds | None, level: Level | None = None, ttl: Seconds | None = None) -> c.Options:
    if level not in c.LEVELS:
        raise InvalidArgument(f"level must be one of {', '.join(filter(None, c.LEVELS))}, not {level!r}")
    return c.Options(positive_ms(timeout, "timeout"), positive_ms(ttl, "ttl"), c.LEVELS[level])


def condition(exists: bool | None, value: Data | None, version: str | None) -> tuple[int, c.Bytes]:
    """Returns a cantle_expect, which is 0 without a condition, and its operand."""
    if (exists is not None) + (value is not None) + (version is not None) > 1:
        raise InvalidArgument("give only one condition: existence, a value or a version")
    if value is not None:
        return c.EXPECT_VALUE, data(value, "the expected value")
    if version is not None:
        return c.EXPECT_VERSION, data(version, "the expected version")
    if exists is not None and not isinstance(exists, bool):
        raise wrong_type("the expected existence", "True or False", exists)
    return {None: 0, False: c.EXPECT_ABSENT, True: c.EXPECT_PRESENT}[exists], c.Bytes()


def key_range(selected: Range) -> c.Range:
    if not isinstance(selected, Range):
        raise wrong_type("a scan", "a Range", selected)
    result = c.Range(text(selected.table), data(selected.prefix, "prefix"), data(selected.begin, "begin"),
                     data(selected.end, "end"),
                     cursor=data(b"" if selected.cursor is None else selected.cursor, "cursor"),
                     limit=optional_count(selected.limit, "limit"), reverse=selected.reverse,
                     keys_only=selected.keys_only)
    if selected.box is not None:
        corners = [point(corner, "a corner of the box") for corner in items(selected.box, "box")]
        if len(corners) != 2 or not 0 < len(corners[0]) == len(corners[1]):
            raise InvalidArgument("box must be a low and a high corner of equal length, such as ((5, 47), (15, 55))")
        result.low, result.high, result.dimensions = *corners, len(corners[0])
    return result
