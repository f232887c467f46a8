"""Functions that start the requests of Client and AsyncClient. _methods.py makes the methods from them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from types import EllipsisType

from . import _native as c
from ._call import Call
from ._connection import Connection
from ._errors import ConditionFailed, wrong_type
from ._op import Op
from ._types import AnyKey, Box, Data, Executed, KeyData, Level, Page, Range, Record, Seconds, Table, TokenPage


def ping(self: Connection) -> Call[None]:
    """Raises unless a server answers within three seconds and accepts the credentials."""
    return Call(c.connect(self._handle()), c.as_none)


def reload_tls(self: Connection) -> Call[None]:
    """Reads the TLS files again, for new connections."""
    return Call(c.reload_tls(self._handle()), c.as_none)


def create_table(self: Connection, name: str, *, keyspace: str | None = None, replication: str | None = None,
                 replicas: int | None = None, buckets: int | None = None,
                 options: Mapping[str, str | int] | None = None, timeout: Seconds | None = None) -> Call[None]:
    """Creates a table unless it exists. keyspace is "range" (the default), "hash" or "space:N".

    Raises ConditionFailed if the table exists with another keyspace or replication than the one given.
    options are those of zkctl table create, such as {"ttl": "30d"}.
    """
    if options is not None and not isinstance(options, Mapping):
        raise wrong_type("options", "a dict", options)
    words = [f"{option}={value}" for option, value in (options or {}).items()]
    return Call(c.create_table(self._handle(), name, keyspace, replication, replicas, buckets, words, timeout),
                c.as_none)


def drop_table(self: Connection, name: str, *, timeout: Seconds | None = None) -> Call[None]:
    """Deletes a table and all its records."""
    return Call(c.drop_table(self._handle(), name, timeout), c.as_none)


def tables(self: Connection, *, timeout: Seconds | None = None) -> Call[list[Table]]:
    """Returns the tables that this client may read or write, sorted by name."""
    return Call(c.list_tables(self._handle(), timeout), c.as_tables)


def get(self: Connection, table: str, key: AnyKey, *, level: Level | None = None,
        timeout: Seconds | None = None) -> Call[Record | None]:
    """Returns the record, or None if the key does not exist."""
    return Call(c.get(self._handle(), table, key, level, timeout), c.as_record)


def get_many(self: Connection, table: str, keys: Iterable[AnyKey], *, level: Level | None = None,
             timeout: Seconds | None = None) -> Call[list[Record | None]]:
    """Returns a record or None for each of up to 10,000 keys. On a quorum table, all are from one instant."""
    return Call(c.get_many(self._handle(), table, keys, level, timeout), c.as_records)


def put(self: Connection, table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None, keep_ttl: bool = False,
        if_exists: bool | None = None, if_value: Data | EllipsisType = ..., if_version: str | EllipsisType = ...,
        level: Level | None = None, timeout: Seconds | None = None) -> Call[str]:
    """Writes a record and returns its version. Raises ConditionFailed unless the if_ condition holds.

    if_value and if_version refuse None; for a record that was missing, use if_exists=False.
    ttl defaults to the table's; math.inf never expires. With keep_ttl, an existing record keeps its expiry time.
    """
    return Call(c.put(self._handle(), table, key, value, ttl, keep_ttl, if_exists, if_value, if_version, level,
                      timeout), c.as_version)


def delete(self: Connection, table: str, key: AnyKey, *, if_value: Data | EllipsisType = ...,
           if_version: str | EllipsisType = ..., level: Level | None = None,
           timeout: Seconds | None = None) -> Call[str]:
    """Deletes a record, if there is one, and returns the version of the delete. Conditions are as for put()."""
    return Call(c.delete(self._handle(), table, key, if_value, if_version, level, timeout), c.as_version)


def delete_existing(self: Connection, table: str, key: AnyKey, *, timeout: Seconds | None = None) -> Call[bool]:
    """Deletes a record and returns whether it existed."""
    return Call(c.delete_existing(self._handle(), table, key, timeout), c.as_bool)


def increment(self: Connection, table: str, key: AnyKey, by: int = 1, *, ttl: Seconds | None = None,
              timeout: Seconds | None = None) -> Call[int]:
    """Adds to a decimal value and returns the result. A missing key counts as 0, and only then does ttl apply."""
    return Call(c.increment(self._handle(), table, key, by, ttl, timeout), c.as_number)


def append(self: Connection, table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None,
           timeout: Seconds | None = None) -> Call[int]:
    """Appends to a value and returns its new length. ttl applies only to a new record."""
    return Call(c.append(self._handle(), table, key, value, ttl, timeout), c.as_number)


def touch(self: Connection, table: str, key: AnyKey, ttl: Seconds | None, *,
          timeout: Seconds | None = None) -> Call[str]:
    """Gives a record a new TTL and returns its new version. Raises NotFound if the key does not exist."""
    return Call(c.touch(self._handle(), table, key, ttl, timeout), c.as_version)


def batch(self: Connection, ops: Iterable[Op], *, ttl: Seconds | None = None, level: Level | None = None,
          timeout: Seconds | None = None) -> Call[list[str]]:
    """Applies puts and deletes in one partition atomically, also in a push table. Returns their versions."""
    return Call(c.batch(self._handle(), ops, ttl, level, timeout), c.as_versions)


def execute(self: Connection, ops: Iterable[Op] = (), *, scans: Iterable[Range] = (), stamp: bool = False,
            retry: bytes = b"", timeout: Seconds | None = None) -> Call[Executed]:
    """Runs a list of operations on any keys of quorum tables as one transaction.

    Raises ConditionFailed if a check does not hold, and InvalidArgument if a check or get follows a write of its key.
    For scans, stamp and retry, see cantle-guide(7).
    """
    listed = c.to_list(ops, "ops")

    def as_executed(future: c.Future) -> Executed:
        try:
            return c.as_executed(future)
        except ConditionFailed as error:
            if error.index is not None:
                error.__class__ = listed[error.index]._failure
            raise
    return Call(c.execute(self._handle(), listed, scans, stamp, retry, timeout), as_executed)


def count(self: Connection, table: str, *, prefix: KeyData = b"", begin: KeyData = b"", end: KeyData = b"",
          box: Box | None = None, consistent: bool = False, level: Level | None = None,
          timeout: Seconds | None = None) -> Call[int]:
    """Counts the records that scan() would return."""
    return Call(c.count(self._handle(), Range(table, prefix, begin, end, box), consistent, level, timeout), c.as_number)


def scan_page(self: Connection, table: str, *, prefix: KeyData = b"", begin: KeyData = b"", end: KeyData = b"",
              box: Box | None = None, limit: int | None = None, reverse: bool = False, keys_only: bool = False,
              cursor: Data | None = None, level: Level | None = None, timeout: Seconds | None = None) -> Call[Page]:
    """Returns one page of scan(), with at most `limit` records. Pass its cursor to get the next, until it is empty.

    With a limit, each page is from its own instant and the cursor never expires. Without one, all pages are from one
    instant, and the cursor lasts for up to 10 minutes.
    """
    selected = Range(table, prefix, begin, end, box, limit, reverse, keys_only, cursor)
    return Call(c.scan(self._handle(), selected, False, level, timeout), c.as_page)


def page(self: Connection, table: str, *, prefix: KeyData = b"", begin: KeyData = b"", end: KeyData = b"",
         box: Box | None = None, size: int = 100, reverse: bool = False, keys_only: bool = False,
         token: str | None = None, level: Level | None = None, timeout: Seconds | None = None) -> Call[TokenPage]:
    """Returns `size` records for a web page, or fewer on the last one. Pass its `next` as the token of the next call.

    A token is URL-safe and never expires. One from another table, range or direction raises InvalidArgument.
    """
    selected = Range(table, prefix, begin, end, box, None, reverse, keys_only)
    return Call(c.get_page(self._handle(), selected, size, token, level, timeout), c.as_token_page)
