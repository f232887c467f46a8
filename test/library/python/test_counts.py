"""Servers remember counts, and every kind of change still shows in the next one."""
import random
import time

import pytest
import redis

from cantle.testing import Cluster


@pytest.fixture(scope="module")
def cluster():
    with Cluster("--servers", "3", "--mdservers", "1", "--resp") as cluster:
        yield cluster


@pytest.mark.parametrize("keyspace", ["range", "hash"])
def test_counts_follow_writes_expiries_a_split_and_a_failover(cluster, keyspace):
    dice, keys = random.Random(5), {f"{n:05}" for n in range(0, 40000, 2)}
    with cluster.client(timeout=60) as db:
        db.create_table(keyspace, keyspace=keyspace)
        db.put_many(keyspace, ((key, "v") for key in keys))
        for step in range(30):
            changed = [f"{dice.randrange(40000):05}" for _ in range(dice.choice([1, 5, 300]))]
            if dice.random() < 0.5:
                db.put_many(keyspace, ((key, "w") for key in changed))
                keys.update(changed)
            else:
                db.delete_many(keyspace, changed)
                keys.difference_update(changed)
            if step == 8 and keyspace == "range":
                cluster.run("splitter", "split", keyspace, "key:25000", "--at", "25000")
            if step % 10 == 5:
                db.put(keyspace, "10000+", "", ttl=2)
                assert db.count(keyspace) in (len(keys), len(keys) + 1)
                while db.get(keyspace, "10000+"):
                    time.sleep(0.1)
            if step in (12, 22):
                cluster.kill(f"p{step // 10}")
                cluster.start(f"p{step // 10}")
            assert db.count(keyspace) == len(keys), step
            for prefix in "1", "2":
                assert db.count(keyspace, prefix=prefix) == sum(key[0] == prefix for key in keys), step
    assert cluster.run("partc", "count", keyspace).split()[-1] == str(len(keys))


def test_dbsize_counts_neither_pages_nor_other_databases(cluster):
    first, second = (redis.Redis.from_url(cluster.environment["CANTLE_RESP"], db=db) for db in (0, 1))
    for start in range(0, 8000, 1000):
        first.mset({f"a{n}": "" for n in range(start, start + 1000)})
        second.mset({f"b{n}": "" for n in range(start, start + 700)})
    first.hset("paged", mapping={f"field{n}": "v" * 100 for n in range(2000)})
    first.set("long" * 1000, "")
    for deleted in range(3):
        assert (first.dbsize(), second.dbsize()) == (8002 - deleted, 5600)
        first.delete(f"a{deleted}")
