"""The jobs, in the order in which they run. An interface has a row for each job that its module defines by name."""
from collections.abc import Callable
from dataclasses import dataclass, field

from trial import check


def all_found(trial, found):
    check(found == trial.records, "the records that were read")


def stored(trial, _):
    trial.check_values(trial.fresh[:trial.done])


def deleted(trial, _):
    trial.check_values([(key, None) for key in trial.keys[:trial.done]])


def counted(trial, _):
    trial.check_values([(trial.key, b"%d" % trial.done)])


@dataclass
class Job:
    name: str
    text: str
    table: str = "shared"  # or a table of its own: "empty", or "full" of the records
    verify: Callable | None = None  # checks the outcome; without it, the job checks each answer itself
    needs: str = ""  # what a Redis server must hold beside the records: "index" or "changes"
    targets: dict = field(default_factory=dict)  # the lowest ratio, by interface


JOBS = [
    # These come first, because they expect nothing but the records in the shared table.
    Job("get", "one get", targets={"python": 1, "shell": 0.8}),
    Job("get_parallel", "gets by 8 threads or tasks"),
    Job("get_many", "get 100 keys", targets={"python": 1}),
    Job("scan", "scan everything", verify=all_found, targets={"python": 2}),
    Job("dump", "dump to a file", verify=all_found),
    Job("scan_first", "first record of a scan"),
    Job("count", "count everything, per call"),
    Job("scan_one", "scan with a limit of 1", needs="index"),
    Job("count_range", "count a sixteenth, per call", needs="index"),
    Job("pages", "pages of 20", needs="index", targets={"python": 1}),
    Job("watch", "a watch catching up", verify=all_found, needs="changes", targets={"python": 1.5}),

    Job("put", "one put", verify=stored, targets={"python": 0.75, "shell": 0.8}),
    Job("put_parallel", "puts by 8 threads or tasks", verify=stored),
    Job("put_ttl", "one put with a TTL", verify=stored),
    Job("put_new", "one put if absent", verify=stored),
    Job("notify", "put and await its event", verify=stored),
    Job("increment", "increment", verify=counted),
    Job("append", "append"),
    Job("update", "read, modify and write", verify=counted, targets={"python": 1}),
    Job("update_many", "transaction: update 1%, key by key", verify=counted),
    Job("hot_update", "a client per 500 records updates one key", verify=counted),
    Job("hot_keys", "a client per 100 records increments two keys", verify=counted),
    Job("lock", "take and release a lock", targets={"python": 0.75}),
    Job("lock_parallel", "8 waiters update under one lock", verify=counted),
    Job("lock_crowd", "the same with a waiter per 500 records", verify=counted),
    Job("election", "be elected, write and resign", verify=counted),

    Job("batches", "load in batches of 1,000", "empty", stored, targets={"python": 2, "asyncio": 2}),
    Job("put_many", "bulk load", "empty", stored),
    Job("transaction", "transactions that put 10% each", "empty", stored),
    Job("transaction_all", "one transaction that puts all", "empty", stored),
    Job("delete", "one delete", "full", deleted),
    Job("delete_many", "bulk delete of listed keys", "full", deleted),
    Job("delete_range", "delete a prefix", "full", deleted),
    Job("tuple_load", "bulk load with tuple keys", "empty"),
    Job("tuple_scan", "20 records under a tuple prefix", "empty"),
    Job("box", "100 points in a box", "empty"),
    Job("queue_pop", "pop after all records were deleted", "empty"),
    Job("queue_workers", "8 workers take jobs", "empty"),
    Job("consume", "consume changes exactly once", "empty", counted, needs="changes"),

    Job("hash_load", "load one hash", "empty"),
    Job("hash_read", "read one whole hash", "empty", all_found),
    Job("set_load", "load one set", "empty"),
    Job("field_ttl_load", "load one hash with field TTLs", "empty"),
    Job("field_ttl_expire", "expire all fields of one hash", "empty"),
]
