"""The jobs with cantle's Python package. interfaces.py derives the blocking version from this text."""
import itertools
import random

import cantle
from trial import WORKERS, check, chunks


async def run(job, t):
    async with cantle.AsyncClient(t.store.endpoints, timeout=60) as db:
        await db.get(t.table, t.key)  # connects
        return await job(db, t)


async def get(db, t):
    for key, value in t.loop(t.any_pairs()):
        check((await db.get(t.table, key)).value == value)


async def get_parallel(db, t):
    async def one(pair):
        check((await db.get(t.table, pair[0])).value == pair[1])
    await t.in_tasks(one, t.any_pairs())


async def get_many(db, t):
    for keys, values in t.loop(t.any_groups(100), 100):
        check([record.value for record in await db.get_many(t.table, keys)] == values)


async def scan(db, t):
    for _ in t.loop(each=t.size):
        found = {record.key: record.value async for record in db.scan(t.table)}
    return found


async def scan_first(db, t, limit=None):
    first = min(t.pairs)
    for _ in t.loop():
        records = db.scan(t.table, limit=limit)
        record = await anext(records)
        await records.aclose()
        check((record.key, record.value) == first)


async def scan_one(db, t):
    await scan_first(db, t, limit=1)


async def count(db, t):
    for _ in t.loop():
        check(await db.count(t.table) == t.size)


async def count_range(db, t):
    for _ in t.loop():
        check(await db.count(t.table, prefix="k0") == t.in_range)


async def pages(db, t):
    token = None
    for expected in t.loop(chunks(sorted(t.pairs), 20), 20):
        page = await db.page(t.table, size=20, token=token)
        check([(record.key, record.value) for record in page.records] == expected)
        token = page.next


async def watch(db, t):
    for _ in t.loop(each=t.size):
        found = {}
        async with db.watch(t.table, cursor=t.store.cursor) as events:
            async for event in events:
                found[event.key] = event.value
                if len(found) == t.size:
                    break
    return found


async def put(db, t, **options):
    for key, value in t.loop(t.fresh):
        await db.put(t.table, key, value, **options)


async def put_parallel(db, t):
    await t.in_tasks(lambda pair: db.put(t.table, *pair), iter(t.fresh))


async def put_ttl(db, t):
    await put(db, t, ttl=3600)
    check((await db.get(t.table, t.fresh[0][0])).expires)


async def put_new(db, t):
    await put(db, t, if_exists=False)


async def notify(db, t):
    async with db.watch(t.table) as events:
        for key, value in t.loop(t.fresh):
            await db.put(t.table, key, value)
            check((await anext(events)).key == key)


async def increment(db, t):
    for _ in t.loop():
        await db.increment(t.table, t.key)


async def append(db, t):
    for n in t.loop():
        check(await db.append(t.table, t.key, "a") == n + 1)


async def add_one(db, t):
    async def body(txn):
        record = await txn.get(t.table, t.key)
        txn.put(t.table, t.key, b"%d" % (int(record.value) + 1 if record else 1))
    await db.transact(body)


async def update(db, t):
    for _ in t.loop():
        await add_one(db, t)


