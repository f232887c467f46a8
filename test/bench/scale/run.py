#!/usr/bin/python3
"""Measures how much faster a table gets with more servers. See "Scaling" in ../README.md.

Exit status 2: a target was missed, or a row saturated the machine even with the lowest quota.
"""
import argparse
import binascii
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
from typing import NamedTuple

import msgpack

TEST_LIB = Path(__file__).parents[2] / "lib"
sys.path.insert(0, str(TEST_LIB))
from resp import Connection  # noqa: E402

REDIS_COMMANDS = ["SET", "GET", "SET -P 16", "GET -P 16"]
COMMANDS = {"native": ["put", "get"], "redis": REDIS_COMMANDS, "cluster": REDIS_COMMANDS}  # by client
TARGETS = {"native": 0.9, "redis": 0.9, "cluster": 0.85}  # of the control's rate
GROUP = 3  # servers per gateway and per load
GROUP_KEYS = 20000
QUOTA_PERIOD_US = 20000
QUOTA_MIN_US = 1000  # the kernel's limit
LOWEST_QUOTA = 2  # percent; with less, a server waits too long for its next period
SATURATED = 0.9  # the busy share of the machine's cores from which they, not the quota, may limit the rate
HASH_SLOTS = 16384


class Row(NamedTuple):
    client: str
    command: str

    def __str__(self):
        return f"{self.client} {self.command}"


class Sample(NamedTuple):
    rate: float
    busiest_us: float  # per operation, like the next two
    messages: float
    logged_bytes: float
    server_percent: float  # of a core, for the average partd
    machine_busy: float


def output(*command, env=None):
    done = subprocess.run(command, env=env, text=True, capture_output=True, timeout=600)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)} failed:\n{done.stderr}")
    return done.stdout


