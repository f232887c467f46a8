#!/usr/bin/python3
"""Prints the rate and the client's CPU time for each kind of call of the Python package; see ../README.md.

    PYTHONPATH=build/release/python cantle-local run -- test/bench/python/calls.py [RECORDS [ROUNDS]]
"""
import asyncio
import itertools
import random
import statistics
import sys
import time
import uuid

import cantle

RECORDS = int(sys.argv[1]) if len(sys.argv) > 1 else 100_000
ROUNDS = int(sys.argv[2]) if len(sys.argv) > 2 else 3
CALLS, TASKS = 2000, 64
KEYS = [f"k{number:015}" for number in range(RECORDS)]
VALUE = random.Random(1).randbytes(100)


def chunks(items, size):
    return [items[start:start + size] for start in range(0, len(items), size)]


def jobs(db, table):
    """Yields a name, a number of records, and a function that handles as many."""
    sample = random.Random(2).choices(KEYS, k=CALLS * 25)
    with db.watch(table) as watch:
        cursor = watch.cursor

    def batches():
        return ([cantle.Op.put(table, key, VALUE) for key in keys] for keys in chunks(KEYS, 1000))

    def catch_up():
        with db.watch(table, cursor=cursor) as watch:
            return sum(1 for _ in itertools.islice(watch, RECORDS))

    def in_asyncio(work):
        async def run():
            async with cantle.AsyncClient() as client:
                return await work(client)
        return lambda: asyncio.run(run())

    async def load(client):
        return sum([len(await client.batch(ops)) for ops in batches()])

    async def get(client):
        async def task(keys):
            return sum([await client.get(table, key) is not None for key in keys])
        return sum(await asyncio.gather(*(task(sample[start:CALLS * 5:TASKS]) for start in range(TASKS))))

    yield "batches of 1,000", RECORDS, lambda: sum(len(db.batch(ops)) for ops in batches())
    yield "watch catching up", RECORDS, catch_up
    yield "full scan", RECORDS, lambda: sum(1 for _ in db.scan(table))
    yield "get 100 keys", len(sample), lambda: sum(all(db.get_many(table, keys)) * 100 for keys in chunks(sample, 100))
    yield "get", CALLS, lambda: sum(db.get(table, key) is not None for key in sample[:CALLS])
    yield "put", CALLS, lambda: sum(bool(db.put(table, key, VALUE)) for key in sample[:CALLS])
    yield "asyncio: batches of 1,000", RECORDS, in_asyncio(load)
    yield f"asyncio: get, {TASKS} tasks", CALLS * 5, in_asyncio(get)


def main():
    results = {}
    with cantle.Client(timeout=60) as db:
        for _ in range(ROUNDS):
            table = "calls_" + uuid.uuid4().hex[:8]
            db.create_table(table)
            for name, expected, job in jobs(db, table):
                began, cpu = time.perf_counter(), time.process_time()
                handled = job()
                assert handled == expected, (name, handled)
                results.setdefault(name, []).append((expected / (time.perf_counter() - began),
                                                     (time.process_time() - cpu) / expected * 1e6))
            db.drop_table(table)
    print(f"{'median of the rounds':28}{'records/s':>12}{'CPU µs each':>14}")
    for name, rounds in results.items():
        rate, cpu = map(statistics.median, zip(*rounds))
        print(f"{name:28}{rate:12,.0f}{cpu:14.2f}")


main()
