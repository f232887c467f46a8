#!/usr/bin/python3
"""balanced_load.py HTTP_PORT REDIS_PORT CA_FILE TOKEN_FILE: increments counters through a load balancer.

Each client creates the file NAME.started after its first reply, and stops when the file `stop` exists. An error or a
wrong count fails the run.
"""
import http.client
import json
import ssl
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import redis

HTTP_PORT, REDIS_PORT, CA_FILE = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
TOKEN = Path(sys.argv[4]).read_text().strip()
Increment = Callable[[str], int]


def http_client(keep_alive: bool) -> Increment:
    context = ssl.create_default_context(cafile=CA_FILE)
    connection = http.client.HTTPSConnection("127.0.0.1", HTTP_PORT, timeout=60, context=context)

    def increment(key: str) -> int:
        connection.request("POST", f"/v1/tables/t/incr/{key}", headers={"Authorization": f"Bearer {TOKEN}"})
        response = connection.getresponse()
        body = response.read()
        assert response.status == 200, body
        if not keep_alive:
            connection.close()
        return int(json.loads(body)["value"])
    return increment


def redis_client(keep_alive: bool) -> Increment:
    client = redis.Redis("127.0.0.1", REDIS_PORT, password=TOKEN, ssl=True, ssl_ca_certs=CA_FILE, socket_timeout=60)

    def increment(key: str) -> int:
        if not keep_alive:
            client.connection_pool.disconnect()
            return int(client.incr(key))
        try:
            return int(client.incr(key))
        except redis.ConnectionError:  # the protocol cannot announce a close; the count shows that nothing ran twice
            return int(client.incr(key))
    return increment


def count(name: str, increment: Increment) -> None:
    expected = 0
    while not Path("stop").exists():
        expected += 1
        assert increment(name) == expected, name
        Path(f"{name}.started").touch()
        time.sleep(0.02)


with ThreadPoolExecutor(4) as pool:
    runs = [pool.submit(count, f"{make.__name__}-{keep}", make(keep))
            for make in (http_client, redis_client) for keep in (False, True)]
for run in runs:
    run.result()