def wait_until(what, condition):
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"timed out after 60 s waiting for {what}")
        time.sleep(0.2)


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def cpu_quota(pid, percent):
    """Moves a process into a new cgroup with this share of a core."""
    quota = max(QUOTA_PERIOD_US * percent // 100, QUOTA_MIN_US)
    period = quota * 100 // percent
    own = re.search(r"^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    parent = Path("/sys/fs/cgroup/cpu" + own[1] if own else "/sys/fs/cgroup")
    limits = {"cpu.cfs_period_us": period, "cpu.cfs_quota_us": quota} if own else {"cpu.max": f"{quota} {period}"}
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


class Gateway:
    """A respgate with an ordinary port and a Cluster port."""

    def __init__(self, stack, env, servers, released):
        self.port = int(output("bash", "-c", 'source "$1" && free_port 2', "-", str(TEST_LIB / "ports.sh")))
        self.cluster_port = self.port + 1
        command = ["respgate", "run", "--listen", f"127.0.0.1:{self.port}", "--cluster-listen",
                   f"127.0.0.1:{self.cluster_port}", "--timeout", "60s", "--log-level", "error"]
        if not released:
            command += ["--pipeline-order", "slot"]
        if has_local_servers():
            command += [word for server in servers for word in ("--local-server", server)]
        self.process = stack.enter_context(running(command, env=env))

    def slot_owners(self):
        """The Cluster port for each slot, according to this gateway; None until it can tell."""
        if self.process.poll() is not None:
            sys.exit(f"respgate exited with status {self.process.returncode}")
        try:
            kind, ranges = Connection(f"redis://127.0.0.1:{self.cluster_port}").call("cluster", "slots")
        except ConnectionError:
            return None
        if kind != "*":
            return None
        return {slot: int(node[1][1]) for _, ((_, first), (_, last), (_, node), *_) in ranges
                for slot in range(int(first), int(last) + 1)}


def has_local_servers():
    return "--local-server" in output("respgate", "run", "--help")


class Cluster:
    """One table on `size` servers, with a gateway and GROUP_KEYS keys for every three."""

    def __init__(self, stack, directory, size, flags):
        self.dir, self.size = directory, size
        local = ["cantle-local", "--dir", str(directory)]
        stack.callback(subprocess.run, [*local, "down", "--purge"], capture_output=True)
        output(*local, "up", "--servers", str(size), "--mdservers", "1", "--tcp-only")
        exports = output("bash", "-c", 'eval "$("$@" env)" && env -0', "-", *local)
        self.env = dict(pair.split("=", 1) for pair in exports.split("\0") if pair)
        options = ["--redis"]
        if flags.released:
            options = ["--replication", "quorum", "--keyspace", "hash", "--option", "redis_format=4",
                       "--buckets", str(size * 16 // 3), "--hash", "murmur3", "--option", "placement=spread"]
        output("zkctl", "table", "create", "resp", *options, env=self.env)
        self.pids = [int((self.dir / f"run/p{n}.pid").read_text().split()[0]) for n in range(1, size + 1)]
        self.gateways = [Gateway(stack, self.env, [f"p{first + n}" for n in range(GROUP)], flags.released)
                         for first in range(1, size + 1, GROUP)]
        self.keys = [b"key:%012d" % n for n in range(GROUP_KEYS * len(self.gateways))]
        self.wait_until_balanced()
        self.fill(flags.clients)

    def fill(self, clients):
        """Writes every key, so that no read is of an absent one."""
        if "native" in clients:
            count = str(len(self.keys))
            output("partc", "bench", "put", "resp", "--records", count, "--count", count, "--in-flight", "256",
                   "--timeout", "60s", env=self.env)
        if {"redis", "cluster"} & set(clients):
            connection = Connection(f"redis://127.0.0.1:{self.gateways[0].port}")
            for start in range(0, len(self.keys), 1000):
                replies = connection.pipeline([["set", key, b"0" * 100] for key in self.keys[start:start + 1000]])
                if errors := set(replies) - {("+", b"OK")}:
                    sys.exit(f"cannot load the keys: {errors.pop()[1].decode()}")

    def partitions(self):
        return list(map(json.loads, output("routegen", "table", "resp", "--json", env=self.env).splitlines()))

    def wait_until_balanced(self):
        """Waits for the preferred leaders, and until all gateways agree on a slot map in which each has slots."""
        def agree():
            first, *others = (gateway.slot_owners() for gateway in self.gateways)
            return first and len(set(first.values())) == len(self.gateways) and all(first == each for each in others)

        wait_until("the preferred leaders", lambda: all(
            each["leader"] and each["preferred_leader"] in (None, each["leader"]) for each in self.partitions()))
        wait_until("the gateways to share the slots", agree)

    def peers(self):
        """The most servers that any one shares a partition with."""
        sets = [set(partition["servers"]) for partition in self.partitions()]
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

    def loads(self, row, seconds):
        """Yields the command and the standard input of the load for each group of servers."""
        owners = self.gateways[0].slot_owners() if row.client == "cluster" else None
        for n, gateway in enumerate(self.gateways):
            if row.client == "native":
                yield ["partc", "bench", row.command, "resp", "--connections", "4", "--in-flight", "16", "--records",
                       str(len(self.keys)), "--duration", f"{seconds * 1000:.0f}ms", "--timeout", "60s", "--seed",
                       str(1 + n), "--json"], os.devnull
                continue
            port, keys = gateway.port, self.keys
            if row.client == "cluster":
                port = gateway.cluster_port
                keys = [key for key in keys if owners[binascii.crc_hqx(key, 0) % HASH_SLOTS] == port]
            path = self.dir.parent / f"keys.{port}"
            path.write_bytes(b"\n".join(keys))
            name, _, pipeline = row.command.partition(" -P ")
            yield [self.dir.parent / "redis_load", str(port), name, "64", pipeline or "1", str(seconds)], path


def thread_times(clusters):
    return {path: int(path.read_text().split()[0]) / 1000
            for cluster in clusters for pid in cluster.pids for path in Path(f"/proc/{pid}/task").glob("*/schedstat")}


def thread_shares(clusters, before, began):
    """CPU microseconds per second of each thread."""
    elapsed = time.monotonic() - began
    return {path: (used - before.get(path, 0)) / elapsed for path, used in thread_times(clusters).items()}


def machine_ticks():
    """The idle and the total time of the cores that this process may use."""
    lines = {name: list(map(int, ticks)) for name, *ticks in map(str.split, Path("/proc/stat").open())}
    cores = [lines[f"cpu{n}"] for n in os.sched_getaffinity(0)]
    return sum(sum(ticks[3:5]) for ticks in cores), sum(sum(ticks[:8]) for ticks in cores)


def measure(clusters, row, seconds, idle):
    def counters():
        return [sum(each) for each in zip(*(cluster.counters() for cluster in clusters))]

    loads = [(*load, cluster.env) for cluster in clusters for load in cluster.loads(row, seconds)]
    with contextlib.ExitStack() as stack:
        counted, times, ticks, began = counters(), thread_times(clusters), machine_ticks(), time.monotonic()
        clients = [stack.enter_context(running(command, env=env, stdin=stack.enter_context(open(path)),
                                               stdout=subprocess.PIPE)) for command, path, env in loads]
        texts = [client.communicate(timeout=seconds + 120)[0] for client in clients]
        elapsed = time.monotonic() - began
        idle_ticks, all_ticks = (after - before for after, before in zip(machine_ticks(), ticks))
        shares = thread_shares(clusters, times, began)
    if any(client.returncode != 0 for client in clients):
        sys.exit(f"the load of {row} failed\n" + "".join(texts))
    results = list(map(json.loads, texts))
    if any(result.get("not_found") or result.get("unknown") for result in results):
        sys.exit(f"{row} had absent keys or unknown outcomes\n" + "".join(texts))
    operations = sum(result["operations"] for result in results)
    rate = operations / elapsed
    return Sample(rate, max(share - idle.get(path, 0) for path, share in shares.items()) / rate,
                  *((after - before) / operations for after, before in zip(counters(), counted)),
                  sum(shares.values()) / 1e4 / sum(cluster.size for cluster in clusters), 1 - idle_ticks / all_ticks)


def run_rounds(layouts, row, quota, flags, idle):
    """Returns the samples of each layout, or None as soon as one saturates the machine and the quota can be lower."""
    samples = {name: [] for name in layouts}
    with contextlib.ExitStack() as stack:
        for pid in {pid for clusters in layouts.values() for cluster in clusters for pid in cluster.pids if quota}:
            stack.enter_context(cpu_quota(pid, quota))
        for number in range(flags.rounds):
            # The order is reversed in every round, so that a drift in the machine's speed favours no layout.
            for name in list(layouts)[::1 if number % 2 else -1]:
                sample = measure(layouts[name], row, flags.seconds, idle)
                if sample.machine_busy >= SATURATED and quota > LOWEST_QUOTA:
                    print(f"{row}: the cores are {sample.machine_busy:.0%} busy with a quota of {quota}%; lowering it",
                          file=sys.stderr)
                    return None
                samples[name].append(sample)
    return samples


def run_row(layouts, row, flags, idle):
    """Prints a line for each layout. Returns the samples and the quota that they were measured with."""
    for cluster in {cluster for clusters in layouts.values() for cluster in clusters}:
        cluster.wait_until_balanced()
    unlimited = {name: measure(clusters, row, flags.seconds, idle) for name, clusters in layouts.items()}
    quota = flags.quota
    while not (samples := run_rounds(layouts, row, quota, flags, idle)):
        quota = max(quota * 3 // 4, LOWEST_QUOTA)
    for name, clusters in layouts.items():
        median = Sample(*map(statistics.median, zip(*samples[name])))
        rates = [sample.rate for sample in samples[name]]
        print(f"{row!s:19}{name:9}{clusters[0].peers():5}{median.rate:12.0f}{f'{min(rates):.0f}-{max(rates):.0f}':>15}"
              f"{f'{quota}%' if quota else '-':>7}{median.server_percent:6.1f}%"
              f"{max(sample.machine_busy for sample in samples[name]):7.0%}{unlimited[name].busiest_us:8.2f}"
              f"{median.messages:10.2f}{median.logged_bytes:7.0f}", flush=True)
    return samples, quota


def ratio(samples, name, baseline):
    """Returns the median ratio of two layouts' rates in the same round, and a text with the range of all rounds."""
    ratios = [ours.rate / theirs.rate for ours, theirs in zip(samples[name], samples[baseline])]
    median = statistics.median(ratios)
    return median, f"{name} / {baseline} = {median:.2f} ({min(ratios):.2f}-{max(ratios):.2f})"


def report(row, samples, quota):
    """Prints the row's ratios, and returns whether it met its target."""
    sizes = [name for name in samples if name != "control"]
    texts, met = [ratio(samples, sizes[-1], sizes[0])[1]] if len(sizes) > 1 else [], True
    if "control" in samples:
        share, text = ratio(samples, sizes[-1], "control")
        met = share >= TARGETS[row.client]
        texts.append(f"{text}, min {TARGETS[row.client]}{'' if met else ' missed'}")
    if quota and any(sample.machine_busy >= SATURATED for each in samples.values() for sample in each):
        texts.append("not valid: the cores were saturated")
        met = False
    if texts:
        print(f"{row!s:19}" + "; ".join(texts))
    return met


def start_layouts(stack, flags):
    """Returns the clusters of each layout. All run at once, so that their measurements can alternate."""
    work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm")))
    output("gcc", "-O2", str(Path(__file__).with_name("redis_load.c")), "-o", str(work / "redis_load"))
    control = [Cluster(stack, work / f"c{n}", GROUP, flags) for n in range(max(flags.servers) // GROUP)]
    layouts = {str(size): [Cluster(stack, work / str(size), size, flags)] if size > GROUP else control[:1]
               for size in sorted(set(flags.servers))}
    return {**layouts, "control": control} if len(control) > 1 else layouts


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--servers", type=int, nargs="+", default=[3, 6, 12], choices=[3, 6, 12])
    parser.add_argument("--clients", nargs="+", default=list(COMMANDS), choices=COMMANDS,
                        help="the native protocol, or a Redis client on the ordinary or the Cluster port")
    commands = COMMANDS["native"] + REDIS_COMMANDS
    parser.add_argument("--rows", nargs="+", default=commands, choices=commands)
    parser.add_argument("--quota", type=int, default=9,
                        help="percent of a core for each partd, lowered if the machine is saturated; 0: no limit")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3, help="of one measurement")
    parser.add_argument("--released", action="store_true", help="use neither hash slots, copysets nor slot order")
    flags = parser.parse_args()
    rows = [Row(client, command) for client in flags.clients for command in COMMANDS[client] if command in flags.rows]
    if not rows:
        parser.error("none of --rows belongs to --clients; put and get are native, and the others are not")
    if flags.rounds < 1 or flags.seconds <= 0 or flags.quota < 0:
        parser.error("--rounds and --seconds must be positive, and --quota must not be negative")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    programs = os.path.abspath(os.environ.get("CANTLE_BIN", "build/release/bin"))
    os.environ["PATH"] = programs + ":" + os.environ["PATH"]
    if "cluster" in flags.clients and not has_local_servers():
        print("this respgate has no --local-server, so its slots do not follow the leaders", file=sys.stderr)

    with contextlib.ExitStack() as stack:
        layouts = start_layouts(stack, flags)
        clusters = {cluster for each in layouts.values() for cluster in each}
        times, began = thread_times(clusters), time.monotonic()
        time.sleep(2)
        idle = thread_shares(clusters, times, began)
        print("TEST               SERVERS  PEERS  PER SECOND          RANGE  QUOTA   USED  CORES"
              "  CPU US  MESSAGES  BYTES")
        results = [(row, *run_row(layouts, row, flags, idle)) for row in rows]
    print()
    return 0 if all([report(*result) for result in results]) else 2


sys.exit(main())
