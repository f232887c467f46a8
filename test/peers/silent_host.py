#!/usr/bin/python3
"""silent_host.py 'PID...' KIND=ADDRESS...: freezes the processes and times each client until it has written 64 keys.

Prints "KIND MILLISECONDS" for each. The clients run at the same time and have written the keys before.
"""
import base64
import json
import os
import signal
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import redis

TRY_SECONDS = 0.5


def request(method, url, body):
    return urllib.request.urlopen(urllib.request.Request(url, body.encode(), method=method), timeout=TRY_SECONDS).read()


def writer(kind, address):
    if kind == "etcd":
        return lambda key: request("POST", address + "/v3/kv/put",
                                   json.dumps({"key": base64.b64encode(key.encode()).decode(), "value": "dg=="}))
    if kind == "http":
        return lambda key: request("PUT", f"{address}/v1/tables/t/records/{key}", "v")
    if kind == "redis":
        client = redis.Redis.from_url(address, socket_timeout=TRY_SECONDS)
        return lambda key: client.set(key, "v")
    child = subprocess.Popen(["./put_lines", address, "t"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def put(key):
        print(key, file=child.stdin, flush=True)
        if (answer := child.stdout.readline()) != "ok\n":
            raise OSError(answer)
    return put


def write_keys(put):
    began, written = time.monotonic(), 0
    while written < 64:
        try:
            put(f"k{written}")
            written += 1
        except (OSError, redis.RedisError):
            if time.monotonic() > began + 60:
                raise
            time.sleep(0.01)
    return round(1000 * (time.monotonic() - began))


def send(number):
    for pid in sys.argv[1].split():
        os.kill(int(pid), number)


writers = {kind: writer(kind, address) for kind, address in (word.split("=", 1) for word in sys.argv[2:])}
with ThreadPoolExecutor(len(writers)) as pool:
    list(pool.map(write_keys, writers.values()))
    try:
        send(signal.SIGSTOP)
        for name, ms in zip(writers, pool.map(write_keys, writers.values())):
            print(name, ms)
    finally:
        send(signal.SIGCONT)
