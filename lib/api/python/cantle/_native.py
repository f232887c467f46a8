"""The declarations of cantle.h, for ctypes."""

from __future__ import annotations

import ctypes
import os
import struct
from ctypes import (POINTER, Structure, c_bool, c_char_p, c_double, c_int, c_int32, c_int64, c_size_t, c_uint32,
                    c_uint64, c_void_p)
from typing import Any

FOREVER = 2**63 - 1
NOT_FOUND, CONDITION_FAILED, CONFLICT = 1, 2, 100
PRESENT, ABSENT, EXPIRED = range(3)
EXPECT_ABSENT, EXPECT_PRESENT, EXPECT_VALUE, EXPECT_VERSION = range(1, 5)
(OP_PUT, OP_PUT_KEEP_TTL, OP_DELETE, OP_INCREMENT, OP_APPEND, OP_GET, OP_HEAD, OP_CHECK_ABSENT, OP_CHECK_PRESENT,
 OP_CHECK_VALUE, OP_CHECK_VERSION, OP_CHECK_NUMBER, OP_CHECK_UNCHANGED) = range(1, 14)
LEVELS = {None: 0, "one": 1, "majority": 2, "all": 3, "linearizable": 4, "session": 5, "any": 6}


class Bytes(Structure):
    _fields_ = [("data", c_char_p), ("size", c_size_t)]


class Key(Structure):
    _fields_ = [("name", c_char_p), ("size", c_size_t), ("point", POINTER(c_double)), ("dimensions", c_size_t)]


# The options leave their size at 0, which means the layout of release 1.0.
class ClientOptions(Structure):
    _fields_ = [("endpoints", c_char_p), ("token", c_char_p), ("tls_ca", c_char_p), ("tls_cert", c_char_p),
                ("tls_key", c_char_p), ("timeout_ms", c_int64), ("max_pending", c_uint64), ("stored", c_bool),
                ("size", c_size_t)]


class TableOptions(Structure):
    _fields_ = [("keyspace", c_char_p), ("replication", c_char_p), ("options", POINTER(c_char_p)),
                ("option_count", c_size_t), ("replicas", c_uint32), ("buckets", c_uint32), ("timeout_ms", c_int64),
                ("size", c_size_t)]


class Options(Structure):
    _fields_ = [("timeout_ms", c_int64), ("ttl_ms", c_int64), ("level", c_int32), ("expect", c_int32),
                ("expected", Bytes), ("keep_ttl", c_bool), ("dry_run", c_bool), ("size", c_size_t)]


class Op(Structure):
    _fields_ = [("kind", c_int32), ("table", c_char_p), ("key", Key), ("value", Bytes), ("number", c_int64),
                ("most", c_int64), ("ttl_ms", c_int64)]


class Range(Structure):
    _fields_ = [("table", c_char_p), ("prefix", Bytes), ("begin", Bytes), ("end", Bytes), ("low", POINTER(c_double)),
                ("high", POINTER(c_double)), ("dimensions", c_size_t), ("cursor", Bytes), ("limit", c_uint32),
                ("reverse", c_bool), ("keys_only", c_bool), ("consistent", c_bool)]


class Request(Structure):
    _fields_ = [("ops", POINTER(Op)), ("op_count", c_size_t), ("scans", POINTER(Range)), ("scan_count", c_size_t),
                ("stamp", c_bool), ("retry", Bytes), ("timeout_ms", c_int64), ("size", c_size_t)]


class WatchOptions(Structure):
    _fields_ = [("prefix", Bytes), ("cursor", Bytes), ("initial", c_bool), ("timeout_ms", c_int64),
                ("size", c_size_t)]


class LockOptions(Structure):
    _fields_ = [("ttl_ms", c_int64), ("owner", c_char_p), ("timeout_ms", c_int64), ("size", c_size_t)]


# cantle_record. Unpacking a whole array is several times faster than reading a Structure field by field.
RECORD = struct.Struct("PNPNPNQqi40s4x")


class Page(Structure):
    _fields_ = [("records", c_void_p), ("record_count", c_size_t), ("cursor", c_void_p), ("cursor_size", c_size_t)]


class Table(Structure):
    _fields_ = [("name", c_char_p), ("replication", c_char_p), ("keyspace", c_char_p), ("partitions", c_uint64),
                ("ttl_ms", c_int64)]


class Result(Structure):
    _fields_ = [("code", c_int32), ("synced", c_bool), ("results_lost", c_bool), ("message", c_char_p),
                ("version", c_char_p), ("expires_ms", c_int64), ("number", c_int64), ("records", c_void_p),
                ("record_count", c_size_t), ("cursor", c_void_p), ("cursor_size", c_size_t), ("pages", POINTER(Page)),
                ("page_count", c_size_t), ("numbers", POINTER(c_int64)), ("number_count", c_size_t),
                ("tables", POINTER(Table)), ("table_count", c_size_t), ("stamp", c_void_p), ("stamp_size", c_size_t),
                ("retry", c_void_p), ("retry_size", c_size_t)]


def _library_path() -> str:
    bundled = os.path.join(os.path.dirname(__file__), "lib", "libcantle.so.1")
    return os.environ.get("CANTLE_LIBRARY") or (bundled if os.path.exists(bundled) else "libcantle.so.1")