async def hot_update(db, t):
    await t.in_tasks(lambda _: add_one(db, t), itertools.count(), t.size // 500)


async def hot_keys(db, t):
    other = t.table + "_other"
    await db.create_table(other)
    both = [cantle.Op.increment(table, t.key) for table in (t.table, other)]
    await t.in_tasks(lambda _: db.execute(both), itertools.count(), t.size // 100)
    check(int((await db.get(other, t.key)).value) == t.done)
    await db.drop_table(other)


async def update_many(db, t):
    async def body(txn):
        for key, value in zip(keys, values):
            check((await txn.get(t.table, key)).value == value)
            txn.put(t.table, key, value)
        txn.increment(t.table, t.key, each)
    each = min(t.size // 100, 1000)
    for keys, values in t.loop(t.any_groups(each), each):
        await db.transact(body)


async def lock(db, t):
    for _ in t.loop():
        async with db.lock(t.table, t.key) as taken:
            check(taken.held)
    check(await db.get(t.table, t.key) is None, "the lock was released")


async def lock_parallel(db, t, workers=WORKERS):
    async def one(_):
        async with db.lock(t.table, t.key + b"/lock"):
            record = await db.get(t.table, t.key)
            await db.put(t.table, t.key, b"%d" % (int(record.value) + 1 if record else 1))
    await t.in_tasks(one, itertools.count(), workers)


async def lock_crowd(db, t):
    await lock_parallel(db, t, t.size // 500)


async def election(db, t):
    async def write(txn):
        txn.increment(t.table, t.key)

    async def lead(term):
        await term.transact(write)
    for _ in t.loop():
        await db.election(t.table, t.key + b"/leader").run(lead)


async def batches(db, t):
    groups = chunks(t.fresh, 1000)
    with t.timed(t.size):
        for pairs in groups:
            await db.batch([cantle.Op.put(t.table, key, value) for key, value in pairs])


async def put_many(db, t):
    pairs = t.fresh
    with t.timed(t.size):
        check(await db.put_many(t.table, pairs) == t.size)


async def put_atomically(db, t, pairs):
    async def body(txn):
        for key, value in pairs:
            txn.put(t.table, key, value)
    await db.transact(body)


async def transaction(db, t):
    for pairs in t.loop(chunks(t.fresh, t.size // 10), t.size // 10):
        await put_atomically(db, t, pairs)


async def transaction_all(db, t):
    pairs = t.fresh
    with t.timed(t.size):
        await put_atomically(db, t, pairs)


async def delete(db, t):
    for key in t.loop(t.keys):
        await db.delete(t.table, key)


async def delete_many(db, t):
    with t.timed(t.size):
        check(await db.delete_many(t.table, t.keys) == t.size)


async def delete_range(db, t):
    with t.timed(t.size):
        check(await db.delete_range(t.table, prefix="k") == t.size)


async def tuple_load(db, t):
    groups = chunks(t.pairs, 20)
    records = ((("user", n, key), value) for n, pairs in enumerate(groups) for key, value in pairs)
    with t.timed(t.size):
        await db.put_many(t.table, records)
    check(await db.count(t.table, prefix=("user",)) == t.size)
    return groups


async def tuple_scan(db, t):
    groups = list(enumerate(map(dict, await tuple_load(db, t))))
    for n, expected in t.loop(random.sample(groups, len(groups)), 20):
        check({record.tuple[2]: record.value async for record in db.scan(t.table, prefix=("user", n))} == expected)


async def box(db, t):
    table, (points, centres) = t.table + "_points", t.grid()
    await db.create_table(table, keyspace="space:2")
    await db.put_many(table, ((cantle.Key(name, point), "") for name, point in points.items()))
    for x, y in t.loop(centres, 100):
        corners = (x - 0.05, y - 0.05), (x + 0.05, y + 0.05)
        check(len({record.key async for record in db.scan(table, box=corners)}) == 100)
    await db.drop_table(table)


async def queue_pop(db, t):
    async def pop(txn):
        [job] = await txn.scan(t.table, limit=1)
        txn.delete(t.table, job)
        return job.value
    waiting = t.pairs[:2000]
    await db.put_many(t.table, t.records)
    await db.put_many(t.table, ((b"l%08d" % n, value) for n, (_, value) in enumerate(waiting)))
    check(await db.delete_range(t.table, prefix="k") == t.size)
    for _, value in t.loop(waiting):
        check(await db.transact(pop) == value)


async def queue_workers(db, t):
    async def take(txn):
        job = await txn.get(t.table, random.choice(await txn.snapshot.scan(t.table, limit=32, keys_only=True)))
        if job:
            txn.delete(t.table, job)
        return job

    async def one(_):
        while not (job := await db.transact(take)):
            pass
        check(waiting.pop(job.key) == job.value)
    waiting = dict(t.records)
    await db.put_many(t.table, waiting)
    await t.in_tasks(one, iter(range(t.size // 2)))
    check(await db.count(t.table) == len(waiting))


async def consume(db, t):
    async def apply(txn, events):
        txn.increment(t.table, t.key, len(events))
    options = {"checkpoint": (t.table, "checkpoint"), "prefix": "k", "until_synced": True}
    await db.consume(t.table, apply, **options)
    await db.put_many(t.table, t.records)
    with t.timed(t.size):
        await db.consume(t.table, apply, **options)
