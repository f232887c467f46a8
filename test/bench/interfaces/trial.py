"""The data and the clock of one measurement. cpp/trial.h is the same for C++."""
import asyncio
import base64
import contextlib
import itertools
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from resource import RUSAGE_CHILDREN, getrusage

VALUE_SIZES = {20: 50, 100: 45, 900: 5}  # bytes: percent. The mean is 100 bytes.
WORKERS = 8
CHECKED_KEYS = 2000


def check(condition, what="an answer"):
    if not condition:
        raise AssertionError(f"wrong result: {what}")


def new_records(count):
    """Returns pairs with random keys. They are plain text, so that every interface can send them unescaped."""
    sizes = random.choices(list(VALUE_SIZES), list(VALUE_SIZES.values()), k=count)
    text = base64.b64encode(os.urandom(sum(sizes)), b"xy")
    return [(b"k%015x" % random.getrandbits(60), text[end - size:end])
            for size, end in zip(sizes, itertools.accumulate(sizes))]


def chunks(items, size):
    return [items[start:start + size] for start in range(0, len(items), size)]


def cpu_seconds():
    return time.process_time() + sum(getrusage(RUSAGE_CHILDREN)[:2])


class Trial:
    """A job gets this as `t`, and times its work with one of timed(), loop(), in_tasks() and in_threads()."""

    def __init__(self, job, store, table, records, seconds):
        self.job, self.store, self.table, self.limit = job, store, table, seconds
        self.records, self.keys, self.pairs, self.size = records, list(records), list(records.items()), len(records)
        self.key = b"x" + new_records(1)[0][0]  # for a counter or a lock
        self.done = 0  # records handled, with those of the warm-up
        self.result = None  # records timed, seconds, and the client's CPU seconds

    @cached_property
    def fresh(self):
        return new_records(self.size)

    @cached_property
    def in_range(self):
        return sum(key.startswith(b"k0") for key in self.records)

    def any_pairs(self):
        return itertools.cycle(random.sample(self.pairs, min(self.size, 20_000)))

    def any_groups(self, size):
        """Returns an endless iterator of lists of keys, each with the list of their values."""
        groups = chunks(random.sample(self.keys, self.size), size)
        return itertools.cycle([(keys, [self.records[key] for key in keys]) for keys in groups])

    def check_values(self, pairs):
        pairs = random.sample(pairs[:-1], min(len(pairs) - 1, CHECKED_KEYS)) + pairs[-1:]
        check(self.store.read(self.table, [key for key, _ in pairs]) == [value for _, value in pairs], "stored values")

    @contextlib.contextmanager
    def timed(self, records=0):
        before, cpu, began = self.done, cpu_seconds(), time.perf_counter()
        self.deadline = began + self.limit
        yield
        self.done += records
        self.result = self.done - before, time.perf_counter() - began, cpu_seconds() - cpu

    def loop(self, items=None, each=1):
        """Yields one item to warm up, and then at least one more, until the time limit. An item is `each` records."""
        items = itertools.count() if items is None else iter(items)
        yield next(items)
        self.done += each
        with self.timed():
            for item in items:
                yield item
                self.done += each
                if time.perf_counter() > self.deadline:
                    break

    async def in_tasks(self, operation, items, workers=WORKERS):
        async def work():
            count = 0
            for count, item in enumerate(items, 1):
                await operation(item)
                if time.perf_counter() > self.deadline:
                    break
            return count
        await asyncio.gather(*map(operation, itertools.islice(items, workers)))  # opens the connections
        self.done = workers
        with self.timed():
            self.done += sum(await asyncio.gather(*(work() for _ in range(workers))))

    def in_threads(self, operation, items, workers=WORKERS):
        def work(_):
            count = 0
            for count, item in enumerate(items, 1):
                operation(item)
                if time.perf_counter() > self.deadline:
                    break
            return count
        with ThreadPoolExecutor(workers) as pool:
            self.done = len(list(pool.map(operation, itertools.islice(items, workers))))
            with self.timed():
                self.done += sum(pool.map(work, range(workers)))

    def grid(self):
        """Returns points 0.01 degrees apart, by name, and an endless iterator of the centres of boxes of 100."""
        side = int(self.size ** 0.5)
        points = {b"%d" % n: (n % side / 100, n // side / 100) for n in range(side * side)}
        centres = [[(random.randrange(side - 9) + 4.5) / 100 for _ in "xy"] for _ in range(1000)]
        return points, itertools.cycle(centres)
