"""The cluster under test, with its tables, a standby cluster, a watch, an archive and a mirror."""
import hashlib
import re
import subprocess
from pathlib import Path

from cluster import PATIENT, Cluster, wait_until

SERVERS = ("p1", "p2", "p3")
FIRST_HOST = ("p1", "r1", "m1", "respgate", "httpgate", "routegen", "splitter")
DAEMONS = (*FIRST_HOST, "p2", "r2", "m2", "p3", "r3", "m3")
JOBS = ("watch", "archive", "mirror")
HASH_TABLES = {"push": "push", "quorum": "quorum", "resp": "quorum"}  # with their replication modes
RANGE_TABLES = {"push-range": "push", "quorum-range": "quorum"}
TABLES = HASH_TABLES | RANGE_TABLES
BUCKETS = 256
LIVE_RECORDS = 20000
LARGE_RECORDS, LARGE_BYTES = 1024, 8192
GATEWAY_PREFIX = "%ff%feRESPngateway"  # of the records in which respgate registers itself


def live_records(count=LIVE_RECORDS):
    return ((f"live:{n:05}", hashlib.sha512(b"%d" % n).hexdigest()[:100]) for n in range(count))


class Deployment(Cluster):
    def __init__(self, directory):
        super().__init__(directory / "primary")
        self.name = directory.name
        self.standby = Cluster(directory / "standby")

    def open(self):
        self.up("--coord", "zk", "--zookeepers", 1, "--auto", "--http", "--partd-arg", "--trash-hours=0")
        self.standby.up("--servers", 1, "--mdservers", 1, "--partd-arg", "--retention-mib=256")
        for table, mode in TABLES.items():
            # min_partitions keeps splitter auto from merging the small partitions.
            flags = ["--option", f"min_partitions={BUCKETS}"]
            if table in HASH_TABLES:
                flags += ["--keyspace", "hash", "--buckets", BUCKETS]
            if table == "resp":
                flags += ["--redis"]
            self.run("zkctl", "table", "create", table, "--if-not-exists", "--replication", mode, *flags, *PATIENT)
        self.run("cantle-local", "up", "--keep", "--resp")
        self.wait_for_tables()

    def close(self):
        try:
            self.down()
        finally:
            self.standby.down()

    def job_args(self, name):
        home = self.dir.parent
        return {
            "watch": ["watch", "quorum"],
            "archive": ["archive", home / "archive", *TABLES],
            "mirror": ["mirror", "run", home / "mirror", *(t for t, mode in TABLES.items() if mode == "quorum"),
                       "--from", self.env["CANTLE_COORD"], "--coord", self.standby.env["CANTLE_COORD"],
                       "--interval", "5s"],
        }[name] + list(PATIENT)

    def keep_jobs_running(self, report):
        for name in JOBS:
            if name in self.jobs:
                if self.jobs[name].poll() is None:
                    continue
                log = (self.dir / f"run/{name}.log").read_text(errors="replace")
                report.error(f"the {name} exited with status {self.jobs[name].returncode}: {log.strip()[-300:]}")
            self.start_job(name, self.job_args(name))

    def set_tombstone_grace(self, value):
        for table in TABLES:
            self.run("zkctl", "table", "set", table, "tombstone_grace", value, *PATIENT)

    def overwrite(self, table, size):
        self.run("partc", "bench", "put", table, "--records", LARGE_RECORDS, "--value-size", LARGE_BYTES,
                 "--count", max(1, int(size / LARGE_BYTES)), "--in-flight", 256, *PATIENT)

    def wait_for_tables(self, state="settled"):
        self.run("zkctl", "wait", *(f"table:{table}:{state}" for table in TABLES), *PATIENT)

    def wait_for_replicas(self):
        def caught_up(server):
            tables = self.call(server, "status")["tables"]
            return not any(p.get("lag") for table in tables for p in table["partitions"])

        self.wait_for_tables()
        wait_until("the replicas to catch up", lambda: all(map(caught_up, SERVERS)), pause=1)

    def deduplication_rows(self, server):
        stat = subprocess.check_output(["mdb_stat", "-s", "series", self.dir / server / "index"], text=True, timeout=60)
        return int(re.search(r"Entries: (\d+)", stat)[1])

    def skip_deduplication_hour(self):
        """No setting shortens that period, so the servers run with a fast clock until the rows have expired."""
        library = self.dir.parent / "fast_clock.so"
        subprocess.run(["gcc", "-shared", "-fPIC", Path(__file__).with_name("fast_clock.c"), "-o", library], check=True)
        self.stop(*SERVERS)
        self.env["LD_PRELOAD"] = str(library)
        try:
            self.start(*SERVERS)
            wait_until("deduplication rows to expire", seconds=1200, pause=5,
                       condition=lambda: max(map(self.deduplication_rows, SERVERS)) <= 4 * BUCKETS)
        finally:
            del self.env["LD_PRELOAD"]
            self.stop(*SERVERS)
            self.up()
        self.wait_for_tables()

    def backlog(self):
        """The nonzero amounts of background work that is left."""
        left = {}
        registrations = len(self.rows("partc", "scan", "resp", "--escaped", "--prefix", GATEWAY_PREFIX, "--keys-only",
                                      *PATIENT))
        for server in SERVERS:
            usage, counts = self.call(server, "storage.usage"), self.counts(server)
            work = {name: counts[name] for name in ("overlay_records", "index_merge_bytes", "freeing_extents")}
            work["trash"] = len(usage["trash"])
            work["tombstones"] = sum(table["tombstones"] for table in usage["tables"])
            extra = sum(max(0, table["records"] - LIVE_RECORDS - LARGE_RECORDS) for table in usage["tables"])
            work["expiring"] = max(0, extra - registrations)
            left.update({f"{server} {name}": amount for name, amount in work.items() if amount})
        for table in ("quorum", "resp"):
            if rings := self.rows("zkctl", "ls", f"distribution/1_{table}/bell"):
                left[f"{table} notifications"] = len(rings)
        return left
