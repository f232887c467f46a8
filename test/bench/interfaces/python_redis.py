"""The jobs with redis-py, for Valkey and respgate. interfaces.py derives the blocking version from this text."""
import itertools
import random

import redis.asyncio
from trial import WORKERS, check, chunks


async def run(job, t):
    db = redis.asyncio.Redis(host=t.store.host, port=t.store.port, db=t.store.database(t.table), socket_timeout=120)
    try:
        await db.get(t.key)  # connects
        return await job(db, t)
    finally:
        await db.connection_pool.disconnect()


async def get(db, t):
    for key, value in t.loop(t.any_pairs()):
        check(await db.get(key) == value)


async def get_parallel(db, t):
    async def one(pair):
        check(await db.get(pair[0]) == pair[1])
    await t.in_tasks(one, t.any_pairs())


async def get_many(db, t):
    for keys, values in t.loop(t.any_groups(100), 100):
        check(await db.mget(keys) == values)


async def key_pages(db, size, match=None):
    cursor = None
    while cursor != 0:
        cursor, keys = await db.scan(cursor or 0, match, size)
        if keys:
            yield keys


async def scan(db, t):
    for _ in t.loop(each=t.size):
        found = {}
        async for keys in key_pages(db, 1000):
            found.update(zip(keys, await db.mget(keys)))
    return found


async def scan_first(db, t):
    for _ in t.loop():
        key = await anext(db.scan_iter())
        check(await db.get(key) == t.records[key])


async def scan_one(db, t):
    first = min(t.pairs)
    for _ in t.loop():
        [key] = await db.zrangebylex("index", "-", "+", 0, 1)
        check((key, await db.get(key)) == first)


async def count(db, t):
    for _ in t.loop():
        check(await db.dbsize() == t.size)


async def count_range(db, t):
    for _ in t.loop():
        check(await db.zlexcount("index", "[k0", "(k1") == t.in_range)


async def pages(db, t):
    after = b"-"
    for expected in t.loop(chunks(sorted(t.pairs), 20), 20):
        keys = await db.zrangebylex("index", after, "+", 0, 20)
        check(list(zip(keys, await db.mget(keys))) == expected)
        after = b"(" + keys[-1]


async def watch(db, t):
    for _ in t.loop(each=t.size):
        found, position = {}, 0
        while len(found) < t.size:
            [(_, events)] = await db.xread({"changes": position}, 1000)
            for position, fields in events:
                found.update(fields)
    return found


async def put(db, t, **options):
    for key, value in t.loop(t.fresh):
        await db.set(key, value, **options)


async def put_parallel(db, t):
    await t.in_tasks(lambda pair: db.set(*pair), iter(t.fresh))


async def put_ttl(db, t):
    await put(db, t, ex=3600)
    check(await db.ttl(t.fresh[0][0]) > 0)


async def put_new(db, t):
    await put(db, t, nx=True)


async def notify(db, t):
    async with db.pubsub() as events:
        await events.subscribe(t.key)
        await events.get_message(timeout=30)
        for key, value in t.loop(t.fresh):
            await db.pipeline().set(key, value).publish(t.key, key).execute()
            check((await events.get_message(timeout=30))["data"] == key)


async def increment(db, t):
    for _ in t.loop():
        await db.incr(t.key)


async def append(db, t):
    for n in t.loop():
        check(await db.append(t.key, "a") == n + 1)


async def add_one(db, t):
    async def body(txn):
        value = await txn.get(t.key)
        txn.multi()
        txn.set(t.key, int(value or 0) + 1)
    await db.transaction(body, t.key)


async def update(db, t):
    for _ in t.loop():
        await add_one(db, t)


