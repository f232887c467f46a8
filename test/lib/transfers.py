"""Concurrent transactions on the quorum tables `left` and `right`, over the `txn` RPC.

usage: transfers.py bank[=TABLE] ADDRESS...
       transfers.py contend ADDRESS...

bank: 16 clients transfer among 100 accounts until the file `stop` exists, while two more read all accounts and check
the total. Each transfer adds a byte to the file `transfers`, and each read to `audits`. In the end, every balance must
match the acknowledged transfers. With TABLE, all accounts are in that table.

contend: 64 clients increment the same two keys, half of them in the opposite order. All keep going until each has
committed five transactions.
"""
import collections
import concurrent.futures
import os
import random
import sys
import threading
import time

import msgpack

import rpc

CHECK, PUT, INCR, GET = 1, 2, 4, 6
RETRYABLE = {"STALE_ROUTE", "NOT_LEADER", "UNAVAILABLE", "NO_QUORUM", "CATCHING_UP", "OVERLOADED", "READ_ONLY",
             "CONFLICT", "OUTCOME_UNKNOWN"}
PATIENCE_S = 120
OPENING_BALANCE = 1000

mode, *addresses = sys.argv[1:]
mode, _, only_table = mode.partition("=")
ACCOUNTS = [{"table": only_table or ("left", "right")[n % 2], "key": f"a{n:02}"} for n in range(100)]
failed = threading.Event()


class Client:
    def __init__(self):
        self.id, self.series, self.socket = random.getrandbits(63) + 1, 0, None

    def call(self, request):
        if self.socket is None:
            self.socket = rpc.connect(random.choice(addresses))
            self.socket.settimeout(3)
        self.socket.sendall(msgpack.packb([0, 1, "txn", [request]]))
        for _, _, error, result in rpc.answers(self.socket):
            return rpc.plain(error), rpc.plain(result)
        raise ConnectionError("closed without an answer")

    def txn(self, ops):
        """Retries with one sequence number until the outcome is known."""
        self.series += 1
        request = {"ops": ops, "deadline_ms": 2000, "client": self.id, "series": self.series,
                   "series_low": self.series, "age_ms": 0}
        began = time.monotonic()
        while True:
            try:
                error, result = self.call(request)
                if error is None:
                    return result
                assert error["code"] in RETRYABLE, error
            except OSError as lost:
                error = lost
            if self.socket is not None:
                self.socket.close()
            self.socket = None
            time.sleep(random.uniform(0.01, 0.1))
            request["age_ms"] = int((time.monotonic() - began) * 1000)
            assert request["age_ms"] < PATIENCE_S * 1000 and not failed.is_set(), error

    def read(self, keys):
        return self.txn([{"op": GET, **key} for key in keys])["values"]

    def numbers(self, keys):
        return [int(value["value"]) for value in self.read(keys)]


def run_all(jobs):
    """Runs each job in a thread with a client of its own. The first failure ends them all."""
    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
        futures = [pool.submit(job, Client()) for job in jobs]
        try:
            return [future.result() for future in concurrent.futures.as_completed(futures)]
        finally:
            failed.set()


def running():
    return not os.path.exists("stop") and not failed.is_set()


def tally(name):
    with open(name, "ab") as file:
        file.write(b".")


def transfer(client):
    changes = collections.Counter()
    while running():
        amount = random.randint(1, 50)
        moves = dict(zip(random.sample(range(len(ACCOUNTS)), 2), (-amount, amount)))
        keys = [ACCOUNTS[n] for n in moves]
        if random.random() < 0.5:
            ops = [{"op": INCR, "by": by, **key} for key, by in zip(keys, moves.values())]
        else:
            ops = []
            for key, by, seen in zip(keys, moves.values(), client.read(keys)):
                ops.append({"op": CHECK, "expect": {"version": seen["version"].encode("latin-1")}, **key})
                ops.append({"op": PUT, "value": str(int(seen["value"]) + by), **key})
        if client.txn(ops)["committed"]:
            changes.update(moves)
            tally("transfers")
        else:
            assert ops[0]["op"] == CHECK, "a transaction without checks was refused"
        time.sleep(random.uniform(0, 0.1))
    return changes


def audit(client):
    while running():
        total = sum(client.numbers(random.sample(ACCOUNTS, len(ACCOUNTS))))
        assert total == len(ACCOUNTS) * OPENING_BALANCE, f"a read saw a total of {total}"
        tally("audits")
        time.sleep(0.1)
    return collections.Counter()


def bank():
    assert Client().txn([{"op": PUT, "value": str(OPENING_BALANCE), **key} for key in ACCOUNTS])["committed"]
    changes = run_all([transfer] * 16 + [audit] * 2)
    failed.clear()
    expected = [OPENING_BALANCE + sum(change[n] for change in changes) for n in range(len(ACCOUNTS))]
    balances = Client().numbers(ACCOUNTS)
    assert balances == expected, f"the balances are {balances}, expected {expected}"


def contend():
    keys = [{"table": table, "key": "hot"} for table in ("left", "right")]
    commits = [0] * 64
    deadline = time.monotonic() + PATIENCE_S

    def increment(n, client):
        while min(commits) < 5 and not failed.is_set():
            assert time.monotonic() < deadline, f"clients starve; commits of each: {commits}"
            assert client.txn([{"op": INCR, **key} for key in keys[::1 if n % 2 else -1]])["committed"]
            commits[n] += 1

    run_all([lambda client, n=n: increment(n, client) for n in range(len(commits))])
    failed.clear()
    assert Client().numbers(keys) == [sum(commits)] * 2
    print(f"each client committed {min(commits)} to {max(commits)} transactions")


{"bank": bank, "contend": contend}[mode]()
