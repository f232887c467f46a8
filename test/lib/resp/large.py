"""Builds a list, a hash and a sorted set, reads every element back, and changes them throughout.

usage: large.py URL ELEMENTS
"""
import random
import sys

import bulk
from resp import Connection

CONNECTION, SIZE = Connection(sys.argv[1]), int(sys.argv[2])
NAMES = bulk.members(SIZE)
SCATTERED = random.Random(1).sample(range(SIZE), 2000)
VALUE_BYTES = 32


def call(*args):
    return bulk.checked(CONNECTION.call(*args))


def pipeline(commands):
    return [bulk.checked(reply) for reply in CONNECTION.pipeline(commands)]


def value(index):
    return NAMES[index].ljust(VALUE_BYTES)


def batches():
    return [range(SIZE)[start:start + bulk.BATCH] for start in range(0, SIZE, bulk.BATCH)]


def read_whole(command, elements):
    """The reply may exceed its limit, but must not exhaust the gateway's memory first."""
    kind, content = CONNECTION.call(*command)
    assert b"MiB" in content if kind == "-" else len(content) == elements, content[:200]


def check_list():
    assert call("llen", "list") == SIZE
    for batch in batches():
        assert call("lrange", "list", batch[0], batch[-1]) == [value(n) for n in batch]
    read_whole(["lrange", "list", 0, -1], SIZE)
    middle = SIZE // 2
    assert call("linsert", "list", "before", value(middle), "new") == SIZE + 1
    assert call("lrange", "list", middle, middle + 1) == [b"new", value(middle)]
    assert call("lrem", "list", 0, "new") == 1
    assert call("lmove", "list", "list", "left", "right") == value(0)
    assert call("rpoplpush", "list", "list") == value(0)
    pipeline([["lset", "list", n, n] for n in SCATTERED])
    assert pipeline([["lindex", "list", n] for n in SCATTERED]) == [b"%d" % n for n in SCATTERED]
    kept = call("lrange", "list", middle, middle + 999)
    call("ltrim", "list", middle, middle + 999)
    assert call("lrange", "list", 0, -1) == kept


def check_hash():
    assert call("hlen", "hash") == SIZE
    cursor, unseen = 0, set(NAMES)
    while cursor != b"0":
        cursor, page = call("hscan", "hash", cursor, "count", bulk.BATCH)
        for name, content in zip(page[::2], page[1::2]):
            unseen.remove(name)
            assert content == name.ljust(VALUE_BYTES)
    assert not unseen
    read_whole(["hgetall", "hash"], 2 * SIZE)
    old, new = [NAMES[n] for n in SCATTERED], [b"new%d" % n for n in range(10000)]
    assert call("hmget", "hash", *old) == [value(n) for n in SCATTERED]
    assert call("hdel", "hash", *old) == len(old)
    assert call("hset", "hash", *[name for name in new for _ in range(2)]) == len(new)
    assert call("hmget", "hash", *old, *new) == [None] * len(old) + new
    call("rename", "hash", "renamed")
    assert call("hlen", "renamed") == SIZE - len(old) + len(new)


def check_sorted_set():
    assert call("zcard", "zset") == SIZE
    for batch in batches():
        assert call("zrange", "zset", batch[0], batch[-1], "byscore") == [NAMES[n] for n in batch]
    read_whole(["zrange", "zset", 0, -1], SIZE)
    assert call("zrange", "zset", 0, 9, "rev") == NAMES[:-11:-1]
    assert call("zcount", "zset", 10, "+inf") == SIZE - 10
    assert pipeline([["zrank", "zset", NAMES[n]] for n in SCATTERED]) == SCATTERED
    moved = [NAMES[n] for n in SCATTERED]
    assert call("zadd", "zset", "ch", *[word for pair in enumerate(moved, -SIZE) for word in pair]) == len(moved)
    assert call("zpopmin", "zset", len(moved))[::2] == moved
    # This changes every page. It may exceed the limit of working memory, and must then remove nothing.
    thinned, left = set(NAMES[::50]) - set(moved), SIZE - len(moved)
    kind, content = CONNECTION.call("zrem", "zset", *thinned)
    assert b"MiB" in content if kind == "-" else int(content) == len(thinned), content
    left -= 0 if kind == "-" else len(thinned)
    top = call("zrange", "zset", -1000, -1)
    assert call("zremrangebyrank", "zset", 0, -1001) == left - 1000
    assert call("zrange", "zset", 0, -1) == top


def main():
    for kind in ("list", "hash", "zset"):
        bulk.load(CONNECTION, kind, kind, NAMES, VALUE_BYTES)
    check_list()
    check_hash()
    check_sorted_set()
    assert call("del", "list", "renamed", "zset") == 3


if __name__ == "__main__":
    main()
