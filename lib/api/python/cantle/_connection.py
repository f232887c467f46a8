"""The settings of a client, and its handle in the current process."""

from __future__ import annotations

import asyncio
import os
import weakref
from collections.abc import Iterable
from typing import TypeAlias

from . import _native as c
from ._call import Call, Completions
from ._errors import Cancelled, InvalidArgument
from ._types import Seconds

Path: TypeAlias = "str | os.PathLike[str]"
Text: TypeAlias = "str | None"

TOKEN_FILE_BYTES_MAX = 4096


def _endpoint_list(endpoints: str | Iterable[str] | None) -> str:
    if endpoints is None:
        endpoints = os.environ.get("CANTLE_ENDPOINTS") or os.environ.get("CANTLE_LOCAL_ENDPOINTS")
        if not endpoints:
            raise InvalidArgument('no endpoints; pass them, as in Client("db1:7410,db2:7410"), set CANTLE_ENDPOINTS, '
                                  'or for a local cluster run eval "$(cantle-local env)"')
    return endpoints if isinstance(endpoints, str) else ",".join(c.to_list(endpoints, "endpoints"))


def _token_from_environment() -> str | None:
    path = os.environ.get("CANTLE_TOKEN_FILE")
    if not path:
        return None
    try:
        with open(path, "rb") as file:
            return file.read(TOKEN_FILE_BYTES_MAX).decode("utf-8-sig").strip()
    except (OSError, UnicodeError) as error:
        raise InvalidArgument(f"cannot read the file that CANTLE_TOKEN_FILE names: {error}") from None


def _tls_file(path: Path | None, name: str) -> str | None:
    given = os.environ.get("CANTLE_" + name.upper()) if path is None else os.fspath(path)
    # A forked child reads the file again, possibly from another directory.
    return os.path.abspath(given) if given else None


def _addressing(endpoints: str | Iterable[str] | None = None, token: str | None = None, ca: Path | None = None,
                cert: Path | None = None, key: Path | None = None) -> tuple[str, Text, Text, Text, Text]:
    return (_endpoint_list(endpoints), _token_from_environment() if token is None else token,
            _tls_file(ca, "tls_ca"), _tls_file(cert, "tls_cert"), _tls_file(key, "tls_key"))


class Connection:
    _located_by_environment: weakref.WeakSet[Connection] = weakref.WeakSet()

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
        self._settings = (*_addressing(endpoints, token, tls_ca, tls_cert, tls_key), timeout, max_pending, stored)
        self._max_pending = max_pending
        self._client = c.open_client(*self._settings)
        self._successors: dict[c.Client, c.Client] = {}  # of inherited handles, so that a child's threads agree on one
        self._closed = False
        if endpoints is None:
            self._located_by_environment.add(self)

    @classmethod
    def _follow_environment(cls) -> None:
        """For tests: moves the clients that were created without endpoints to the environment's present cluster."""
        for connection in list(cls._located_by_environment):
            connection._settings = (*_addressing(), *connection._settings[5:])
            connection._client = c.open_client(*connection._settings)

    def __reduce__(self) -> str:
        raise TypeError("a cantle client cannot be pickled or copied; use a global one, or create one in each process")

    def _handle(self) -> c.Client:
        if self._closed:
            raise Cancelled("the client is closed")
        client = self._client
        if c.inherited(client):
            client = self._client = self._successors.setdefault(client, c.open_client(*self._settings))
        return client

    def _slot(self) -> asyncio.Semaphore:
        """Makes tasks take turns instead of failing. The last quarter is for locks and cancelled requests."""
        return Completions.of_running_loop().slots(self, "any", max(1, self._max_pending // 2))

    def _holder_slot(self) -> asyncio.Semaphore:
        """For reads of runs that may have reserved keys. Requests that wait for those can fill the other slots."""
        if self._max_pending < 2:
            return self._slot()
        return Completions.of_running_loop().slots(self, "holder", max(1, self._max_pending // 4))

    def _close(self) -> Call[None] | None:
        self._closed = True
        return None if c.inherited(self._client) else Call(c.close(self._client), c.as_none)
