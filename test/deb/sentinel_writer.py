#!/usr/bin/env python3
"""Writes numbered keys through Sentinel until SIGTERM, and prints "ok" or "failed" with each.

The arguments are a directory with ca.pem and token, which it reads again when they change, and the Sentinel ports.
"""
import functools
import itertools
import pathlib
import sys
import time

import redis.sentinel

FILES = pathlib.Path(sys.argv[1])


@functools.lru_cache(maxsize=1)
def client(token, _ca):
    options = dict(password=token.strip(), socket_timeout=5, socket_connect_timeout=1, ssl=True,
                   ssl_ca_certs=FILES / "ca.pem", ssl_check_hostname=True)
    hosts = [(f"db{n}", int(port)) for port in sys.argv[2:] for n in (1, 2, 3)]
    return redis.sentinel.Sentinel(hosts, sentinel_kwargs=options, **options).master_for("mymaster")


for key in (f"k{number}" for number in itertools.count()):
    try:
        client((FILES / "token").read_text(), (FILES / "ca.pem").read_text()).set(key, key)
        print("ok resp", key, flush=True)
    except (OSError, redis.RedisError) as error:
        print("failed resp", key, time.strftime("%T"), repr(error), flush=True)
    time.sleep(0.2)
