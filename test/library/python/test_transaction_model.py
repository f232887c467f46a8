"""Compares random transaction bodies with an in-memory model. SEED and SEEDS select other seeds."""
import contextlib
import math
import os
import random
import time
from dataclasses import dataclass, replace

import pytest

import cantle
from cantle import Op

HOUR = 3600
DEFAULT_HOURS = {"plain": None, "hashed": None, "timed": 100}
TTLS = [None, None, 10 * HOUR, 20 * HOUR, math.inf]


@dataclass(frozen=True)
class Row:
    value: bytes
    hours: int | None  # until it expires
    version: str = ""


def row_of(record):
    return record and Row(record.value, record.expires and round((record.expires - time.time()) / HOUR), record.version)


class Abort(Exception):
    pass


class Run:
    """Makes random calls on a transaction, and on a dict that says what each must return."""

    def __init__(self, seed, prefix, keys, stored):
        self.random, self.prefix, self.keys, self.stored = random.Random(seed), prefix, keys, stored
        self.tables = self.random.sample(sorted(keys), self.random.randint(1, 2))
        self.rows, self.checks_hold = dict(stored), True

    def body(self, txn, depth=0):
        steps = [self.write] * 4 + [self.get, self.scan, self.pop, self.check, self.clear]
        steps += [self.nest] * (depth < 3)
        for _ in range(self.random.randint(1, 6 if depth else 25)):
            table = self.random.choice(self.tables)
            self.random.choice(steps)(txn, table, self.random.choice(sorted(self.keys[table])), depth)
        if self.random.random() < (0.5 if depth else 0.1):
            raise Abort

    def nest(self, txn, table, key, depth):
        before = dict(self.rows), self.checks_hold
        try:
            cantle.transactional(self.body)(txn, depth + 1)
        except Abort:
            self.rows, self.checks_hold = before

    def write(self, txn, table, key, depth):
        kind = self.random.choice(["put", "keep_ttl", "increment", "append", "delete"])
        number, ttl = self.random.randint(1, 9), self.random.choice(TTLS)
        old, value = self.rows.pop((table, key), None), b"%d" % number
        if kind == "delete":
            return txn.delete(table, key)
        if kind == "increment":
            txn.increment(table, key, number, ttl=ttl)
            value = b"%d" % (number + (int(old.value) if old else 0))
        elif kind == "append":
            txn.append(table, key, value, ttl=ttl)
            value = (old.value if old else b"") + value
        else:
            txn.put(table, key, value, ttl=ttl, keep_ttl=kind == "keep_ttl")
        hours = DEFAULT_HOURS[table] if ttl is None else None if ttl == math.inf else ttl // HOUR
        self.rows[table, key] = Row(value, old.hours if old and kind != "put" else hours)

    def clear(self, txn, table, key, depth):
        end = self.random.choice([other for other in [*self.keys[table], self.prefix + "~"] if other > key])
        txn.delete_range(table, begin=key, end=end)
        self.rows = {name: row for name, row in self.rows.items() if name[0] != table or not key <= name[1] < end}

    def reader(self, txn):
        return self.random.choice([txn, txn.snapshot])

    def get(self, txn, table, key, depth):
        row, size = self.rows.get((table, key)), self.random.randint(0, 2)
        if self.random.random() < 0.5:
            head = txn.head(table, key, size)
            assert row_of(head) == (row and replace(row, value=row.value[:size]))
            assert (head and head.length) == (row and len(row.value))
        elif size == 0:
            assert row_of(self.reader(txn).get(table, key)) == row
        else:
            keys = self.random.choices(sorted(self.keys[table]), k=3)
            found = self.reader(txn).get_many(table, keys)
            assert [row_of(record) for record in found] == [self.rows.get((table, k)) for k in keys]

    def compare_scan(self, txn, table, begin, limit, reverse, keys_only):
        keys = [key for key in self.keys[table] if key >= begin and (table, key) in self.rows]
        keys = (keys[::-1] if reverse else keys)[:limit]
        rows = [replace(self.rows[table, key], value=b"") if keys_only else self.rows[table, key] for key in keys]
        found = self.reader(txn).scan(table, begin=begin, end=self.prefix + "~", limit=limit, reverse=reverse,
                                      keys_only=keys_only)
        assert [(record.name, row_of(record)) for record in found] == list(zip(keys, rows))
        return keys

    def scan(self, txn, table, key, depth):
        self.compare_scan(txn, table, self.random.choice([self.prefix, key]), self.random.choice([None, 1, 2, 3]),
                          table != "hashed" and self.random.random() < 0.5, self.random.random() < 0.3)

    def pop(self, txn, table, key, depth):
        reverse = table != "hashed" and self.random.random() < 0.3
        for _ in range(2):
            for first in self.compare_scan(txn, table, self.prefix, 1, reverse, False):
                txn.delete(table, first)
                del self.rows[table, first]

    def check(self, txn, table, key, depth):
        row, stored = self.rows.get((table, key)), self.stored.get((table, key))
        number = int(row.value) if row else 0
        version = stored.version if stored else "1" * 40
        checks = [(Op.check(table, key, exists=True), bool(row)), (Op.check(table, key, exists=False), not row),
                  (Op.check(table, key, version=version), bool(row) and row.version == version)]
        for guess in {number, number + 1, int(stored.value) if stored else 0}:
            checks += [(Op.check(table, key, value=str(guess)), bool(row) and guess == number),
                       (Op.check_number(table, key, least=guess), number >= guess),
                       (Op.check_number(table, key, most=guess), number <= guess)]
        holds = self.random.random() < 0.85
        txn.check(self.random.choice([op for op, outcome in checks if outcome == holds]))
        self.checks_hold &= holds


def contents(db, prefix):
    return {(table, r.name): row_of(r) for table in DEFAULT_HOURS for r in db.scan(table, prefix=prefix)}


def without_versions(rows):
    return {name: replace(row, version="") for name, row in rows.items()}


def compare_with_model(db, prefix, seed):
    rng, runs = random.Random(-seed), []
    db.execute([Op.put(table, f"{prefix}{n}", str(rng.randint(1, 99)), ttl=rng.choice(TTLS))
                for table in DEFAULT_HOURS for n in range(6)])
    names = list(contents(db, prefix))
    keys = {table: [key for in_table, key in names if in_table == table] for table in DEFAULT_HOURS}  # in scan order
    db.execute([Op.delete(*name) for name in rng.sample(sorted(names), 6)])
    stored = contents(db, prefix)

    def body(txn):
        runs.append(Run(seed, prefix, keys, stored))
        runs[-1].body(txn)

    outcome = "raised"
    with contextlib.suppress(Abort):
        try:
            db.transact(body)
            outcome = "committed"
        except cantle.ConditionFailed:
            outcome = "failed"
        assert runs[-1].checks_hold == (outcome == "committed")
    expected = runs[-1].rows if outcome == "committed" else stored
    assert without_versions(contents(db, prefix)) == without_versions(expected)
    return outcome


@pytest.fixture
def timed(db):
    db.create_table("timed", options={"ttl": "100h"})
    yield
    db.drop_table("timed")


def test_random_bodies_match_the_model(db, key, timed):
    first, count = int(os.environ.get("SEED", 1)), int(os.environ.get("SEEDS", 100))
    outcomes = set()
    for seed in range(first, first + count):
        try:
            outcomes.add(compare_with_model(db, f"{key}{seed}/", seed))
        except AssertionError as error:
            raise AssertionError(f"repeat with SEED={seed} SEEDS=1") from error
    assert count < 100 or outcomes == {"committed", "failed", "raised"}
