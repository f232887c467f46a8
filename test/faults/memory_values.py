#!/usr/bin/python3
"""Sends bursts of small requests that read large values, and fails if a server exceeds its memory budget.

usage: memory_values.py BUDGET_MIB PATTERN PID:HOST:PORT...    of p1, p2 and p3; PATTERN selects kinds of request

It needs the quorum tables one (on p1), two (on p2, hashed), three (on p3) and all, and the push table push.
Each kind must also succeed when it is sent alone after its burst. Prints the peak of each kind.
"""
import collections
import os
import random
import re
import signal
import socket
import sys
import threading
import time

import msgpack

KEYS, CONNECTIONS = 16, 8
CHECK, PUT, INCR, APPEND, GET = 1, 2, 4, 5, 6
MAJORITY, ALL = 2, 3
OLD = {"version": bytes(19) + b"\1"}
REFUSALS = {"OVERLOADED", "UNAVAILABLE", "NO_QUORUM", "OUTCOME_UNKNOWN"}
Kind = collections.namedtuple("Kind", "server method params result count stalled", defaults=("ok", 1000, False))
Server = collections.namedtuple("Server", "pid host port")
budget, pattern = int(sys.argv[1]), sys.argv[2]
P1, P2, P3 = SERVERS = [Server(*argument.split(":")) for argument in sys.argv[3:]]


def key(n):
    return f"k{n % KEYS}"


def record(table, **fields):
    return lambda n: {"table": table, "key": key(n), **fields}


def txn(*ops, **fields):
    """Each operation is (kind, table, further fields). A write gets a key of its own, so that it takes no turns."""
    def op(n, index, kind, table, more):
        return {"op": kind, "table": table, "key": f"small{n}" if kind == PUT else key(n + index), **more}
    return lambda n: {"ops": [op(n, index, *each) for index, each in enumerate(ops)], **fields}


def resent(params):
    return lambda n: params(n) | {"client": random.getrandbits(60), "series": 1, "series_low": 1, "age_ms": 5}


def check(table):
    return CHECK, table, {"expect": OLD}


def get(table, **fields):
    return GET, table, fields


def put(table):
    return PUT, table, {"value": "v"}


def scan(table, **fields):
    return lambda n: {"table": table, "begin": "k", **fields}


KINDS = {
    "local failed check": Kind(P1, "txn", txn(check("one"))),
    "local failed check with a put": Kind(P1, "txn", txn(put("one"), check("one"))),
    "local failed check, resent": Kind(P1, "txn", resent(txn(put("one"), check("one")))),
    "local passed check": Kind(P1, "txn", txn((CHECK, "one", {"expect": {"present": True}}))),
    "local gets in a transaction": Kind(P1, "txn", txn(get("one"), get("one"), get("one"))),
    "local get with a put": Kind(P1, "txn", txn(put("one"), get("one"))),
    "local head of a value": Kind(P1, "txn", txn(get("one", head=1))),
    "local failed increment in a transaction": Kind(P1, "txn", txn((INCR, "one", {})), "INVALID"),
    "local failed cas": Kind(P1, "cas", record("one", value="v", expect=OLD), "CONDITION_FAILED"),
    "local failed update": Kind(P1, "update", record("one", value="v", expect={"absent": True}), "CONDITION_FAILED"),
    "local failed increment": Kind(P1, "incr", record("one"), "INVALID"),
    "local get": Kind(P1, "get", record("one")),
    "local heads of many keys":
        Kind(P1, "txn.get", lambda n: {"table": "one", "keys": [key(n), key(n + 1)], "heads": [1, 1]}),
    "local scan": Kind(P1, "scan", scan("one")),
    "many keys": Kind(P1, "txn.get", lambda n: {"table": "one", "keys": [key(n), key(n + 1)]}),
    "append": Kind(P1, "append", record("all", value="x"), count=300),
    "append in a transaction": Kind(P1, "txn", txn((APPEND, "all", {"value": "x"})), count=300),
    "touch": Kind(P1, "touch", record("all", ttl_ms=0), count=300),
    "forwarded get": Kind(P1, "get", record("two")),
    "forwarded scan": Kind(P2, "scan", scan("one")),
    "forwarded failed check": Kind(P1, "txn", txn(check("two"))),
    "remote failed check": Kind(P1, "txn", txn(put("one"), check("two"))),
    "remote gets in a batch": Kind(P1, "txn", txn(get("one", head=1), get("two"), get("two"), get("two"))),
    "remote get with a put": Kind(P1, "txn", txn(put("one"), get("two"))),
    "push get": Kind(P1, "get", record("push", level=MAJORITY)),
    "push scan": Kind(P1, "scan", scan("push", level=MAJORITY)),
    # p3 is stopped during these, so the values that the others have returned wait for it.
    "stalled gets": Kind(P1, "txn", txn(get("one"), get("two"), get("three", head=1)), stalled=True),
    "stalled failed check": Kind(P1, "txn", txn(put("one"), check("two"), put("three")), stalled=True),
    "stalled push get": Kind(P1, "get", record("push", level=ALL), stalled=True),
    "stalled push get at majority": Kind(P1, "get", record("push", level=MAJORITY), stalled=True),
    "stalled push scan": Kind(P1, "scan", scan("push", level=ALL), stalled=True),
}


