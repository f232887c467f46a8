"""queue_workers.py scan|snapshot WORKERS JOBS: drains a queue with worker processes, and prints jobs per second."""
import multiprocessing
import random
import sys
import time
from multiprocessing.synchronize import Barrier

import cantle


@cantle.transactional
def take_first(txn: cantle.Transaction) -> int | None:
    """Returns the number of jobs taken, or None if the queue is empty."""
    ready = txn.scan("jobs", prefix="ready/", limit=1)
    if not ready:
        return None
    txn.delete("jobs", ready[0])
    return 1


@cantle.transactional
def take_any(txn: cantle.Transaction) -> int | None:
    ready = txn.snapshot.scan("jobs", prefix="ready/", limit=32, keys_only=True)
    if not ready:
        return None
    job = txn.get("jobs", random.choice(ready))
    if not job:
        return 0
    txn.delete("jobs", job)
    return 1


def work(method: str, start: Barrier, results: "multiprocessing.Queue[int]") -> None:
    take, taken = {"scan": take_first, "snapshot": take_any}[method], 0
    with cantle.Client(timeout=60) as db:
        db.get("jobs", "warm-up")
        start.wait(60)
        while (count := take(db)) is not None:
            taken += count
    results.put(taken)


def main(method: str, workers: int, jobs: int) -> None:
    with cantle.Client(timeout=60) as db:
        db.create_table("jobs")
        db.put_many("jobs", ((f"ready/{n:08}", "x" * 100) for n in range(jobs)))
        start = multiprocessing.Barrier(workers + 1)
        results: multiprocessing.Queue[int] = multiprocessing.Queue()
        for _ in range(workers):
            multiprocessing.Process(target=work, args=(method, start, results), daemon=True).start()
        start.wait(60)
        began = time.monotonic()
        taken = sum(results.get(timeout=600) for _ in range(workers))
        seconds = time.monotonic() - began
        if taken != jobs:
            sys.exit(f"the workers took {taken} of {jobs} jobs")
        print(round(jobs / seconds))
        db.drop_table("jobs")


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
