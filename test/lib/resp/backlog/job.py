"""The job that the Celery and RQ applications share."""
import base64
import hashlib
import os


class PlannedFailure(Exception):
    pass


def arguments(number):
    text = base64.b64encode(os.urandom(2250))
    return number, text.decode(), hashlib.sha1(text).hexdigest()


def perform(number, text, digest, retried):
    assert hashlib.sha1(text.encode()).hexdigest() == digest
    fails = number % 20 < 2 and not retried
    with open("failed" if fails else "done", "a") as log:
        log.write(f"{number}\n")
    if fails:
        raise PlannedFailure
