"""The RQ application of faults/queue_backlog.bats, which describes its subcommands."""
import os
import sys
from datetime import datetime, timedelta, timezone

import redis
import rq
from rq.job import Job, JobStatus
from rq.registry import clean_registries
from rq.results import Result

import job

BATCH = 1000
connection = redis.Redis.from_url(os.environ["REDIS_URL"])
queue = rq.Queue(connection=connection)


def perform(*arguments):
    job.perform(*arguments, retried=rq.get_current_job().retries_left == 0)


def fill(first, end):
    for at in range(first, end, BATCH):
        pipeline = connection.pipeline()
        pipelined_queue = rq.Queue(connection=pipeline)  # schedule_job sends its ZADD on the queue's connection
        due = datetime.now(timezone.utc) + timedelta(seconds=1)
        for number in range(at, min(at + BATCH, end)):
            new = queue.create_job("rq_jobs.perform", job.arguments(number), retry=rq.Retry(1),
                                   status=JobStatus.SCHEDULED if number % 2 else JobStatus.QUEUED)
            if number % 2:
                pipelined_queue.schedule_job(new, due, pipeline)
            else:
                queue.enqueue_job(new, pipeline)
        pipeline.execute()


def work():
    rq.SimpleWorker([queue], connection=connection).work(with_scheduler=True, logging_level="WARNING")


def delete_jobs(registry):
    ids = registry.get_job_ids()
    for at in range(0, len(ids), BATCH):
        pipeline = connection.pipeline()
        for old in filter(None, Job.fetch_many(ids[at:at + BATCH], connection)):  # finished jobs expire
            old.delete(pipeline, remove_from_queue=False)
            pipeline.delete(Result.get_key(old.id))
        pipeline.execute()
    return len(ids)


def purge(count):
    delete_jobs(queue.finished_job_registry)
    purged = queue.empty() + delete_jobs(queue.scheduled_job_registry)
    assert purged == count, purged
    clean_registries(queue)
    queue.delete()


if __name__ == "__main__":
    {"fill": fill, "work": work, "purge": purge}[sys.argv[1]](*map(int, sys.argv[2:]))
