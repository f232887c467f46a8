"""The two clients."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from . import _bulk as bulk
from . import _requests as requests
from ._connection import Connection
from ._consume import consume, consume_async
from ._election import AsyncElection, Election
from ._lock import AsyncLock, Lock
from ._methods import awaitable, blocking
from ._scan import iterating, iterating_async, scan
from ._transaction import AsyncTransaction, Transaction, transact, transact_async
from ._types import AnyKey, Data, KeyData, Seconds
from ._watch import AsyncWatch, Watch

T = TypeVar("T")


class Client(Connection):
    """A client of one cluster. Threads may share it, and it reconnects by itself in a forked child."""

    get = blocking(requests.get)
    get_many = blocking(requests.get_many)
    put = blocking(requests.put)
    delete = blocking(requests.delete)
    delete_existing = blocking(requests.delete_existing)
    put_many = bulk.writing(bulk.put_many)
    delete_many = bulk.writing(bulk.delete_many)
    delete_range = blocking(bulk.delete_range)
    delete_prefix = blocking(bulk.delete_prefix)
    increment = blocking(requests.increment)
    append = blocking(requests.append)
    touch = blocking(requests.touch)
    batch = blocking(requests.batch)
    execute = blocking(requests.execute)
    scan = iterating(scan)
    scan_page = blocking(requests.scan_page)
    page = blocking(requests.page)
    count = blocking(requests.count)
    create_table = blocking(requests.create_table)
    drop_table = blocking(requests.drop_table)
    tables = blocking(requests.tables)
    ping = blocking(requests.ping)
    reload_tls = blocking(requests.reload_tls)
    consume = consume

    def transact(self, body: Callable[[Transaction], T], *, timeout: Seconds | None = None) -> T:
        """Calls body(transaction), commits its writes and returns its result. If it raises, nothing is written.

        If something that it read has changed, body runs again, so it should have no other side effects.
        """
        return transact(self, body, timeout)

    def watch(self, table: str, *, prefix: KeyData = b"", cursor: Data | None = None, initial: bool = False,
              timeout: Seconds | None = None) -> Watch:
        """Follows every change from the time at which this returns, or from the cursor of an earlier watch.

        With initial and no cursor, the current records come first. The watch raises Unavailable when a partition
        has been unreachable for `timeout`, by default 30 seconds.
        """
        watch = Watch(self, table, prefix, cursor, initial, timeout)
        while watch._is_starting():
            watch._read(None, 0)
        return watch

    def lock(self, table: str, key: AnyKey, *, ttl: Seconds = 15, wait: Seconds | None = None,
             owner: str | None = None, request_timeout: Seconds | None = None) -> Lock:
        """Returns a lock for a `with` statement, which waits for up to `wait`, or without limit.

        If this process dies, the lock stays held for up to `ttl`. request_timeout limits the wait for the cluster.
        """
        return Lock(self, table, key, ttl, wait, owner, request_timeout)

    def election(self, table: str, key: AnyKey, *, value: str | None = None, ttl: Seconds = 15) -> Election:
        """Returns an election to run in or observe. Observers get `value`, by default the host name and process ID.

        A leader that dies is replaced after `ttl`.
        """
        return Election(self, table, key, value, ttl)

    def close(self) -> None:
        """Cancels watches and waits for locks, lets the other requests finish, and releases the locks."""
        if closing := self._close():
            closing.wait()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncClient(Connection):
    """A Client for asyncio. Await its requests, and use `async for` and `async with`."""

    get = awaitable(requests.get)
    get_many = awaitable(requests.get_many)
    put = awaitable(requests.put)
    delete = awaitable(requests.delete)
    delete_existing = awaitable(requests.delete_existing)
    put_many = bulk.writing_async(bulk.put_many)
    delete_many = bulk.writing_async(bulk.delete_many)
    delete_range = awaitable(bulk.delete_range)
    delete_prefix = awaitable(bulk.delete_prefix)
    increment = awaitable(requests.increment)
    append = awaitable(requests.append)
    touch = awaitable(requests.touch)
    batch = awaitable(requests.batch)
    execute = awaitable(requests.execute)
    scan = iterating_async(scan)
    scan_page = awaitable(requests.scan_page)
    page = awaitable(requests.page)
    count = awaitable(requests.count)
    create_table = awaitable(requests.create_table)
    drop_table = awaitable(requests.drop_table)
    tables = awaitable(requests.tables)
    ping = awaitable(requests.ping)
    reload_tls = awaitable(requests.reload_tls)
    consume = consume_async

    async def transact(self, body: Callable[[AsyncTransaction], Awaitable[T]], *, timeout: Seconds | None = None) -> T:
        """As Client.transact(), for a coroutine function."""
        return await transact_async(self, body, timeout)

    def watch(self, table: str, *, prefix: KeyData = b"", cursor: Data | None = None, initial: bool = False,
              timeout: Seconds | None = None) -> AsyncWatch:
        """As Client.watch(). The watch has started once `async with` has entered it, or it has been awaited."""
        return AsyncWatch(self, table, prefix, cursor, initial, timeout)

    def lock(self, table: str, key: AnyKey, *, ttl: Seconds = 15, wait: Seconds | None = None,
             owner: str | None = None, request_timeout: Seconds | None = None) -> AsyncLock:
        """As Client.lock(), for `async with`."""
        return AsyncLock(self, table, key, ttl, wait, owner, request_timeout)

    def election(self, table: str, key: AnyKey, *, value: str | None = None, ttl: Seconds = 15) -> AsyncElection:
        """As Client.election()."""
        return AsyncElection(self, table, key, value, ttl)

    async def close(self) -> None:
        """As Client.close()."""
        if closing := self._close():
            await closing.wait_async()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
