"""The operations of batches and transactions."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from . import _arguments as arguments
from . import _native as c
from ._errors import InvalidArgument
from ._types import AnyKey, Data, Seconds

_CHECKS = {c.EXPECT_ABSENT: c.OP_CHECK_ABSENT, c.EXPECT_PRESENT: c.OP_CHECK_PRESENT,
           c.EXPECT_VALUE: c.OP_CHECK_VALUE, c.EXPECT_VERSION: c.OP_CHECK_VERSION}


class Op:
    """One operation for Client.execute(), Client.batch() or Transaction.check(). Create it with a static method."""

    __slots__ = ("_native", "_owner")

    def __init__(self, native: c.Op, owner: object = None) -> None:
        if not isinstance(native, c.Op):
            raise TypeError("create an Op with one of its static methods, such as Op.put()")
        self._native = native
        self._owner = owner  # of the memory that `native` points to

    @staticmethod
    def put(table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None, keep_ttl: bool = False) -> Op:
        return _op(c.OP_PUT_KEEP_TTL if keep_ttl else c.OP_PUT, table, key, value=arguments.data(value, "the value"),
                   ttl_ms=arguments.positive_ms(ttl, "ttl"))

    @staticmethod
    def delete(table: str, key: AnyKey) -> Op:
        return _op(c.OP_DELETE, table, key)

    @staticmethod
    def increment(table: str, key: AnyKey, by: int = 1, *, ttl: Seconds | None = None) -> Op:
        return _op(c.OP_INCREMENT, table, key, number=arguments.integer(by, "by"),
                   ttl_ms=arguments.positive_ms(ttl, "ttl"))

    @staticmethod
    def append(table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None) -> Op:
        return _op(c.OP_APPEND, table, key, value=arguments.data(value, "the value"),
                   ttl_ms=arguments.positive_ms(ttl, "ttl"))

    @staticmethod
    def get(table: str, key: AnyKey) -> Op:
        return _op(c.OP_GET, table, key)

    @staticmethod
    def head(table: str, key: AnyKey, size: int = 0) -> Op:
        """A get of only the first `size` bytes. The record's length is that of the whole value."""
        return _op(c.OP_HEAD, table, key, number=arguments.integer(size, "size", 0))

    @staticmethod
    def check(table: str, key: AnyKey, *, exists: bool | None = None, value: Data | None = None,
              version: str | None = None) -> Op:
        """Give exactly one condition. No version matches a key that the transaction has already written."""
        expect, operand = arguments.condition(exists, value, version)
        if not expect:
            raise InvalidArgument("a check needs one of exists, value and version")
        return _op(_CHECKS[expect], table, key, value=operand)

    @staticmethod
    def check_number(table: str, key: AnyKey, *, least: int = -2**63, most: int = 2**63 - 1) -> Op:
        """The value is a decimal number within these inclusive bounds. A missing key counts as 0."""
        return _op(c.OP_CHECK_NUMBER, table, key, number=arguments.integer(least, "least"),
                   most=arguments.integer(most, "most"))

    @staticmethod
    def unchanged(stamp: bytes) -> Op:
        """Nothing has been written to what the execute() that returned `stamp` has read."""
        return Op(c.Op(c.OP_CHECK_UNCHANGED, value=arguments.data(stamp, "stamp")))


def _op(kind: int, table: str, key: AnyKey, **fields: object) -> Op:
    return Op(c.Op(kind, arguments.text(table), arguments.key(key), **fields))


def native_op(op: Op) -> c.Op:
    if not isinstance(op, Op):
        raise arguments.wrong_type("an operation", "an Op", op)
    return op._native


def native_ops(ops: Iterable[Op]) -> Any:
    given = arguments.items(ops, "ops")
    array = arguments.array(c.Op, [native_op(op) for op in given])
    array.owners = given
    return array
