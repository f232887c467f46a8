"""The values that requests take and return."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Literal, TypeAlias
from uuid import UUID

from . import _native as c


def pack(elements: TupleKey) -> bytes:
    """Returns the key that a tuple stands for, in FoundationDB's tuple encoding. Requests do this by themselves."""
    return c.pack(elements)


def unpack(key: Data) -> tuple[Any, ...]:
    """The reverse of pack(). Raises InvalidArgument if the key is not a packed tuple."""
    return c.unpack(key)


class Float32(float):
    """An element of a tuple key that is stored in 32 bits. A plain float has 64, and makes another key."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Key:
    """A key of a spatial table. The point is a part of it: the same name at another point is another record."""

    name: KeyData
    point: Sequence[float]


@dataclass(slots=True)
class Record:
    """A record as it was read. It can be passed wherever a key is expected."""

    key: bytes
    value: bytes
    version: str  # a later version of the key compares greater; empty for a transaction's own write
    point: Point  # empty unless the table is spatial
    expires: float | None  # Unix time; an estimate for a transaction's own write
    length: int  # of the whole value, which a head shortens

    @property
    def name(self) -> str:
        """The key, decoded as UTF-8."""
        return self.key.decode()

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()

    @property
    def tuple(self) -> tuple[Any, ...]:
        """The key, unpacked as a tuple."""
        return c.unpack(self.key)


@dataclass(slots=True)
class Event(Record):
    """A change that a watch reports. Only a put has a value."""

    type: Literal["put", "delete", "expire"] = "put"


@dataclass(frozen=True, slots=True)
class Page:
    records: list[Record]  # may be empty before the scan is complete
    cursor: bytes  # empty: the scan is complete


@dataclass(frozen=True, slots=True)
class TokenPage:
    """What Client.page() returns."""

    records: list[Record]
    next: str | None  # the URL-safe token of the next page; None on the last page


@dataclass(frozen=True, slots=True)
class Table:
    name: str
    replication: str
    keyspace: str
    partitions: int
    ttl: float | None  # the default for writes, in seconds


@dataclass(frozen=True, slots=True)
class Range:
    """The records of one scan in execute(). The fields are as for Client.scan_page()."""

    table: str
    prefix: KeyData = b""
    begin: KeyData = b""
    end: KeyData = b""
    box: Box | None = None
    limit: int | None = None
    reverse: bool = False
    keys_only: bool = False
    cursor: Data | None = None


@dataclass(frozen=True, slots=True)
class Executed:
    """The results of execute(), in the order of its operations."""

    records: list[Record | None]  # one for each get or head
    numbers: list[int]  # the new value after each increment
    pages: list[Page]  # one for each scan
    stamp: bytes
    results_lost: bool  # it committed, but the response with the results was lost


EVENT_TYPES = ("put", "delete", "expire")  # by cantle_state

Data: TypeAlias = str | bytes | bytearray | memoryview  # text is stored as UTF-8
TupleKey: TypeAlias = tuple["Data | int | float | UUID | TupleKey | None", ...]
KeyData: TypeAlias = Data | TupleKey
AnyKey: TypeAlias = KeyData | Key | Record
Point: TypeAlias = tuple[float, ...]
Seconds: TypeAlias = float | timedelta
Box: TypeAlias = tuple[Sequence[float], Sequence[float]]  # the low and the high corner, both inclusive
Level: TypeAlias = Literal["one", "majority", "all", "linearizable", "session", "any"]
