#!/usr/bin/python3
"""Runs tables that are much larger than their server's memory. See "Large tables" in ../README.md.

It needs root, rclone, and six times the largest size free in TMPDIR. Exit status 2: a target was missed.
"""
import argparse
import base64
import contextlib
import json
import os
import random
import re
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import NamedTuple

LIB = Path(__file__).parents[2] / "lib"
sys.path.insert(0, str(LIB))
from resp import Connection  # noqa: E402

TABLE = "resp"
KEY_BYTES, VALUE_BYTES = 16, 984
EXPIRIES, EXPIRY_SECONDS = 10000, 20
GROWTH_MAX = 2  # of a routine cost, from the first size to the last
READ_FLOOR_MB = 1  # smaller amounts are compared as this
ROUTINE = ["restart", "sweep", "expiry", "unchanged backup"]
HOUR = 3600


class Cost(NamedTuple):
    cpu_ms: float
    read_mb: float

    def __sub__(self, other):
        return Cost(self.cpu_ms - other.cpu_ms, self.read_mb - other.read_mb)

    def plus(self, other):
        return Cost(self.cpu_ms + other.cpu_ms, self.read_mb + other.read_mb)


def median(costs):
    return Cost(*map(statistics.median, zip(*costs)))


def process_cost(pid):
    """Since the process started. The clock ID is that of clock_getcpuclockid(3)."""
    read = re.search(r"^read_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.MULTILINE)
    return Cost(time.clock_gettime(~pid << 3 | 2) * 1e3, int(read[1]) / 1e6)


def children_cost():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return Cost((usage.ru_utime + usage.ru_stime) * 1e3, usage.ru_inblock * 512 / 1e6)


def wait_until(what, seconds, condition):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"waited {seconds} s for {what}")
        time.sleep(1)


