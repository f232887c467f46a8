"""The Celery application of faults/queue_backlog.bats, which describes its subcommands."""
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import celery

import job

THREADS = 8  # Celery has no bulk enqueue, but concurrent pushes share commits
app = celery.Celery("celery_jobs", broker=os.environ["REDIS_URL"])


@app.task(bind=True, autoretry_for=[job.PlannedFailure], default_retry_delay=5)
def perform(self, *arguments):
    job.perform(*arguments, retried=self.request.retries > 0)


def enqueue(numbers):
    with app.producer_or_acquire() as producer:
        for number in numbers:
            perform.apply_async(job.arguments(number), countdown=number % 2, producer=producer)


def fill(first, end):
    enqueue([first])  # Celery's lazy initialization is not thread-safe
    with ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(enqueue, (range(first + 1 + n, end, THREADS) for n in range(THREADS))))


def work():
    app.worker_main(["worker", "--pool", "solo", "--hostname", f"worker{os.getpid()}"])


def purge(count):
    purged = app.control.purge()
    assert purged == count, purged


if __name__ == "__main__":
    {"fill": fill, "work": work, "purge": purge}[sys.argv[1]](*map(int, sys.argv[2:]))