async def hot_update(db, t):
    await t.in_tasks(lambda _: add_one(db, t), itertools.count(), t.size // 500)


async def hot_keys(db, t):
    other = t.key + b"/other"
    await t.in_tasks(lambda _: db.pipeline().incr(t.key).incr(other).execute(), itertools.count(), t.size // 100)
    check(int(await db.get(other)) == t.done)


async def update_many(db, t):
    async def body(txn):
        for key, value in zip(keys, values):
            check(await txn.get(key) == value)
        txn.multi()
        txn.mset(dict(zip(keys, values))).incr(t.key, each)
    each = min(t.size // 100, 1000)
    for keys, values in t.loop(t.any_groups(each), each):
        await db.transaction(body, *keys)


async def lock(db, t):
    for _ in t.loop():
        async with db.lock(t.key, timeout=15) as taken:
            check(taken.local.token)
    check(await db.get(t.key) is None, "the lock was released")


async def lock_parallel(db, t, workers=WORKERS):
    async def one(_):
        async with db.lock(t.key + b"/lock", timeout=15, sleep=0.01):
            await db.set(t.key, int(await db.get(t.key) or 0) + 1)
    await t.in_tasks(one, itertools.count(), workers)


async def lock_crowd(db, t):
    await lock_parallel(db, t, t.size // 500)


async def election(db, t):
    write = db.register_script("if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('incr', KEYS[2]) end")
    for _ in t.loop():
        async with db.lock(t.key + b"/leader", timeout=15) as term:
            await write([term.name, t.key], [term.local.token])


async def batches(db, t):
    groups = chunks(t.fresh, 1000)
    with t.timed(t.size):
        for pairs in groups:
            await db.mset(dict(pairs))


put_many = batches


async def put_atomically(db, pairs):
    txn = db.pipeline()
    for part in chunks(pairs, 1000):
        txn.mset(dict(part))
    await txn.execute()


async def transaction(db, t):
    for pairs in t.loop(chunks(t.fresh, t.size // 10), t.size // 10):
        await put_atomically(db, pairs)


async def transaction_all(db, t):
    pairs = t.fresh
    with t.timed(t.size):
        await put_atomically(db, pairs)


async def delete(db, t):
    for key in t.loop(t.keys):
        await db.delete(key)


async def delete_many(db, t):
    with t.timed(t.size):
        check(sum([await db.delete(*keys) for keys in chunks(t.keys, 1000)]) == t.size)


async def delete_range(db, t):
    with t.timed(t.size):
        check(sum([await db.delete(*keys) async for keys in key_pages(db, 1000, "k*")]) == t.size)


async def tuple_load(db, t):
    groups, added = chunks(t.pairs, 20), 0
    with t.timed(t.size):
        for part in chunks(list(enumerate(groups)), 50):
            pipeline = db.pipeline(transaction=False)
            for n, pairs in part:
                pipeline.hset(f"user:{n}", mapping=dict(pairs))
            added += sum(await pipeline.execute())
    check(added == t.size)
    return groups


async def tuple_scan(db, t):
    groups = list(enumerate(map(dict, await tuple_load(db, t))))
    for n, expected in t.loop(random.sample(groups, len(groups)), 20):
        check(await db.hgetall(f"user:{n}") == expected)


async def box(db, t):
    points, centres = t.grid()
    for part in chunks(list(points.items()), 1000):
        await db.geoadd("points", [word for name, point in part for word in (*point, name)])
    for x, y in t.loop(centres, 100):  # 0.1 degrees are 11,120 m
        check(len(set(await db.geosearch("points", longitude=x, latitude=y, width=11120, height=11120))) == 100)


async def push_all(db, values):
    for part in chunks(list(values), 1000):
        await db.rpush("queue", *part)


async def queue_pop(db, t):
    waiting = [value for _, value in t.pairs[:2000]]
    await push_all(db, [*t.records.values(), *waiting])
    await db.ltrim("queue", t.size, -1)
    for value in t.loop(waiting):
        check(await db.lpop("queue") == value)


async def queue_workers(db, t):
    async def one(_):
        waiting.remove(await db.lpop("queue"))
    waiting = set(t.records.values())
    await push_all(db, waiting)
    await t.in_tasks(one, iter(range(t.size // 2)))
    check(await db.llen("queue") == len(waiting))


async def consume(db, t):
    async def apply(txn):
        for _, events in await txn.xread({"changes": await txn.get("checkpoint") or 0}, 1000):
            txn.multi()
            txn.incr(t.key, len(events)).set("checkpoint", events[-1][0])
    with t.timed(t.size):
        while await db.transaction(apply, "checkpoint"):
            pass


async def hash_load(db, t):
    with t.timed(t.size):
        check(sum([await db.hset("hash", mapping=dict(pairs)) for pairs in chunks(t.pairs, 1000)]) == t.size)


async def hash_read(db, t):
    await hash_load(db, t)
    for _ in t.loop(each=t.size):
        found = {field: value async for field, value in db.hscan_iter("hash", count=1000)}
    return found


async def set_load(db, t):
    with t.timed(t.size):
        check(sum([await db.sadd("set", *keys) for keys in chunks(t.keys, 1000)]) == t.size)


async def field_ttl_load(db, t):
    with t.timed(t.size):
        for pairs in chunks(t.pairs, 1000):
            await db.execute_command("HSETEX", "hash", "EX", 3600, "FIELDS", len(pairs), *itertools.chain(*pairs))
    check(await db.hlen("hash") == t.size)
    check(min(await db.execute_command("HTTL", "hash", "FIELDS", 100, *t.keys[-100:])) > 0)


async def field_ttl_expire(db, t):
    await hash_load(db, t)
    with t.timed(t.size):
        for keys in chunks(t.keys, 1000):
            check(await db.execute_command("HPEXPIRE", "hash", 1, "FIELDS", len(keys), *keys) == [1] * len(keys))
        while await db.hget("hash", t.keys[-1]):
            pass
    t.store.wait_until(lambda: not t.store.client(t.table).exists("hash"))
