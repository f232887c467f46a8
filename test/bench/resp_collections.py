"""The measurements of resp_collections.sh. Each line of output has the arguments of `report` in lib.bash.

usage: resp_collections.py ELEMENTS ROUND_SECONDS GATEWAY_URL OTHER_GATEWAY_URL KVROCKS_URL
"""
import csv
import random
import statistics
import subprocess
import sys
import time

import bulk
from resp import Connection, encode

LARGE, SMALL, SECONDS = int(sys.argv[1]), 1000, float(sys.argv[2])
GATEWAY, OTHER_GATEWAY, KVROCKS = sys.argv[3:]
VALUE = "v" * 100
MEMBER = "key:__rand_int__"
OPERATIONS = {
    "HSET": ["hash", MEMBER, VALUE[12:] + "__rand_int__"],  # an unchanged value need not be written
    "HGET": ["hash", MEMBER],
    "LPUSH": ["list", VALUE],
    "LPOP": ["list"],
    "ZADD": ["zset", "__rand_int__", MEMBER],
    "ZRANGE": ["zset", 0, 9, "REV", "WITHSCORES"],
    "XADD": ["stream", "*", "field", VALUE],
}


def report(*row):
    print(*row, sep="\t")


def load(url, names):
    for kind in ("stream", "list", "zset", "hash"):
        began = time.monotonic()
        bulk.load(Connection(url), kind, f"{kind}{len(names)}", names, len(VALUE))
        print(f"{'Kvrocks' if url == KVROCKS else 'respgate'}: loaded a {kind} of {len(names)} elements in "
              f"{time.monotonic() - began:.1f} s", file=sys.stderr)


def benchmark(url, name, size, connections, requests):
    """redis-benchmark fails at the first error reply."""
    kind, *args = OPERATIONS[name]
    if name == "LPOP":
        requests = min(requests, size // 5)
    command = ["redis-benchmark", "-u", url, "--csv", "-r", size, "-c", connections, "-n", requests,
               name, f"{kind}{size}", *args]
    result = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=300)
    assert result.returncode == 0, f"{name} on {url}: {result.stderr}"
    return next(csv.DictReader(result.stdout.splitlines()[-2:]))


def rate(url, name, requests):
    return float(benchmark(url, name, LARGE, 64, max(640, int(requests)))["rps"])


def compare_rates(name):
    rates = {url: [rate(url, name, 2000)] for url in (GATEWAY, KVROCKS)}
    for _ in range(3):
        for url, results in rates.items():
            results.append(rate(url, name, results[-1] * SECONDS))
    if name == "LPOP":
        for url in rates:
            assert bulk.checked(Connection(url).call("LLEN", f"list{LARGE}")) > 0, f"LPOP emptied the list on {url}"
    report(f"{name} per second / Kvrocks", *(statistics.median(results[1:]) for results in rates.values()), "min", 0.5)


def compare_sizes():
    times = {name: {LARGE: [], SMALL: []} for name in OPERATIONS}
    for _ in range(3):
        for name, by_size in times.items():
            for size, results in by_size.items():
                results.append(1000 * float(benchmark(GATEWAY, name, size, 1, 100)["avg_latency_ms"]))
    for name, by_size in times.items():
        report(f"{name} us, {LARGE} / {SMALL} elements", *map(statistics.median, by_size.values()), "max", 3)


def measure_wakeups(block, push):
    waiter, pusher, times = Connection(OTHER_GATEWAY), Connection(GATEWAY), []
    for _ in range(100):
        waiter.socket.sendall(encode(block))
        time.sleep(random.uniform(0.02, 0.07))  # at any phase of the gateway's polling
        began = time.monotonic()
        bulk.checked(pusher.call(*push))
        assert bulk.checked(waiter.read()), f"{block[0]} timed out"
        times.append((time.monotonic() - began) * 1e6)
    for percent in (50, 99):
        report(f"{block[0]} wake-up p{percent}, us / target", sorted(times)[percent - 1], 30000, "max", 1)


def main():
    measure_wakeups(["BLPOP", "queue", 10], ["LPUSH", "queue", VALUE])
    bulk.checked(Connection(GATEWAY).call("XGROUP", "CREATE", "events", "group", "$", "MKSTREAM"))
    measure_wakeups(["XREADGROUP", "GROUP", "group", "worker", "BLOCK", 10000, "STREAMS", "events", ">"],
                    ["XADD", "events", "*", "field", VALUE])
    names = bulk.members(LARGE)
    load(GATEWAY, names)
    load(KVROCKS, names)
    load(GATEWAY, bulk.members(SMALL))
    compare_sizes()
    for name in OPERATIONS:
        compare_rates(name)


if __name__ == "__main__":
    main()
