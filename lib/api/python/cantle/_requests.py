"""Functions that start the requests of Client and AsyncClient. _methods.py makes the methods from them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ctypes import c_char_p

from . import _arguments as arguments
from . import _native as c
from . import _results as results
from ._call import Call
from ._connection import Connection
from ._op import Op, native_ops
from ._types import AnyKey, Box, Data, Executed, Level, Page, Range, Record, Seconds, Table, TokenPage


def ping(self: Connection) -> Call[None]:
    """Raises unless a server answers within three seconds and accepts the credentials."""
    return Call(c.connect(self._handle()), results.check)


def reload_tls(self: Connection) -> Call[None]:
    """Reads the TLS files again, for new connections."""
    return Call(c.reload_tls(self._handle()), results.check)


def create_table(self: Connection, name: str, *, keyspace: str | None = None, replication: str | None = None,
                 replicas: int | None = None, buckets: int | None = None,
                 options: Mapping[str, str | int] | None = None, timeout: Seconds | None = None) -> Call[None]:
    """Creates a table unless it exists. keyspace is "range" (the default), "hash" or "space:N".

    Raises ConditionFailed if the table exists with another keyspace or replication than the one given.
    options are those of zkctl table create, such as {"ttl": "30d"}.
    """
    if options is not None and not isinstance(options, Mapping):
        raise arguments.wrong_type("options", "a dict", options)
    words = [arguments.text(f"{option}={value}", "a table option") for option, value in (options or {}).items()]
    settings = c.TableOptions(
        arguments.optional_text(keyspace, "keyspace"), arguments.optional_text(replication, "replication"),
        arguments.array(c_char_p, words), len(words), arguments.optional_count(replicas, "replicas"),
        arguments.optional_count(buckets, "buckets"), arguments.positive_ms(timeout, "timeout"))
    return Call(c.create_table(self._handle(), arguments.text(name), settings), results.check)


def drop_table(self: Connection, name: str, *, timeout: Seconds | None = None) -> Call[None]:
    """Deletes a table and all its records."""
    return Call(c.drop_table(self._handle(), arguments.text(name), arguments.positive_ms(timeout, "timeout")),
                results.check)


def tables(self: Connection, *, timeout: Seconds | None = None) -> Call[list[Table]]:
    """Returns the tables that this client may read or write, sorted by name."""
    return Call(c.list_tables(self._handle(), arguments.positive_ms(timeout, "timeout")), results.tables)


def get(self: Connection, table: str, key: AnyKey, *, level: Level | None = None,
        timeout: Seconds | None = None) -> Call[Record | None]:
    """Returns the record, or None if the key does not exist."""
    return Call(c.get(self._handle(), arguments.text(table), arguments.key(key), arguments.options(timeout, level)),
                results.record)


def get_many(self: Connection, table: str, keys: Iterable[AnyKey], *, level: Level | None = None,
             timeout: Seconds | None = None) -> Call[list[Record | None]]:
    """Returns a record or None for each of up to 10,000 keys. On a quorum table, all are from one instant."""
    wanted = arguments.array(c.Key, [arguments.key(key) for key in arguments.items(keys, "keys")])
    return Call(c.get_many(self._handle(), arguments.text(table), wanted, len(wanted),
                           arguments.options(timeout, level)), results.records)


def put(self: Connection, table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None, keep_ttl: bool = False,
        if_exists: bool | None = None, if_value: Data | None = None, if_version: str | None = None,
        level: Level | None = None, timeout: Seconds | None = None) -> Call[str]:
    """Writes a record and returns its version. Raises ConditionFailed unless the if_ condition holds.

    ttl defaults to the table's; math.inf never expires. With keep_ttl, an existing record keeps its expiry time.
    """
    options = arguments.options(timeout, level, ttl)
    options.expect, options.expected = arguments.condition(if_exists, if_value, if_version)
    options.keep_ttl = keep_ttl
    return Call(c.put(self._handle(), arguments.text(table), arguments.key(key), arguments.data(value, "the value"),
                      options), results.version)


def delete(self: Connection, table: str, key: AnyKey, *, if_value: Data | None = None, if_version: str | None = None,
           level: Level | None = None, timeout: Seconds | None = None) -> Call[str]:
    """Deletes a record, if there is one, and returns the version of the delete. Conditions are as for put()."""
    options = arguments.options(timeout, level)
    options.expect, options.expected = arguments.condition(None, if_value, if_version)
    return Call(c.delete(self._handle(), arguments.text(table), arguments.key(key), options), results.version)


def delete_existing(self: Connection, table: str, key: AnyKey, *, timeout: Seconds | None = None) -> Call[bool]:
    """Deletes a record and returns whether it existed."""
    return Call(c.delete_existing(self._handle(), arguments.text(table), arguments.key(key),
                                  arguments.options(timeout)), lambda result: results.number(result) != 0)


def delete_prefix(self: Connection, table: str, prefix: Data, *, dry_run: bool = False, level: Level | None = None,
                  timeout: Seconds | None = None) -> Call[int]:
    """Deletes the records with a prefix and returns their number. It is not atomic, and can be repeated."""
    options = arguments.options(timeout, level)
    options.dry_run = dry_run
    return Call(c.delete_prefix(self._handle(), arguments.text(table), arguments.data(prefix, "prefix"), options),
                results.number)


def increment(self: Connection, table: str, key: AnyKey, by: int = 1, *, ttl: Seconds | None = None,
              timeout: Seconds | None = None) -> Call[int]:
    """Adds to a decimal value and returns the result. A missing key counts as 0, and only then does ttl apply."""
    return Call(c.increment(self._handle(), arguments.text(table), arguments.key(key), arguments.integer(by, "by"),
                            arguments.options(timeout, ttl=ttl)), results.number)


def append(self: Connection, table: str, key: AnyKey, value: Data, *, ttl: Seconds | None = None,
           timeout: Seconds | None = None) -> Call[int]:
    """Appends to a value and returns its new length. ttl applies only to a new record."""
    return Call(c.append(self._handle(), arguments.text(table), arguments.key(key), arguments.data(value, "the value"),
                         arguments.options(timeout, ttl=ttl)), results.number)


def touch(self: Connection, table: str, key: AnyKey, ttl: Seconds | None, *,
          timeout: Seconds | None = None) -> Call[str]:
    """Gives a record a new TTL and returns its new version. Raises NotFound if the key does not exist."""
    return Call(c.touch(self._handle(), arguments.text(table), arguments.key(key),
                        arguments.options(timeout, ttl=ttl)), results.version)


def batch(self: Connection, ops: Iterable[Op], *, ttl: Seconds | None = None, level: Level | None = None,
          timeout: Seconds | None = None) -> Call[list[str]]:
    """Applies puts and deletes in one partition atomically, also in a push table. Returns their versions."""
    writes = native_ops(ops)
    return Call(c.batch(self._handle(), writes, len(writes), arguments.options(timeout, level, ttl)), results.versions)


def execute(self: Connection, ops: Iterable[Op] = (), *, scans: Iterable[Range] = (), stamp: bool = False,
            retry: bytes = b"", timeout: Seconds | None = None) -> Call[Executed]:
    """Runs a list of operations on any keys of quorum tables as one transaction.

    Raises ConditionFailed if a check does not hold, and InvalidArgument if a check or get follows a write of its key.
    For scans, stamp and retry, see cantle-txn(7).
    """
    listed = native_ops(ops)
    ranges = arguments.array(c.Range, [arguments.key_range(scan) for scan in arguments.items(scans, "scans")])
    request = c.Request(listed, len(listed), ranges, len(ranges), stamp, arguments.data(retry, "retry"),
                        arguments.positive_ms(timeout, "timeout"))
    return Call(c.execute(self._handle(), request), results.executed)


def count(self: Connection, table: str, *, prefix: Data = b"", begin: Data = b"", end: Data = b"",
          box: Box | None = None, consistent: bool = False, level: Level | None = None,
          timeout: Seconds | None = None) -> Call[int]:
    """Counts the records that scan() would return."""
    selected = arguments.key_range(Range(table, prefix, begin, end, box))
    selected.consistent = consistent
    return Call(c.count(self._handle(), selected, arguments.options(timeout, level)), results.number)


def scan_page(self: Connection, table: str, *, prefix: Data = b"", begin: Data = b"", end: Data = b"",
              box: Box | None = None, limit: int | None = None, reverse: bool = False, keys_only: bool = False,
              cursor: Data | None = None, level: Level | None = None, timeout: Seconds | None = None) -> Call[Page]:
    """Returns one page of scan(), with at most `limit` records. Pass its cursor to get the next, until it is empty.

    With a limit, each page is from its own instant and the cursor never expires. Without one, all pages are from one
    instant, and the cursor lasts for up to 10 minutes.
    """
    selected = arguments.key_range(Range(table, prefix, begin, end, box, limit, reverse, keys_only, cursor))
    return Call(c.scan(self._handle(), selected, arguments.options(timeout, level)), results.page)


def page(self: Connection, table: str, *, prefix: Data = b"", begin: Data = b"", end: Data = b"",
         box: Box | None = None, size: int = 100, reverse: bool = False, keys_only: bool = False,
         token: str | None = None, level: Level | None = None, timeout: Seconds | None = None) -> Call[TokenPage]:
    """Returns `size` records for a web page, or fewer on the last one. Pass its `next` as the token of the next call.

    A token is URL-safe and never expires. One from another table, range or direction raises InvalidArgument.
    """
    selected = arguments.key_range(Range(table, prefix, begin, end, box, None, reverse, keys_only))
    selected.limit = arguments.integer(size, "size", 1, arguments.UINT32_MAX)
    selected.cursor = arguments.data("" if token is None else token, "token")
    return Call(c.get_page(self._handle(), selected, arguments.options(timeout, level)), results.token_page)
