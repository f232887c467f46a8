#!/usr/bin/python3
"""Measures how much faster a table gets with more servers. See "Scaling" in ../README.md.

Exit status 2: a target was missed.
"""
import argparse
import contextlib
import json
import os
import re
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import msgpack

sys.path.insert(0, str(Path(__file__).parents[2] / "lib"))
from resp import Connection  # noqa: E402

ROWS = ["put", "get", "SET", "SET -P 16", "GET -P 16"]
GROUP = 3  # servers per gateway and per load
KEYS = 20000
QUOTA_PERIOD_US = 20000
TARGET = 0.9  # of the control's gain
GATEWAY_FLAGS = ["--pipeline-order", "slot"]


def output(*command, env=None):
    done = subprocess.run(command, env=env, text=True, capture_output=True, timeout=600)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)} failed:\n{done.stderr}")
    return done.stdout


@contextlib.contextmanager
def running(command, env=None):
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def cpu_quota(pid, percent):
    """Moves a process into a new cgroup with this share of a core."""
    quota = QUOTA_PERIOD_US * percent // 100
    own = re.search(r"^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    parent = Path("/sys/fs/cgroup/cpu" + own[1] if own else "/sys/fs/cgroup")
    limits = {"cpu.cfs_period_us": QUOTA_PERIOD_US, "cpu.cfs_quota_us": quota} if own else {
        "cpu.max": f"{quota} {QUOTA_PERIOD_US}"}
    group = parent / f"cantle-bench-{pid}"
    try:
        group.mkdir()
    except OSError as error:
        sys.exit(f"cannot create a cgroup for the CPU quota: {error}; run as root, or use --quota 0")
    try:
        for name, value in {**limits, "cgroup.procs": pid}.items():
            (group / name).write_text(str(value))
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            (parent / "cgroup.procs").write_text(str(pid))
        group.rmdir()


class Cluster:
    """One table on `size` servers, with a gateway for every three."""

    def __init__(self, stack, directory, size, released):
        self.dir, self.size = Path(directory), size
        local = ["cantle-local", "--dir", directory]
        stack.callback(subprocess.run, [*local, "down", "--purge"], capture_output=True)
        output(*local, "up", "--servers", str(size), "--mdservers", "1", "--tcp-only",
               *([] if released else ["--profile", "1"]))
        exports = output("bash", "-c", 'eval "$("$@" env)" && env -0', "-", *local)
        self.env = dict(pair.split("=", 1) for pair in exports.split("\0") if pair)
        output("zkctl", "table", "create", "resp", "--replication", "quorum", "--keyspace", "hash", "--option",
               "redis_format=3", *(["--buckets", str(size * 16 // 3)] if released else []), env=self.env)
        output("partc", "bench", "put", "resp", "--records", str(KEYS), "--count", str(3 * KEYS), "--in-flight", "64",
               "--timeout", "60s", env=self.env)
        self.pids = [int((self.dir / f"run/p{n}.pid").read_text().split()[0]) for n in range(1, size + 1)]
        self.gateways = [f"{directory}/run/g{n}.sock" for n in range(size // GROUP)]
        for path in self.gateways:
            command = ["respgate", "run", "--listen", "unix:" + path, "--timeout", "60s", "--log-level", "error"]
            stack.enter_context(running(command + ([] if released else GATEWAY_FLAGS), self.env))
        deadline = time.monotonic() + 60
        while not all(map(os.path.exists, self.gateways)) and time.monotonic() < deadline:
            time.sleep(0.1)
        output("redis-benchmark", "-s", self.gateways[0], "-t", "set", "-P", "64", "-n", str(3 * KEYS), "-r", str(KEYS),
               "-d", "100")

    def peers(self):
        """The most servers that any one shares a partition with."""
        sets = [set(json.loads(line)["servers"]) for line in
                output("routegen", "table", "resp", "--json", env=self.env).splitlines()]
        return max(len(set().union(*(each for each in sets if server in each))) - 1 for server in set().union(*sets))

    def counters(self):
        """The messages that the servers have received, and the bytes that they have logged."""
        totals = [0, 0]
        for n in range(1, self.size + 1):
            with socket.socket(socket.AF_UNIX) as server:
                server.settimeout(60)
                server.connect(f"{self.dir}/run/p{n}.sock")
                server.sendall(msgpack.packb([0, 1, "status", [{}]]))
                reply = next(frame for frame in msgpack.Unpacker(server.makefile("rb", 0)) if frame[0] == 1)
            counts = {count["name"].decode(): count["value"] for count in reply[3]["counts"]}
            totals[0] += counts["requests"] + counts["notifications"]
            totals[1] += counts["journal_written_bytes"]
        return totals

    def load(self, row, gateway, seconds):
        if row.islower():
            return ["partc", "bench", row, "resp", "--connections", "4", "--in-flight", "16", "--records", str(KEYS),
                    "--duration", f"{seconds}s", "--timeout", "60s", "--seed", str(1 + self.gateways.index(gateway)),
                    "--json"]
        return ["redis-benchmark", "-s", gateway, "-c", "64", "-n", "1000000000", "-r", str(KEYS), "-d", "100", "--csv",
                "-t", *row.split()]


def redis_commands(gateway):
    _, info = Connection("unix://" + gateway).call("info", "stats")
    return int(re.search(rb"total_commands_processed:(\d+)", info)[1])


def thread_times(clusters):
    return {path: int(path.read_text().split()[0]) / 1000
            for cluster in clusters for pid in cluster.pids for path in Path(f"/proc/{pid}/task").glob("*/schedstat")}


def thread_shares(clusters, before, began):
    """CPU microseconds per second of each thread."""
    elapsed = time.monotonic() - began
    return {path: (used - before.get(path, 0)) / elapsed for path, used in thread_times(clusters).items()}


def measure(clusters, row, seconds, idle):
    """Returns operations per second, and per operation: the busiest thread's CPU, messages and journal bytes."""
    def counters():
        return [sum(each) for each in zip(*(cluster.counters() for cluster in clusters))]

    loads = [(cluster, gateway) for cluster in clusters for gateway in cluster.gateways]
    with contextlib.ExitStack() as stack:
        counted, commands = counters(), sum(redis_commands(gateway) for _, gateway in loads)
        times, began = thread_times(clusters), time.monotonic()
        clients = [stack.enter_context(running(c.load(row, gateway, seconds), c.env)) for c, gateway in loads]
        if row.islower():
            texts = [client.communicate(timeout=seconds + 120)[0] for client in clients]
            if any(client.returncode != 0 for client in clients):
                sys.exit("partc bench failed:\n" + "".join(texts))
            operations = sum(json.loads(text)["operations"] for text in texts)
        else:
            time.sleep(seconds)
            operations = sum(redis_commands(gateway) for _, gateway in loads) - commands
            for client in clients:
                if client.poll() is not None:  # it stops at the first error reply
                    sys.exit("redis-benchmark failed:\n" + client.stdout.read())
        rate = operations / (time.monotonic() - began)
        busiest = max(share - idle.get(path, 0) for path, share in thread_shares(clusters, times, began).items())
    time.sleep(0.5)  # for the requests in flight
    return [rate, busiest / rate, *((after - before) / operations for after, before in zip(counters(), counted))]


def run_layout(sizes, flags):
    """Returns the peers per server, and the medians of each row."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as work, contextlib.ExitStack() as stack:
        clusters = [Cluster(stack, f"{work}/{n}", size, flags.released) for n, size in enumerate(sizes)]
        times, began = thread_times(clusters), time.monotonic()
        time.sleep(2)
        idle = thread_shares(clusters, times, began)
        unlimited = {row: measure(clusters, row, flags.seconds, idle) for row in flags.rows}
        results = unlimited
        if flags.quota:
            for pid in [pid for cluster in clusters for pid in cluster.pids]:
                stack.enter_context(cpu_quota(pid, flags.quota))
            rounds = [{row: measure(clusters, row, flags.seconds, idle) for row in flags.rows}
                      for _ in range(flags.rounds)]
            results = {row: list(map(statistics.median, zip(*(each[row] for each in rounds)))) for row in flags.rows}
        for row, values in results.items():
            values[1] = unlimited[row][1]
        return clusters[0].peers(), results


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--servers", type=int, nargs="+", default=[3, 6, 12], choices=[3, 6, 12])
    parser.add_argument("--rows", nargs="+", default=ROWS, choices=ROWS)
    parser.add_argument("--quota", type=int, default=9, help="percent of a core for each partd; 0: no limit")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=4, help="of one measurement")
    parser.add_argument("--released", action="store_true", help="use neither the profile nor slot order")
    flags = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    programs = os.path.abspath(os.environ.get("CANTLE_BIN", "build/release/bin"))
    os.environ["PATH"] = programs + ":" + os.environ["PATH"]

    most = max(flags.servers)
    layouts = {str(size): [size] for size in sorted(flags.servers)}
    if most > GROUP:
        layouts["control"] = [GROUP] * (most // GROUP)
    results = {}
    print("SERVERS  PEERS  TEST       PER SECOND   GAIN  CPU US  MESSAGES  BYTES")
    for name, sizes in layouts.items():
        peers, results[name] = run_layout(sizes, flags)
        for row, (rate, cpu, messages, logged) in results[name].items():
            gain = rate / next(iter(results.values()))[row][0]
            print(f"{name:9}{peers:5}  {row:11}{rate:10.0f}{gain:7.2f}{cpu:8.2f}{messages:10.2f}{logged:7.0f}",
                  flush=True)
    shares = {row: results[str(most)][row][0] / rate for row, (rate, *_) in results.get("control", {}).items()}
    for row, share in shares.items():
        print(f"{row:11}on {most} servers: {share:.2f} of the control, min {TARGET}{' missed' * (share < TARGET)}")
    return 2 if any(share < TARGET for share in shares.values()) else 0


sys.exit(main())