def call_all(server, method, requests, outcomes):
    with socket.create_connection((server.host, server.port), timeout=120) as connection:
        connection.sendall(b"".join(msgpack.packb([0, n, method, [each]]) for n, each in enumerate(requests)))
        replies = msgpack.Unpacker()
        for _ in requests:
            while (reply := next(replies, None)) is None:
                data = connection.recv(1 << 20)
                if not data:  # the server closes clients that read too slowly
                    return outcomes.append("UNAVAILABLE")
                replies.feed(data)
            outcomes.append(reply[2]["code"] if reply[2] else "ok")


def call_until(result, server, method, params):
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        outcomes = []
        call_all(server, method, [params], outcomes)
        if outcomes == [result]:
            return
        time.sleep(0.1)
    sys.exit(f"{method} still ends with {outcomes[0]}, not {result}")


def used_mib(server):
    with open(f"/proc/{server.pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("RssAnon")) // 1024


def burst(kind):
    """Returns the peak of each server, and the outcomes."""
    outcomes, peaks = [], [0] * len(SERVERS)
    requests = [kind.params(n) | {"deadline_ms": 2000} for n in range(kind.count)]
    clients = [threading.Thread(target=call_all, args=(kind.server, kind.method, requests[n::CONNECTIONS], outcomes))
               for n in range(CONNECTIONS)]
    if kind.stalled:
        os.kill(int(P3.pid), signal.SIGSTOP)
    try:
        for client in clients:
            client.start()
        while any(client.is_alive() for client in clients):
            peaks = [max(peak, used_mib(server)) for peak, server in zip(peaks, SERVERS)]
            time.sleep(0.005)
    finally:
        os.kill(int(P3.pid), signal.SIGCONT)
    return peaks, collections.Counter(outcomes)


def main():
    value = random.Random(1).randbytes(1_000_000)
    for table in "one", "two", "three", "all", "push":
        for n in range(KEYS):
            call_until("ok", P1, "put", record(table, value=value)(n))
    failed = []
    for name, kind in KINDS.items():
        if not re.search(pattern, name):
            continue
        peaks, outcomes = burst(kind)
        print(f"{name}: {peaks} MiB, {dict(outcomes)}", flush=True)
        if max(peaks) > budget or not outcomes or not set(outcomes) <= REFUSALS | {kind.result}:
            failed.append(name)
        call_until(kind.result, kind.server, kind.method, kind.params(0))
    sys.exit(f"over the budget, or unexpected errors: {failed}" if failed else 0)


main()