try:
    # Calls that return at once keep the GIL, because getting it back from a busy thread takes 5 ms.
    _holding, _releasing = ctypes.PyDLL(_library_path()), ctypes.CDLL(_library_path())
    _holding["cantle_open"]
except (OSError, AttributeError) as error:
    raise ImportError(f"cannot load the cantle library: {error}; install the wheel or python3-cantle, or set "
                      "CANTLE_LIBRARY to the path of libcantle.so.1") from None


def _function(name: str, result: Any, *arguments: Any, blocks: bool = False) -> Any:
    function = (_releasing if blocks else _holding)["cantle_" + name]
    function.restype, function.argtypes = result, arguments
    return function


def _handle_type(name: str) -> Any:
    """Returns a pointer type that calls cantle_NAME_free() when its last reference goes.

    Its __del__ is the C function itself. In one written in Python, a KeyboardInterrupt would be lost.
    """
    as_method = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.py_object)(("PyInstanceMethod_New", ctypes.pythonapi))
    free = as_method(_function(name + "_free", None, c_void_p))
    return type("cantle_" + name, (c_void_p,), {"__del__": free, "__slots__": ()})


_Client, _Future, _Lock, _Queue, _Scanner, _Txn, _Watch = map(
    _handle_type, ["client", "future", "lock", "queue", "scanner", "txn", "watch"])
_Options = POINTER(Options)

version = _function("version", c_char_p)
future_wait = _function("future_wait", c_void_p, _Future, c_int64, blocks=True)
future_poll = _function("future_wait", c_void_p, _Future, c_int64)
queue_new = _function("queue_new", _Queue)
queue_fd = _function("queue_fd", c_int, _Queue)
queue_add = _function("queue_add", c_int32, _Queue, _Future, c_uint64)
queue_take = _function("queue_take", c_size_t, _Queue, POINTER(c_uint64), c_size_t)

open_client = _function("open", _Client, POINTER(ClientOptions), blocks=True)
open_error = _function("open_error", c_int32, _Client, POINTER(c_char_p))
connect = _function("connect", _Future, _Client)
reload_tls = _function("reload_tls", _Future, _Client, blocks=True)
close = _function("close", _Future, _Client)
create_table = _function("create_table", _Future, _Client, c_char_p, POINTER(TableOptions))
drop_table = _function("drop_table", _Future, _Client, c_char_p, c_int64)
list_tables = _function("list_tables", _Future, _Client, c_int64)

get = _function("get", _Future, _Client, c_char_p, Key, _Options)
get_many = _function("get_many", _Future, _Client, c_char_p, POINTER(Key), c_size_t, _Options)
put = _function("put", _Future, _Client, c_char_p, Key, Bytes, _Options)
delete = _function("delete", _Future, _Client, c_char_p, Key, _Options)
batch = _function("batch", _Future, _Client, POINTER(Op), c_size_t, _Options)
delete_prefix = _function("delete_prefix", _Future, _Client, c_char_p, Bytes, _Options)
delete_existing = _function("delete_existing", _Future, _Client, c_char_p, Key, _Options)
append = _function("append", _Future, _Client, c_char_p, Key, Bytes, _Options)
increment = _function("increment", _Future, _Client, c_char_p, Key, c_int64, _Options)
touch = _function("touch", _Future, _Client, c_char_p, Key, _Options)
scan = _function("scan", _Future, _Client, POINTER(Range), _Options)
scanner_open = _function("scanner_open", _Scanner, _Client, POINTER(Range), _Options)
scanner_next = _function("scanner_next", _Future, _Scanner)
get_page = _function("get_page", _Future, _Client, POINTER(Range), _Options)
count = _function("count", _Future, _Client, POINTER(Range), _Options)

txn_begin = _function("txn_begin", _Txn, _Client, c_int64)
txn_read = _function("txn_read", _Future, _Txn, POINTER(Op), c_size_t)
txn_scan = _function("txn_scan", _Future, _Txn, POINTER(Range))
txn_add = _function("txn_add", c_int32, _Txn, POINTER(Op))
txn_savepoint = _function("txn_savepoint", c_int32, _Txn)
txn_release = _function("txn_release", c_int32, _Txn)
txn_rollback = _function("txn_rollback", c_int32, _Txn)
txn_error = _function("txn_error", _Future, _Txn)
txn_commit = _function("txn_commit", _Future, _Txn, blocks=True)
txn_confirm = _function("txn_confirm", _Future, _Txn)
execute = _function("execute", _Future, _Client, POINTER(Request))

watch_open = _function("watch_open", _Watch, _Client, c_char_p, POINTER(WatchOptions))
watch_next = _function("watch_next", _Future, _Watch, c_int64)

lock_new = _function("lock_new", _Lock, _Client, c_char_p, Key, POINTER(LockOptions))
lock_acquire = _function("lock_acquire", _Future, _Lock, c_int64)
lock_held = _function("lock_held", c_bool, _Lock)
lock_ended = _function("lock_ended", _Future, _Lock)
lock_check = _function("lock_check", c_void_p, _Lock)
lock_release = _function("lock_release", _Future, _Lock)


def read_bytes(address: int | None, size: int) -> bytes:
    return ctypes.string_at(address, size) if address and size else b""
