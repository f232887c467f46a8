"""A Celery application with default settings. As a script, it checks a running worker through REDIS_URL."""
import os
import time

import celery

app = celery.Celery("celery_app", broker=os.environ["REDIS_URL"] + "/1", backend=os.environ["REDIS_URL"] + "/2")
TIMEOUT = 120
BACKLOG = 150  # tasks of 10 kB, which is more than one record holds


@app.task
def length(value):
    return len(value)


@app.task(bind=True)
def flaky(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


def main():
    backlog = celery.group(length.s("x" * (10000 + n)) for n in range(BACKLOG))()
    print("enqueued", flush=True)
    assert backlog.get(timeout=TIMEOUT) == [10000 + n for n in range(BACKLOG)]
    assert celery.chord(length.s("x") for _ in range(20))(length.s()).get(timeout=TIMEOUT) == 20
    assert flaky.delay().get(timeout=TIMEOUT) == 2
    assert isinstance(length.delay(None).get(timeout=TIMEOUT, propagate=False), TypeError)
    deadline = time.monotonic() + TIMEOUT
    while not app.control.ping(limit=1):
        assert time.monotonic() < deadline, "the worker does not answer broadcasts"
    app.control.shutdown()


if __name__ == "__main__":
    main()
