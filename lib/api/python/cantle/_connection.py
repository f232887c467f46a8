"""The settings of a client, and its handle in the current process."""

from __future__ import annotations

import asyncio
import atexit
import os
import time
import weakref
from collections.abc import Iterable
from ctypes import c_char_p
from typing import Any, TypeAlias

from . import _arguments as arguments
from . import _native as c
from . import _results as results
from ._call import Call, Completions
from ._errors import Cancelled, InvalidArgument, error_for
from ._types import Seconds

Path: TypeAlias = "str | os.PathLike[str]"

EXIT_WAIT_SECONDS = 2.0
TOKEN_FILE_BYTES_MAX = 4096

_connections: weakref.WeakSet[Connection] = weakref.WeakSet()


def created(handle: Any) -> Any:
    if not handle:
        raise MemoryError
    return handle


def _endpoint_list(endpoints: str | Iterable[str] | None) -> str:
    if endpoints is None:
        endpoints = os.environ.get("CANTLE_ENDPOINTS") or os.environ.get("CANTLE_LOCAL_ENDPOINTS")
        if not endpoints:
            raise InvalidArgument('no endpoints; pass them, as in Client("db1:7410,db2:7410"), set CANTLE_ENDPOINTS, '
                                  'or for a local cluster run eval "$(cantle-local env)"')
    return endpoints if isinstance(endpoints, str) else ",".join(arguments.items(endpoints, "endpoints"))


def _token_from_environment() -> str | None:
    path = os.environ.get("CANTLE_TOKEN_FILE")
    if not path:
        return None
    try:
        with open(path, "rb") as file:
            return file.read(TOKEN_FILE_BYTES_MAX).decode("utf-8-sig").strip()
    except (OSError, UnicodeError) as error:
        raise InvalidArgument(f"cannot read the file that CANTLE_TOKEN_FILE names: {error}") from None


def _tls_file(path: Path | None, name: str) -> bytes | None:
    given = os.environ.get("CANTLE_" + name.upper()) if path is None else os.fspath(path)
    # A forked child reads the file again, possibly from another directory.
    return arguments.text(os.path.abspath(given), name) if given else None


class Connection:
    def __init__(self, endpoints: str | Iterable[str] | None = None, *, token: str | None = None,
                 tls_ca: Path | None = None, tls_cert: Path | None = None, tls_key: Path | None = None,
                 timeout: Seconds = 10, max_pending: int = 4096, stored: bool = False) -> None:
        """Checks the settings. The client connects on first use.

        endpoints: partd addresses, such as "db1:7410,db2:7410". Default: CANTLE_ENDPOINTS or CANTLE_LOCAL_ENDPOINTS.
        token: default: the contents of the file CANTLE_TOKEN_FILE.
        tls_ca, tls_cert, tls_key: PEM files. Default: CANTLE_TLS_CA, CANTLE_TLS_CERT and CANTLE_TLS_KEY.
        timeout: the time limit of each request, including its retries.
        max_pending: the limit on unfinished requests.
        stored: return encoded Redis values as they are stored, instead of raising InvalidArgument.
        """
        self._options = c.ClientOptions(
            arguments.text(_endpoint_list(endpoints), "endpoints"),
            arguments.optional_text(_token_from_environment() if token is None else token, "token"),
            _tls_file(tls_ca, "tls_ca"), _tls_file(tls_cert, "tls_cert"), _tls_file(tls_key, "tls_key"),
            arguments.positive_ms(timeout, "timeout"), arguments.integer(max_pending, "max_pending", 1), stored)
        self._handles: dict[int, Any] = {}  # by process ID
        self._closed = False
        self._handle()

    def __reduce__(self) -> str:
        raise TypeError("a cantle client cannot be pickled or copied; use a global one, or create one in each process")

    def _handle(self) -> Any:
        if self._closed:
            raise Cancelled("the client is closed")
        return self._handles.get(os.getpid()) or self._open()

    def _open(self) -> Any:
        handle, message = created(c.open_client(self._options)), c_char_p()
        if code := c.open_error(handle, message):
            raise error_for(code, message.value)
        _connections.add(self)
        return self._handles.setdefault(os.getpid(), handle)

    def _slot(self) -> asyncio.Semaphore:
        """Makes tasks take turns instead of failing. The last quarter is for locks and cancelled requests."""
        return Completions.of_running_loop().slots(self, "any", max(1, self._options.max_pending // 2))

    def _holder_slot(self) -> asyncio.Semaphore:
        """For reads of runs that may have reserved keys. Requests that wait for those can fill the other slots."""
        if self._options.max_pending < 2:
            return self._slot()
        return Completions.of_running_loop().slots(self, "holder", max(1, self._options.max_pending // 4))

    def _close(self) -> Call[None] | None:
        self._closed = True
        handle = self._handles.get(os.getpid())
        return Call(c.close(handle), results.check) if handle else None


@atexit.register
def _close_all() -> None:
    """Releases the locks that are still held, without delaying the exit for long."""
    deadline = time.monotonic() + EXIT_WAIT_SECONDS
    for closing in [connection._close() for connection in list(_connections)]:
        if closing:
            closing.ready(max(0, deadline - time.monotonic()))
