"""Repeats the reads that return nothing before they end, in each interface, until the file `stop` exists.

test/bats/clients/lost_snapshots.bats restarts servers meanwhile. No read may fail or return a wrong result.

usage: restarted_reads.py RECORDS

The table `resp` has that many records, whose keys are k0000000 and so on. Each success adds a byte to `reads.NAME`.
"""
import concurrent.futures
import json
import os
import subprocess
import sys
import threading
import urllib.request

import redis

import cantle

RECORDS = int(sys.argv[1])
LAST = f"k{RECORDS - 1:07}"
db = cantle.Client(timeout=60)
gateway = redis.Redis.from_url(os.environ["RESP_URL"], socket_timeout=120)
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
failed = threading.Event()


def partc(*words):
    return subprocess.run(["partc", *words, "--timeout", "60s"], stdout=subprocess.PIPE, check=True).stdout


def http(path):
    with opener.open(f"{os.environ['CANTLE_HTTP']}/v1/tables/resp/{path}timeout=60s", timeout=120) as response:
        return json.load(response)


# A prefix makes the servers read the whole hash table for one record, and a large limit makes a count read each key.
READS = {
    "python-count": lambda: db.count("resp", prefix="k") == RECORDS,
    "python-scan": lambda: next(iter(db.scan("resp", prefix=LAST, consistent=True))).name == LAST,
    "python-page": lambda: len(db.scan_page("resp").records) > 0,
    "partc-count": lambda: int(partc("count", "resp", "--prefix", "k", "--limit", str(RECORDS - 1))) == RECORDS - 1,
    "http-count": lambda: http("count?prefix=k&")["count"] == RECORDS,
    "redis-dbsize": lambda: gateway.dbsize() == RECORDS,
    "redis-keys": lambda: len(gateway.keys("*0")) == RECORDS // 10,
}


def repeat(name):
    try:
        while not os.path.exists("stop") and not failed.is_set():
            assert READS[name](), "a wrong result"
            with open("reads." + name, "ab") as file:
                file.write(b".")
    except BaseException as error:
        failed.set()
        print(f"{name}: {error!r}", flush=True)
        raise


with concurrent.futures.ThreadPoolExecutor(len(READS)) as pool:
    list(pool.map(repeat, READS))
