"""The costs that are compared between the aged and the new cluster."""
import time

import index_contents
import znodes
from cluster import MIB, PATIENT, cpu_summary
from deployment import DAEMONS, FIRST_HOST, JOBS, SERVERS, TABLES

FACTOR = 1.5
QUIET_SECONDS = 60  # the daemons keep some caches for a minute
STALLED_SECONDS = 180
IDLE_SECONDS = 20  # a multiple of the archive's interval


def settle(cluster, report):
    """Waits for background work for as long as it makes progress."""
    cluster.set_tombstone_grace("5s")
    began = changed = shown = time.monotonic()
    least = {}
    while (left := cluster.backlog()) or time.monotonic() < began + QUIET_SECONDS:
        now = time.monotonic()
        for name, amount in left.items():
            if amount < least.get(name, amount + 1):
                least[name], changed = amount, now
        if now > changed + STALLED_SECONDS:
            raise TimeoutError(f"no progress for {STALLED_SECONDS} s: {left}")
        if left and now > shown + 30:
            shown = now
            report.progress(f"{cluster.name}: left: {left}")
        time.sleep(5)
    cluster.wait_for_replicas()


# Each measurement yields (name, value, fixed allowance).

def memory(cluster, name):
    yield f"memory of {name}, MiB", cluster.memory_mib(name), 64 if name in SERVERS + JOBS else 8


def idle_cpu(cluster, names):
    before, began = {name: cluster.cpu(name) for name in names}, time.monotonic()
    time.sleep(IDLE_SECONDS)
    for name in names:
        yield f"idle CPU of {name}, %", 100 * (cluster.cpu(name) - before[name]) / (time.monotonic() - began), 0.5


def coordination_data(cluster, root):
    sizes = znodes.value_sizes(cluster.env["CANTLE_COORD"], root)
    (cluster.dir.parent / "znodes").write_text("".join(f"{path} {sizes[path]}\n" for path in sorted(sizes)))
    yield "znodes", len(sizes), 500
    yield "znode paths and values, KiB", sum(len(path) + size for path, size in sizes.items()) / 1024, 128


def disk_usage(cluster, directory):
    blocks = sum(path.stat().st_blocks for path in (cluster.dir / directory).rglob("*"))
    yield f"files in {directory}, MiB", blocks * 512 / MIB, 8


def scan(cluster, table):
    costs = []
    for _ in range(5):
        before = sum(map(cluster.cpu, SERVERS))
        cluster.run("partc", "scan", table, "--keys-only", *PATIENT)
        costs.append(sum(map(cluster.cpu, SERVERS)) - before)
    yield f"scan of {table}, CPU ms", 1000 * min(costs), 10


def index_size(cluster, server):
    compacted, = cluster.rows("zkctl", "node", "compact", server)
    yield f"compacted index of {server}, MiB", compacted["bytes_after"] / MIB, 8


def restart(cluster, name):
    cluster.stop(name)
    began = time.monotonic()
    cluster.start(name)
    seconds, cpu = time.monotonic() - began, cluster.cpu(name)
    yield f"restart of {name}, s", seconds, 1
    yield f"restart of {name}, CPU s", cpu, 0.25
    if name in SERVERS:
        cluster.wait_for_tables()


def measure(cluster, report):
    """Returns {name: (value, allowance)}. Stops the jobs."""
    figures = {}

    def take(measurement, subjects):
        for subject in subjects:
            with report.step(f"{cluster.name}: {measurement.__name__} {subject}"):
                for name, value, allowance in measurement(cluster, subject):
                    figures[name] = value, allowance
                    report.progress(f"{cluster.name}: {name}: {value:.2f}")

    report.progress(f"{cluster.name}: settling")
    with report.step(f"{cluster.name}: settling"):
        settle(cluster, report)
    cluster.keep_jobs_running(report)
    take(idle_cpu, [DAEMONS + JOBS])
    take(memory, DAEMONS + JOBS)
    take(coordination_data, ["/cantle"])
    cluster.stop_jobs()
    take(disk_usage, ["m1", "m2", "m3", *(f"{server}/push" for server in SERVERS)])
    take(scan, TABLES)
    take(restart, (*FIRST_HOST, "p2"))
    with report.step(f"{cluster.name}: deduplication"):
        report.progress(f"{cluster.name}: {cluster.deduplication_rows('p1')} deduplication rows")
        cluster.skip_deduplication_hour()
    take(index_size, SERVERS)
    with report.step(f"{cluster.name}: index contents"):
        for line in index_contents.describe(cluster.dir / "p1/index"):
            report.lines.append(f"Index of the {cluster.name} p1, {line}")
    report.progress(cpu_summary(cluster, cluster.standby))
    return figures


def compare(aged, new, report):
    for name, (value, allowance) in aged.items():
        if name in new:
            baseline = new[name][0]
            report.check(name, value, FACTOR * baseline + allowance, f"= {FACTOR} x {baseline:.2f} new + {allowance}")
        else:
            report.error(f"{name}: {value:.2f}, but the new cluster has no figure")
