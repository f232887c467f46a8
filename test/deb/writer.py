#!/usr/bin/env python3
"""Writes numbered keys through HAProxy until SIGTERM, and prints "ok" or "failed" with the table and key of each.

Every request has its own connection and is not retried.
"""
import http.client
import itertools
import pathlib
import ssl
import sys
import time

import redis

PROXY = "kv.example"
CA = f"{sys.argv[1]}/ca.pem"
TOKEN = pathlib.Path(sys.argv[1], "token").read_text().strip()
CONTEXT = ssl.create_default_context(cafile=CA)


def put_http(key: str) -> None:
    connection = http.client.HTTPSConnection(PROXY, 7480, timeout=15, context=CONTEXT)
    try:
        connection.request("PUT", f"/v1/tables/orders/records/{key}", key, {"Authorization": f"Bearer {TOKEN}"})
        response = connection.getresponse()
        if response.status // 100 != 2:
            raise OSError(f"{response.status} {response.read()!r}")
    finally:
        connection.close()


def put_redis(key: str) -> None:
    client = redis.Redis(PROXY, password=TOKEN, socket_timeout=15, ssl=True, ssl_ca_certs=CA, ssl_check_hostname=True)
    try:
        client.set(key, key)
    finally:
        client.connection_pool.disconnect()


for number in itertools.count():
    for table, put in (("orders", put_http), ("resp", put_redis)):
        try:
            put(f"k{number}")
            print("ok", table, f"k{number}", flush=True)
        except (OSError, http.client.HTTPException, redis.RedisError) as error:
            print("failed", table, f"k{number}", time.strftime("%T"), repr(error), flush=True)
    time.sleep(0.1)
