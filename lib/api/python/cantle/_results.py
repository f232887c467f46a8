"""Copies a cantle_result into Python values. Each function raises the result's error."""

from __future__ import annotations

from collections.abc import Iterator
from ctypes import c_double, string_at
from typing import Literal

from . import _native as c
from ._errors import ConditionFailed, error_for
from ._types import Event, Executed, Page, Record, Table, TokenPage

_EVENT_TYPES: tuple[Literal["put", "delete", "expire"], ...] = ("put", "delete", "expire")


def check(result: c.Result) -> None:
    if result.code:
        raise error_for(result.code, result.message)


def _states_and_records(source: c.Result | c.Page) -> Iterator[tuple[int, Record]]:
    rows = c.RECORD.iter_unpack(c.read_bytes(source.records, source.record_count * c.RECORD.size))
    for name, name_size, point, dimensions, value, value_size, length, expires_ms, state, version in rows:
        yield state, Record(string_at(name, name_size), string_at(value, value_size),
                            version.decode() if version[0] else "",
                            tuple((c_double * dimensions).from_address(point)) if dimensions else (),
                            expires_ms / 1000 if expires_ms else None, length)


def _records(source: c.Result | c.Page) -> list[Record | None]:
    return [record if state == c.PRESENT else None for state, record in _states_and_records(source)]


def _page(source: c.Result | c.Page) -> Page:
    return Page([record for _, record in _states_and_records(source)], c.read_bytes(source.cursor, source.cursor_size))


def records(result: c.Result) -> list[Record | None]:
    check(result)
    return _records(result)


def record(result: c.Result) -> Record | None:
    return None if result.code == c.NOT_FOUND else records(result)[0]


def page(result: c.Result) -> Page:
    check(result)
    return _page(result)


def token_page(result: c.Result) -> TokenPage:
    read = page(result)
    return TokenPage(read.records, read.cursor.decode() or None)


def scanned(result: c.Result) -> tuple[list[Record], bool]:
    """Returns a scanner's next records, and whether more may follow."""
    return page(result).records, result.number != 0


def version(result: c.Result) -> str:
    check(result)
    return str(result.version, "ascii")


def versions(result: c.Result) -> list[str]:
    return [written.version for written in page(result).records]


def number(result: c.Result) -> int:
    check(result)
    return int(result.number)


def tables(result: c.Result) -> list[Table]:
    check(result)
    return [Table(table.name.decode(), table.replication.decode(), table.keyspace.decode(), table.partitions,
                  table.ttl_ms / 1000 or None) for table in result.tables[:result.table_count]]


def changes(result: c.Result) -> tuple[list[Event], bytes, bool]:
    """Returns the events, the cursor after them, and whether the watch has synced."""
    check(result)
    events = [Event(r.key, r.value, r.version, r.point, r.expires, r.length, _EVENT_TYPES[state])
              for state, r in _states_and_records(result)]
    return events, c.read_bytes(result.cursor, result.cursor_size), result.synced


def is_final(result: c.Result) -> bool:
    """False if the transaction has to run again."""
    if result.code == c.CONFLICT:
        return False
    check(result)
    return True


def executed(result: c.Result) -> Executed:
    try:
        check(result)
    except ConditionFailed as failure:
        failure.index = result.number if result.number >= 0 else None
        failure.current = next(iter(_records(result)), None)
        failure.retry = c.read_bytes(result.retry, result.retry_size)
        raise
    return Executed(_records(result), result.numbers[:result.number_count],
                    [_page(scan) for scan in result.pages[:result.page_count]],
                    c.read_bytes(result.stamp, result.stamp_size), result.results_lost)
