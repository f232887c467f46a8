#!/usr/bin/python3
"""Prints the median times of a put, an uncontended lock and a handover; see ../README.md.

    PYTHONPATH=build/release/python cantle-local run -- test/bench/python/locks.py [ROUNDS]
"""
import statistics
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import cantle

ROUNDS = int(sys.argv[1]) if len(sys.argv) > 1 else 200
HOLD_SECONDS = 0.03


def timed(action: Callable[[], object]) -> float:
    start = time.perf_counter()
    action()
    return time.perf_counter() - start


def take(db: cantle.Client, table: str) -> float:
    with db.lock(table, "lock"):
        return time.perf_counter()


def measure(db: cantle.Client, rival: cantle.Client, pool: ThreadPoolExecutor, table: str) -> list[float]:
    """The second put follows a pause, as a handover does, because idle processes take longer to answer."""
    put = timed(lambda: db.put(table, "key", "value"))
    uncontended = timed(lambda: take(db, table))
    time.sleep(HOLD_SECONDS)
    idle_put = timed(lambda: db.put(table, "key", "value"))
    with db.lock(table, "lock"):
        waiter = pool.submit(take, rival, table)
        time.sleep(HOLD_SECONDS)
        released = time.perf_counter()
    return [put, uncontended, idle_put, waiter.result() - released]


def main() -> None:
    with cantle.Client() as db, cantle.Client() as rival, ThreadPoolExecutor(1) as pool:
        for keyspace in "range", "hash":
            table = "locks-" + keyspace
            db.create_table(table, keyspace=keyspace)
            rounds = [measure(db, rival, pool, table) for _ in range(ROUNDS)]
            for name, times in zip(["put", "lock and release", "put after a pause", "handover"], zip(*rounds)):
                print(f"{keyspace:6} {name:18} {statistics.median(times) * 1000:8.2f} ms")
            db.drop_table(table)


if __name__ == "__main__":
    main()
