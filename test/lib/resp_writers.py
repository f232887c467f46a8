"""Writes through several gateways until STOP_FILE exists, and checks every reply.

usage: resp_writers.py STOP_FILE URL...

No acknowledged INCR may be lost or repeated, and no MGET may see half of an MSET or of a transaction.
Any error reply is a failure: the gateways must hide the faults.
"""
import itertools
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from resp import Connection

STOP_FILE, URLS = sys.argv[1], sys.argv[2:]
KEYS = [f"key{n}" for n in range(6)]
ACCOUNTS = [f"account{n}" for n in range(4)]


def checked(reply):
    kind, content = reply
    assert kind != "-", content
    return [checked(item) for item in content] if isinstance(content, list) else content


def count(c, _):
    return int(checked(c.call("incr", "counter")))


def write_all(c, n):
    value = f"{id(c)}.{n}"
    checked(c.call("mset", *[word for key in KEYS for word in (key, value)]))


def transfer(c, n):
    body = [["decr", ACCOUNTS[n % 4]], ["incr", ACCOUNTS[n % 3]], ["incr", "moves"]]
    for reply in c.pipeline([["multi"], *body, ["exec"]]):
        checked(reply)


def read_all(c, _):
    values = checked(c.call("mget", *KEYS, *ACCOUNTS))
    assert len(set(values[:len(KEYS)])) == 1, f"half of an MSET: {values}"
    assert sum(int(value or 0) for value in values[len(KEYS):]) == 0, f"half of a transaction: {values}"


def repeat(step, url):
    c, results = Connection(url), []
    try:
        for n in itertools.count():
            results.append(step(c, n))
            if os.path.exists(STOP_FILE):
                return results
            time.sleep(0.02)
    except BaseException as error:
        print(f"{step.__name__}: {error!r}", flush=True)
        raise


def main():
    steps = [count, count, write_all, transfer, read_all] * len(URLS)
    with ThreadPoolExecutor(len(steps)) as pool:
        futures = [(step, pool.submit(repeat, step, url)) for step, url in zip(steps, sorted(URLS * 5))]
    results = {}
    for step, future in futures:
        results.setdefault(step, []).extend(future.result())
    counter, moves = map(int, checked(Connection(URLS[0]).call("mget", "counter", "moves")))
    assert sorted(results[count]) == list(range(1, counter + 1)), "an INCR was lost or repeated"
    assert moves == len(results[transfer]), "a transaction was lost or repeated"
    print({step.__name__: len(done) for step, done in results.items()})


if __name__ == "__main__":
    main()
