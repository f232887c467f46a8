"""Checks a running RQ worker through REDIS_URL, and then tells it to stop."""
import datetime
import os
import time

import redis
import rq
import rq.command


def wait_for(job, status):
    deadline = time.monotonic() + 120
    while job.get_status() != status:
        assert time.monotonic() < deadline, f"{job.description} is {job.get_status()}, not {status}"
        time.sleep(0.05)
    return job


connection = redis.Redis.from_url(os.environ["REDIS_URL"])
queue = rq.Queue(connection=connection)
jobs = [queue.enqueue("operator.neg", n) for n in range(20)]
jobs.append(queue.enqueue("operator.neg", 20, depends_on=jobs[-2:]))
jobs.append(queue.enqueue_in(datetime.timedelta(seconds=1), "operator.neg", 21))
print("enqueued", flush=True)
assert [wait_for(job, "finished").return_value() for job in jobs] == [-n for n in range(22)]

failed = wait_for(queue.enqueue("operator.truediv", 1, 0, retry=rq.Retry(max=1)), "failed")
assert "ZeroDivisionError" in failed.latest_result().exc_string
assert queue.failed_job_registry.get_job_ids() == [failed.id]

[worker] = rq.Worker.all(connection=connection)
assert worker.ip_address.startswith("127.0.0.1:"), worker.ip_address
rq.command.send_shutdown_command(connection, worker.name)
