"""The operations of batches and transactions."""

from __future__ import annotations

from dataclasses import dataclass

from . import _native as c
from ._errors import ConditionFailed
from ._types import AnyKey, Data, Seconds


@dataclass(frozen=True, slots=True, init=False)
class Op:
    """One operation for Client.execute(), Client.batch() or Transaction.check(). Create it with a static method."""

    # The fields of cantle_op. The compiled module sets and reads them.
    _kind: int
    _table: str | None
    _key: bytes
    _point: tuple[float, ...]
    _value: bytes
    _number: int
    _most: int
    _ttl_ms: int

    _failure = ConditionFailed  # what a transaction raises if this check fails

    def __init__(self) -> None:
        raise TypeError("create an Op with one of its static methods, such as Op.put()")

    @staticmethod
    def put(table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None, keep_ttl: bool = False) -> Op:
        return (c.op_put_keep_ttl if keep_ttl else c.op_put)(table, key, value, ttl)

    @staticmethod
    def delete(table: str, key: AnyKey) -> Op:
        return c.op_delete(table, key)

    @staticmethod
    def increment(table: str, key: AnyKey, by: int = 1, *, ttl: Seconds | None = None) -> Op:
        return c.op_increment(table, key, by, ttl)

    @staticmethod
    def append(table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None) -> Op:
        return c.op_append(table, key, value, ttl)

    @staticmethod
    def get(table: str, key: AnyKey) -> Op:
        return c.op_get(table, key)

    @staticmethod
    def head(table: str, key: AnyKey, size: int = 0) -> Op:
        """A get of only the first `size` bytes. The record's length is that of the whole value."""
        return c.op_head(table, key, size)

    @staticmethod
    def check(table: str, key: AnyKey, *, exists: bool | None = None, value: Data | None = None,
              version: str | None = None) -> Op:
        """Give exactly one condition. No version matches a key that the transaction has already written."""
        return c.op_check(table, key, exists, value, version)

    @staticmethod
    def check_number(table: str, key: AnyKey, *, least: int = -2**63, most: int = 2**63 - 1) -> Op:
        """The value is a decimal number within these inclusive bounds. A missing key counts as 0."""
        return c.op_check_number(table, key, least, most)

    @staticmethod
    def unchanged(stamp: bytes) -> Op:
        """Nothing has been written to what the execute() that returned `stamp` has read."""
        return c.op_unchanged(stamp)
