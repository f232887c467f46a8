"""An application with one global client, which test_hosts.py runs in the usual servers and workers."""
import os
import time

import cantle

db = cantle.Client(timeout=60)
db.create_table("hosted")


@cantle.transactional
def add_one(txn, key):
    record = txn.get("hosted", key)
    txn.put("hosted", key, str(int(record.value) + 1 if record else 1))


def work(key):
    """Counts twice: in a transaction, and with a read and a write that only the lock protects."""
    add_one(db, key + "txn")
    with db.lock("hosted", key + "lock"):
        record = db.get("hosted", key + "locked")
        db.put("hosted", key + "locked", str(int(record.value) + 1 if record else 1))
    return os.getpid()


def web(environ, start_response):
    pid = work(environ["QUERY_STRING"])
    start_response("200 OK", [])
    return [str(pid).encode()]


def overrun_in_transaction(key):
    def body(txn):
        txn.get("hosted", key + "runs")
        db.increment("hosted", key + "runs")  # a conflict, which would otherwise repeat the body
        txn.put("hosted", key + "partial", "x")
        time.sleep(30)
    db.transact(body)


def overrun_in_lock_wait(key):
    db.lock("hosted", key + "busy").acquire()