@contextlib.contextmanager
def memory_cgroup(name, mib):
    """Yields a new cgroup whose limit includes the page cache."""
    own = re.search(r"^\d+:memory:(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    group = Path("/sys/fs/cgroup/memory" + own[1] if own else "/sys/fs/cgroup") / f"cantle-bench-{os.getpid()}-{name}"
    try:
        group.mkdir()
    except OSError as error:
        sys.exit(f"cannot create a cgroup for the memory limit: {error}; run as root")
    try:
        (group / ("memory.limit_in_bytes" if own else "memory.max")).write_text(str(mib << 20))
        (group / ("memory.swappiness" if own else "memory.swap.max")).write_text("0")
        yield group
    finally:
        group.rmdir()


class Cluster:
    """Servers with the options of a new site, each in its own memory cgroup."""

    def __init__(self, stack, directory, memory_mib):
        self.dir, self.memory_mib, self.env = directory, memory_mib, dict(os.environ)
        self.groups = {name: stack.enter_context(memory_cgroup(name, memory_mib)) for name in ("p1", "p2")}
        self.pids, self.peak_mib = {}, 0
        stack.callback(self.local, "down", "--purge")
        self.local("up", "--servers", "1", "--mdservers", "1")
        exports = self.run("bash", "-c", 'eval "$(cantle-local --dir "$1" env)" && env -0', "-", directory)
        self.env = dict(pair.split("=", 1) for pair in exports.split("\0") if pair)
        self.restart("p1")

    def run(self, *command, chunks=()):
        with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as errors:
            with subprocess.Popen(command, env=self.env, stdin=subprocess.PIPE, stdout=out, stderr=errors) as process:
                with contextlib.suppress(BrokenPipeError), process.stdin:
                    for chunk in chunks:
                        process.stdin.write(chunk)
                        self.sample_memory()
                while process.poll() is None:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        process.wait(0.2)
                    self.sample_memory()
            out.seek(0)
            errors.seek(0)
            if process.returncode != 0:
                logs = "".join(log.read_text()[-2000:] for log in self.dir.glob("*/p?.log"))
                sys.exit(f"{' '.join(map(str, command))} failed:\n{out.read()}{errors.read()}{logs}")
            return out.read()

    def local(self, *arguments):
        return self.run("cantle-local", "--dir", self.dir, *arguments)

    def sample_memory(self):
        for pid in self.pids.values():
            with contextlib.suppress(OSError):
                kib = re.findall(r"^(?:RssAnon|VmPTE):\s*(\d+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
                self.peak_mib = max(self.peak_mib, sum(map(int, kib)) >> 10)

    def restart(self, name, *flags):
        """Also empties the page cache of the index."""
        self.local("status")  # fails if a server was killed
        self.local("stop", name)
        enter = self.dir / "enter"
        enter.write_text(f'echo $$ >{self.groups[name]}/cgroup.procs && exec "$@"\n')
        self.local("start", name, "--wrap", f"bash {enter}", "--", f"--memory-mib={self.memory_mib}", *flags)
        self.pids[name] = int((self.dir / f"run/{name}.pid").read_text().split()[0])

    def restart_quietly(self):
        """Without the scrubber, whose constant cost would hide the growth of others."""
        self.restart("p1", "--scrub-rate-kib=0")
        self.run("zkctl", "wait", f"table:{TABLE}:settled", "--timeout", "5m")
        time.sleep(3)

    def cost(self):
        costs = [process_cost(pid) for pid in self.pids.values()]
        return Cost(*map(sum, zip(*costs)))

    def count(self, name, server="p1"):
        status = json.loads(self.run(LIB / "rpc.py", self.dir / f"run/{server}.sock", "status"))
        return next(count["value"] for count in status["counts"] if count["name"] == name)

    def settle(self):
        self.run("partc", "hash", TABLE, "--timeout", "30m")  # flushes the memtable
        for server in self.pids:
            wait_until("the merges", HOUR, lambda: self.count("index_merge_bytes", server) == 0)

    def records(self):
        return sum(json.loads(line)["records"] for line in
                   self.run("zkctl", "table", "size", TABLE, "--json").splitlines())


class Run:
    """Each method is one step, and records its cost."""

    def __init__(self, work, gigabytes, memory_mib):
        self.work, self.memory_mib = work, memory_mib
        self.records = round(gigabytes * 1e9 / (KEY_BYTES + VALUE_BYTES))
        self.costs = {}

    def note(self, step, cost):
        self.costs[step] = cost
        print(f"  {step:20} {cost.cpu_ms:10.0f} ms of CPU {cost.read_mb:10.1f} MB read"
              f" {self.cluster.peak_mib:6} MiB at most", flush=True)
        self.cluster.peak_mib = 0

    @contextlib.contextmanager
    def measured(self, step):
        before = self.cluster.cost()
        yield
        self.note(step, self.cluster.cost() - before)

    def all_steps(self):
        with contextlib.ExitStack() as stack:
            self.start(stack)
            for step in self.load, self.serve, self.restart, self.sweep, self.expire, self.back_up:
                step()
            records = self.cluster.records()
        with contextlib.ExitStack() as stack:
            self.start(stack)
            self.restore()
            self.move()
            if self.cluster.records() != records:
                sys.exit(f"the table had {records} records, and has {self.cluster.records()} after the move")
            self.cluster.local("status")

    def start(self, stack):
        self.cluster = Cluster(stack, self.work / "cluster", self.memory_mib)
        self.cluster.env.update(TMPDIR=str(self.work / "staging"), CANTLE_BACKUP_RANGE_MIB="128",
                                RCLONE_CONFIG=str(self.work / "rclone.conf"))
        (self.work / "rclone.conf").write_text(f"[store]\ntype = alias\nremote = {self.work}/objects\n")

    def load(self):
        def chunks():
            for first in range(0, self.records, 10000):
                text = base64.b64encode(os.urandom(10000 * VALUE_BYTES * 3 // 4))
                yield b"".join(b"k%015d\t%s\n" % (first + n, text[n * VALUE_BYTES:(n + 1) * VALUE_BYTES])
                               for n in range(min(10000, self.records - first)))

        self.cluster.run("zkctl", "table", "create", TABLE, "--redis", "--replicas", "1")
        with self.measured("load"):
            self.cluster.run("partc", "load", TABLE, "--format", "tsv", "--no-header", "--ttl", "7d", chunks=chunks())
            self.cluster.settle()
        if self.cluster.records() != self.records:
            sys.exit(f"loaded {self.records} records, but the table has {self.cluster.records()}")

    def serve(self):
        with self.measured("serve"):
            self.cluster.run("partc", "bench", "mixed", TABLE, "--records", str(self.records), "--count", "100000",
                             "--value-size", str(VALUE_BYTES), "--value-fill", "random", "--in-flight", "64")
            self.cluster.settle()

    def restart(self):
        costs = []
        for _ in range(3):
            self.cluster.restart_quietly()
            costs.append(self.cluster.cost())
        self.note("restart", median(costs))

    @contextlib.contextmanager
    def gateway(self, full_sweep_interval):
        """Yields a connection, and a function that reads a metric. The gateway sweeps every second."""
        log, socket = self.work / "gateway.log", self.work / "gateway.sock"
        command = ["respgate", "run", "--listen", f"unix:{socket}", "--metrics-listen", "127.0.0.1:0", "--timeout",
                   "60s", "--sweep-interval", "1s", "--full-sweep-interval", full_sweep_interval]
        with log.open("w") as errors, subprocess.Popen(command, env=self.cluster.env, stderr=errors) as process:
            try:
                wait_until("the gateway", 60, socket.exists)
                address = re.search(r"metrics.*?(127\.0\.0\.1:\d+)", log.read_text())[1]
                opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

                def metric(name):
                    with opener.open(f"http://{address}/metrics", timeout=60) as page:
                        return float(re.search(rf"^cantle_redis_{name} (\S+)", page.read().decode(), re.MULTILINE)[1])

                connection = Connection(f"unix://{socket}")
                connection.call("set", "token", "v")  # a gateway sweeps with the rights of its latest writer
                yield connection, metric
            finally:
                process.terminate()

    def sweep(self):
        keys = [f"hash:{n}" for n in range(20)]
        with self.gateway("7d") as (connection, metric):
            for key in keys:
                for first in range(0, 10000, 1000):
                    connection.call("hset", key, *(x for n in range(first, first + 1000) for x in (n, "v" * 100)))
            self.cluster.settle()
            self.cluster.restart_quietly()
            with self.measured("sweep"):
                connection.pipeline([("pexpire", key, 1) for key in keys])
                time.sleep(15)
            if metric("swept_pages_total") == 0 or self.cluster.records() > self.records + 2:
                sys.exit("the sweep has left pages of expired keys")
        self.cluster.restart_quietly()
        with self.gateway("168m"), self.measured("full search, 10 min"):  # ten seconds of it are ten minutes of 7d
            time.sleep(10)
        time.sleep(3)  # so that the next step does not count the expiry of the sweeper's lease

    def expire(self):
        begin = time.time() + 20
        lines = (json.dumps({"key": f"e{random.getrandbits(60):015x}", "value": "v" * VALUE_BYTES,
                             "expires_ms": int((begin + n * EXPIRY_SECONDS / EXPIRIES) * 1000)}) + "\n"
                 for n in range(EXPIRIES))
        self.cluster.run("partc", "load", TABLE, "--format", "jsonl", chunks=["".join(lines).encode()])
        self.cluster.settle()
        self.cluster.restart_quietly()
        time.sleep(max(0, begin - time.time()))
        with self.measured("expiry"):
            time.sleep(EXPIRY_SECONDS + 4)
        if self.cluster.count("records_expired") != EXPIRIES:
            sys.exit(f"{self.cluster.count('records_expired')} of {EXPIRIES} keys expired during the measurement")

    def back_up(self):
        command = ["partc", "backup", TABLE, "rclone:store:backup", "--json", "--reread-within", "7d"]
        self.cluster.restart("p1")
        with self.measured("full backup"):
            self.cluster.run(*command)
        costs = []
        for _ in range(3):
            self.cluster.restart_quietly()
            before = self.cluster.cost().plus(children_cost())
            report = json.loads(self.cluster.run(*command))
            costs.append(self.cluster.cost().plus(children_cost()) - before)
            if report["kind"] != "incremental" or report["puts"] != 0:
                sys.exit(f"expected an unchanged incremental backup, not {report}")
        self.note("unchanged backup", median(costs))

    def restore(self):
        with self.measured("restore"):
            self.cluster.run("partc", "restore", "rclone:store:backup")
            self.cluster.settle()
        shutil.rmtree(self.work / "objects")

    def move(self):
        def hashes():
            rows = self.cluster.run("partc", "hash", TABLE, "--json", "--timeout", "30m").splitlines()
            return [(row["hash"], row["records"], row["error"]) for row in map(json.loads, rows)]

        before = hashes()
        self.cluster.local("add", "server")
        self.cluster.restart("p2")
        with self.measured("move"):
            self.cluster.run("zkctl", "node", "replace", "p1", "p2", "--timeout", "2h")
            self.cluster.settle()
        after = hashes()
        if after != before or any(error for *_, error in after):
            sys.exit(f"the table's content hashes were {before}, and are {after} after the move")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gb", type=float, nargs="+", default=[1, 10], help="sizes of the table (default: 1 10)")
    parser.add_argument("--memory-mib", type=int, default=512, help="limit and budget of each partd (default: 512)")
    options = parser.parse_args()
    os.environ["PATH"] = f"{Path(os.environ.get('CANTLE_BIN', 'build/release/bin')).resolve()}:{os.environ['PATH']}"
    runs = []
    for gigabytes in options.gb:
        print(f"{gigabytes:g} GB", flush=True)
        with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
            staging = Path(work, "staging")
            staging.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2000000000", "tmpfs", staging], check=True)
            stack.callback(subprocess.run, ["umount", staging])
            runs.append(Run(Path(work), gigabytes, options.memory_mib))
            runs[-1].all_steps()
    missed = False
    for step in ROUTINE if len(runs) > 1 else []:
        first, last = runs[0].costs[step], runs[-1].costs[step]
        cpu, read = last.cpu_ms / first.cpu_ms, max(last.read_mb, READ_FLOOR_MB) / max(first.read_mb, READ_FLOOR_MB)
        met = max(cpu, read) <= GROWTH_MAX
        print(f"{step:20} CPU x {cpu:.2f}, bytes read x {read:.2f}, max {GROWTH_MAX}{'' if met else ' missed'}")
        missed |= not met
    if len(runs) > 1:
        first, last = (run.costs["load"].cpu_ms / run.records for run in (runs[0], runs[-1]))
        met = last / first <= GROWTH_MAX
        print(f"{'load, per record':20} CPU x {last / first:.2f}, max {GROWTH_MAX}{'' if met else ' missed'}")
        missed |= not met
    return 2 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
