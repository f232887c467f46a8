"""Transfers from threads, asyncio and forked processes, while servers are killed and the table is split."""
import asyncio
import itertools
import multiprocessing
import random
import time
from concurrent.futures import ThreadPoolExecutor

import cantle

ACCOUNTS = [f"account/{i:02}" for i in range(20)]
START = 1000


def record_transfer(txn, transfer, source, target):
    """Nothing here makes a repeated commit harmless: it would show in the ledger as a second line."""
    name, _, _, amount = transfer
    txn.put("bank", source, str(int(source.value) - amount))
    txn.put("bank", target, str(int(target.value) + amount))
    txn.append("ledger", name, f"{source.name} {target.name} {amount}\n")


@cantle.transactional
def move(txn, transfer):
    record_transfer(txn, transfer, txn.get("bank", transfer[1]), txn.get("bank", transfer[2]))


@cantle.transactional
async def move_async(txn, transfer):
    record_transfer(txn, transfer, *await txn.get_many("bank", transfer[1:3]))


def transfers(worker, stop):
    rng, number = random.Random(worker), 0
    while not stop.is_set():
        number += 1
        yield f"{worker}/{number}", *rng.sample(ACCOUNTS, 2), rng.randint(1, 50)


def work(db, worker, stop):
    return [move(db, transfer) or transfer[0] for transfer in transfers(worker, stop)]


async def work_async(db, stop):
    async def task(worker):
        return [await move_async(db, transfer) or transfer[0] for transfer in transfers(worker, stop)]
    return sum(await asyncio.gather(task("task1"), task("task2")), [])


def await_progress(db, workers):
    """Every worker commits more transfers."""
    counts = {worker: db.count("ledger", prefix=worker) for worker in workers}
    deadline = time.monotonic() + 120
    while any(db.count("ledger", prefix=worker) < count + 15 for worker, count in counts.items()):
        assert time.monotonic() < deadline
        assert sum(int(r.value) for r in db.scan("bank", consistent=True)) == START * len(ACCOUNTS)
        time.sleep(0.05)


def test_each_transfer_is_applied_once(cantle_cluster):
    db = cantle_cluster.client(timeout=120)
    db.create_table("bank")
    db.create_table("ledger", keyspace="hash", buckets=4)
    db.execute(cantle.Op.put("bank", account, str(START)) for account in ACCOUNTS)
    watch = db.watch("ledger", timeout=120)
    fork = multiprocessing.get_context("fork")
    stop, results = fork.Event(), fork.Queue()
    workers = ["thread1", "thread2", "task1", "task2", "process1", "process2"]

    with ThreadPoolExecutor() as pool:
        try:
            running = [pool.submit(work, db, worker, stop) for worker in workers[:2]]
            running.append(pool.submit(asyncio.run, work_async(cantle_cluster.async_client(timeout=120), stop)))
            await_progress(db, workers[:4])  # so the fork happens while the shared client is in use
            for worker in workers[4:]:
                fork.Process(target=lambda name=worker: results.put(work(db, name, stop)), daemon=True).start()
            for server, point in [("p1", "account/10"), ("p2", "account/05"), ("p3", None)]:
                await_progress(db, workers)
                cantle_cluster.kill(server)
                await_progress(db, workers)
                cantle_cluster.start(server)
                if point:
                    cantle_cluster.run("splitter", "split", "bank", "key:" + point, "--at", point)
            await_progress(db, workers)
        finally:
            stop.set()
        acknowledged = sum([future.result() for future in running] + [results.get(timeout=120) for _ in range(2)], [])

    ledger = {record.name: record.text.splitlines() for record in db.scan("ledger")}
    assert sorted(ledger) == sorted(acknowledged)
    assert sorted(event.name for event in itertools.islice(watch, len(ledger))) == sorted(ledger)
    assert watch.poll(0.2) == []
    balances = dict.fromkeys(ACCOUNTS, START)
    for [line] in ledger.values():
        source, target, amount = line.split()
        balances[source] -= int(amount)
        balances[target] += int(amount)
    assert {record.name: int(record.value) for record in db.scan("bank")} == balances
    assert [table.partitions for table in db.tables() if table.name == "bank"] == [3]
