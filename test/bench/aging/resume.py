"""The bytes that restarted servers read to resume a follower, a watch, an archive and a mirror."""
import json

from cluster import MIB
from deployment import HASH_TABLES, JOBS, LARGE_BYTES, SERVERS, live_records

SEGMENT_MIB = 64
FEW_CHANGES = 100
MANY_BYTES = 32 * MIB


# These write to each hash table, and return the number of changes in each.

def write_few(cluster):
    for table in HASH_TABLES:
        cluster.load(table, live_records(FEW_CHANGES))
    return FEW_CHANGES


def write_many(cluster):
    for table in HASH_TABLES:
        cluster.overwrite(table, MANY_BYTES)
    return MANY_BYTES // LARGE_BYTES


def catch_up(cluster, job, changes=None):
    """Runs a job until it is current. With `changes`, it must continue from its position."""
    if job != "watch":
        warnings = cluster.run("partc", *cluster.job_args(job), "--once").stderr.decode()
        if changes and "copied again" in warnings:
            raise RuntimeError(f"it did not resume: {warnings.strip()}")
        return
    cursor = cluster.dir.parent / "cursor"
    start = ("--from", f"@{cursor}") if changes else ()
    lines = cluster.run("partc", *cluster.job_args(job), *start, "--until-synced", "--json").stdout.splitlines()
    cursor.write_text(json.loads(lines[-1])["cursor"])
    received = sum(line.startswith(b'{"type":"put"') for line in lines)
    if changes and received != changes:
        raise RuntimeError(f"the watch received {received} of {changes} changes")


def measure_lag(cluster, report, lag, write):
    def bytes_read(server):
        return cluster.bytes_read(server) + cluster.bytes_read(server.replace("p", "r"))

    def check(consumer, servers, resume):
        # A restart empties the servers' caches of journal positions.
        cluster.stop(*servers)
        cluster.start(*servers)
        cluster.wait_for_tables("available")
        before = {server: bytes_read(server) for server in servers}
        resume()
        results = []
        for server in servers:
            written = (cluster.journal_written(server) - position[server]) / MIB
            results.append(((bytes_read(server) - before[server]) / MIB, 3 * (written + SEGMENT_MIB),
                            f"= 3 x {written:.2f} written + 3 x {SEGMENT_MIB}, on {server}"))
        report.check(f"{consumer} {lag} behind, MiB read", *max(results, key=lambda result: result[0] / result[1]))
        report.progress(report.lines[-1])

    def resume_follower():
        cluster.start("p3")
        cluster.wait_for_replicas()

    cluster.up()
    cluster.set_tombstone_grace("--default")  # a push table's cursors last only half of it
    for job in JOBS:
        with report.step(f"position of the {job}"):
            catch_up(cluster, job)
    cluster.wait_for_replicas()
    position = {server: cluster.journal_written(server) for server in SERVERS}
    cluster.stop("p3")
    changes = write(cluster)
    with report.step(f"follower {lag} behind"):
        check("follower", ("p1", "p2"), resume_follower)
    for job in JOBS:
        with report.step(f"{job} {lag} behind"):
            cluster.start(*SERVERS)
            check(job, SERVERS, lambda: catch_up(cluster, job, changes))


def measure(cluster, report):
    cluster.stop_jobs()
    for lag, write in ((f"{FEW_CHANGES} changes", write_few), (f"{MANY_BYTES // MIB} MiB", write_many)):
        with report.step(f"resuming {lag} behind"):
            measure_lag(cluster, report, lag, write)
