#!/usr/bin/env python3
"""Couriers on a map: box queries, orders assigned in transactions, and a watch. See cantle-guide(7).

    cantle-local run -- python3 couriers.py [ORDERS]

Two dispatchers compete for every order. No order is assigned twice and no courier gets two orders at once, also if a
server crashes meanwhile.
"""
import json
import math
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import cantle

Point = tuple[float, float]  # longitude, latitude
COURIERS = ["ada", "ben", "cem", "dot", "eva", "fei"]


def create_tables(db: cantle.Client) -> None:
    db.create_table("free_couriers", keyspace="space:2")  # (name, position); a busy courier has no record
    db.create_table("orders")  # open/ID, then assigned/ID, then delivered/ID


def somewhere_in_berlin() -> Point:
    return random.uniform(13.3, 13.5), random.uniform(52.45, 52.55)


@cantle.transactional
def assign(txn: cantle.Transaction, order_id: str, radius: float) -> bool:
    """Gives an open order to the nearest free courier in a box around it. False if there is none."""
    record = txn.get("orders", f"open/{order_id}")
    if record is None:
        return True  # the other dispatcher was faster
    order = json.loads(record.value)
    x, y = order["pickup"]
    nearby = txn.scan("free_couriers", box=((x - radius, y - radius), (x + radius, y + radius)))
    if not nearby:
        return False
    courier = min(nearby, key=lambda candidate: math.dist(candidate.point, (x, y)))
    txn.delete("free_couriers", courier)
    txn.delete("orders", record)
    txn.put("orders", f"assigned/{order_id}", json.dumps({**order, "courier": courier.name}))
    return True


@cantle.transactional
def deliver(txn: cantle.Transaction, order_id: str) -> None:
    """Completes an order, which frees its courier at the destination."""
    record = txn.get("orders", f"assigned/{order_id}")
    if record is None:
        return  # another process was faster
    order = json.loads(record.value)
    txn.delete("orders", record)
    txn.put("orders", f"delivered/{order_id}", record.value, ttl=24 * 3600)
    txn.put("free_couriers", cantle.Key(order["courier"], order["destination"]), "")


def dispatch(db: cantle.Client, new_orders: cantle.Watch, stop: threading.Event) -> None:
    for event in new_orders:
        radius = 0.02
        while event.type == "put" and not stop.is_set() and not assign(db, event.name.removeprefix("open/"), radius):
            radius = min(2 * radius, 1)
            time.sleep(0.01)


def drive(db: cantle.Client, assignments: cantle.Watch) -> None:
    for event in assignments:
        if event.type == "put":
            time.sleep(0.02)  # the ride
            deliver(db, event.name.removeprefix("assigned/"))


def main(order_count: int) -> None:
    db = cantle.Client(timeout=60)  # it retries through a failover by itself
    create_tables(db)
    if db.count("free_couriers") + db.count("orders") == 0:
        db.execute(cantle.Op.put("free_couriers", cantle.Key(name, somewhere_in_berlin()), "") for name in COURIERS)

    # With initial=True, workers also take up what an earlier run left unfinished.
    *new_orders, assignments = watches = [db.watch("orders", prefix=prefix, initial=True)
                                          for prefix in ("open/", "open/", "assigned/")]
    deliveries, stop = db.watch("orders", prefix="delivered/"), threading.Event()
    with ThreadPoolExecutor() as pool:
        workers = [pool.submit(dispatch, db, watch, stop) for watch in new_orders]
        workers.append(pool.submit(drive, db, assignments))
        try:
            waiting = {f"{time.time_ns()}-{number}" for number in range(order_count)}
            for order_id in waiting:
                order = {"pickup": somewhere_in_berlin(), "destination": somewhere_in_berlin()}
                db.put("orders", f"open/{order_id}", json.dumps(order))
            while waiting and not any(worker.done() for worker in workers):
                for event in deliveries.poll(timeout=1):
                    if event.type == "put":
                        order_id = event.name.removeprefix("delivered/")
                        waiting.discard(order_id)
                        print(json.loads(event.value)["courier"], "delivered", order_id, flush=True)
        finally:
            stop.set()
            for watch in watches:
                watch.close()
        for worker in workers:
            worker.result()  # raises what the worker raised
    print(f"{order_count} orders delivered; {db.count('free_couriers')} couriers are free")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 20)
