"""Ages a deployment in rounds. A round runs all kinds of work at once, then restarts one host."""
import http.client
import math
import shutil
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from cluster import MIB, PATIENT, cpu_summary
from deployment import LIVE_RECORDS, RANGE_TABLES

# At scale 1.
ROUNDS = 50
OVERWRITTEN_BYTES = {"quorum": 4096 * MIB, "resp": 2048 * MIB, "push": 2048 * MIB}
EXPIRIES = {"resp": 2_000_000, "push": 500_000}
DELETES = {"quorum": 2_000_000, "push": 500_000}
DROPPED_TABLES = {"quorum": 500, "push": 500}
SPLIT_MERGE_PAIRS = dict.fromkeys(RANGE_TABLES, 250)

FREE_DISK_MIN = 4096 * MIB


def overwrite(cluster, table, numbers):
    cluster.overwrite(table, len(numbers))


def expire(cluster, table, numbers):
    cluster.load(table, ((f"expired:{n}", "v") for n in numbers), "--ttl", "1s")


def delete(cluster, table, numbers):
    cluster.load(table, ((f"deleted:{n}", "v") for n in numbers))
    cluster.load(table, ((f"deleted:{n}", None) for n in numbers))


def create_and_drop(cluster, mode, numbers):
    def one_table(n):
        table = f"dropped-{mode}-{n}"
        cluster.run("zkctl", "table", "create", table, "--if-not-exists", "--replication", mode, *PATIENT)
        gateway = http.client.HTTPConnection(urlsplit(cluster.env["CANTLE_HTTP"]).netloc, timeout=300)
        try:
            gateway.request("PUT", f"/v1/tables/{table}/records/k?timeout=2m", b"v")
            reply = gateway.getresponse()
            if reply.status >= 300:
                raise RuntimeError(f"writing to {table}: {reply.read()}")
        finally:
            gateway.close()
            cluster.run("zkctl", "table", "drop", table, "--accept-loss", *PATIENT)

    with ThreadPoolExecutor(5) as pool:
        list(pool.map(one_table, numbers))


def split_and_merge(cluster, table, numbers):
    for n in numbers:
        below = n * 7919 % (LIVE_RECORDS - 1)
        low, high = f"live:{below:05}", f"live:{below + 1:05}"
        cluster.run("splitter", "split", table, f"key:{high}", "--at", high, *PATIENT)
        cluster.run("splitter", "merge", table, f"key:{low}", f"key:{high}", *PATIENT)


WORK = ((overwrite, OVERWRITTEN_BYTES), (expire, EXPIRIES), (delete, DELETES), (create_and_drop, DROPPED_TABLES),
        (split_and_merge, SPLIT_MERGE_PAIRS))


def run_round(cluster, report, begin, end):
    """Adds the history from scale `begin` to scale `end`."""
    def perform(work, target, numbers):
        with report.step(f"{work.__name__} {target}"):
            work(cluster, target, numbers)

    with ThreadPoolExecutor(sum(len(totals) for _, totals in WORK)) as pool:
        for work, totals in WORK:
            for target, total in totals.items():
                if numbers := range(round(total * begin), round(total * end)):
                    pool.submit(perform, work, target, numbers)


def restart_host(cluster, number):
    """Host 1 is never restarted, so that its daemons accumulate the whole history in memory."""
    names = [f"{kind}{2 + number % 2}" for kind in "mpr"]
    try:
        cluster.stop(*names, crash=number % 4 >= 2)
    finally:
        cluster.start(*names)
    cluster.wait_for_tables()


def age(cluster, report, scale):
    """Continues from the scale that an earlier run reached. Returns the scale of the cluster."""
    state = cluster.dir.parent / "scale"
    reached = float(state.read_text()) if state.exists() else 0
    rounds = math.ceil(round(scale * ROUNDS, 6))
    if reached > 0:
        cluster.set_tombstone_grace("--default")
    report.progress(f"aging from scale {reached:g}; {cpu_summary(cluster, cluster.standby)}")
    for number in range(1, rounds + 1):
        end = min(scale, number / ROUNDS)
        if end <= reached:
            continue
        if shutil.disk_usage(cluster.dir).free < FREE_DISK_MIN:
            report.error(f"aging stopped at scale {reached:g}: the disk is nearly full")
            break
        run_round(cluster, report, reached, end)
        reached = end
        state.write_text(str(reached))
        with report.step(f"restart {number}"):
            restart_host(cluster, number)
            cluster.keep_jobs_running(report)
            memory = ", ".join(f"{name} {cluster.memory_mib(name):.0f}" for name in ("p1", "r1", "m1", *cluster.jobs))
            report.progress(f"round {number} of {rounds}; {cpu_summary(cluster, cluster.standby)}; MiB: {memory}")
    return reached
