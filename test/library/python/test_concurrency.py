"""One client with thousands of watches or transactions. WATCHES sets the number of watches."""

import asyncio
import os

import pytest

import cantle
from cantle import Op

WATCHES = int(os.environ.get("WATCHES", 1000))


async def next_event(watch):
    return await asyncio.wait_for(anext(watch), 60)


@pytest.mark.parametrize("table", ["plain", "hashed", "pushed"])
def test_a_watch_that_has_not_started_reports_the_next_write_of_its_client(cantle_cluster, db, key, table):
    async def main():
        async with cantle_cluster.async_client(timeout=60) as client:
            await client.put(table, key, "caches the map")
            for i in range(10):
                name = f"{key}{i}/"
                watch = client.watch(table, prefix=name)
                if i % 2 and table != "pushed":  # the first key is in another table
                    await client.execute([Op.put("hashed", key, "v"), Op.put(table, name, "v")])
                else:
                    await client.put(table, name, "v")
                assert (await next_event(watch)).name == name
                watch.close()

    asyncio.run(main())


def test_many_watches_get_their_events_while_others_open_and_close(cantle_cluster, db, key):
    async def main():
        async with cantle_cluster.async_client(max_pending=64, timeout=60) as client:
            names = [f"{key}{i}/" for i in range(WATCHES)]

            async def open_watch(name):
                return await client.watch("plain", prefix=name)

            watches = await asyncio.gather(*map(open_watch, names))
            for step in range(4):
                for i in range(step % 2, WATCHES, 2):
                    watches[i].close()
                watches[step % 2::2] = await asyncio.gather(*map(open_watch, names[step % 2::2]))
                events = asyncio.gather(*map(next_event, watches))
                await asyncio.sleep(0)
                for first in range(0, WATCHES, 500):
                    await client.execute([Op.put("plain", name, str(step)) for name in names[first:first + 500]])
                assert [(event.name, event.text) for event in await events] == [(name, str(step)) for name in names]

    asyncio.run(main())


# The writes fill a connection in the first case, and the client's pending requests in the second.
@pytest.mark.parametrize("writes, max_pending", [(1500, 4096), (100, 16)])
def test_a_commit_passes_the_requests_that_wait_for_its_reservation(cantle_cluster, db, key, writes, max_pending):
    runs, waiting = [], []

    async def main():
        async with cantle_cluster.async_client(max_pending=max_pending, timeout=60) as client:
            async def body(txn):
                runs.append(await txn.get("plain", key))
                if len(runs) == 2:
                    await asyncio.sleep(2)  # the next run then reserves for 4 seconds
                if len(runs) <= 2:
                    db.increment("plain", key)
                elif len(runs) == 3:
                    waiting.extend(asyncio.create_task(client.increment("plain", key)) for _ in range(writes))
                    await asyncio.sleep(0.1)
                    await txn.get("plain", key + "other")
                txn.put("plain", key, "1000")

            await client.transact(body)
            await asyncio.gather(*waiting)

    asyncio.run(main())
    assert (len(runs), db.get("plain", key).text) == (3, str(1000 + writes))


def test_thousands_of_transactions_commit_and_the_client_keeps_its_lock(cantle_cluster, db, key):
    items, tasks = 20, 2000

    @cantle.transactional
    async def add(txn, name):
        txn.put("plain", name, str(int((await txn.get("plain", name)).value) + 1))

    async def main():
        async with cantle_cluster.async_client(timeout=60) as client:
            await client.execute([Op.put("plain", f"{key}{item}", "0") for item in range(items)])
            async with client.lock("hashed", key) as lock:
                await asyncio.gather(*(add(client, f"{key}{task % items}") for task in range(tasks)))
                assert lock.held

    asyncio.run(main())
    assert [record.text for record in db.scan("plain", prefix=key)] == [str(tasks // items)] * items
