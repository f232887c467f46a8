"""The cost and delay of a few expiries beside many permanent keys. One server leads all partitions."""
import json
import socket
import subprocess
import threading
import time
from urllib.parse import urlsplit

from cluster import PATIENT, wait_until
from deployment import BUCKETS

PERMANENT_KEYS = 5_000_000
LOAD_STEP = 500_000
RATE = 20
WARM_UP_SECONDS, MEASURED_SECONDS = 5, 30
WRITES = RATE * (WARM_UP_SECONDS + MEASURED_SECONDS)


class Watch:
    def __init__(self, cluster):
        self.synced = False
        self.delays = []  # seconds from each expiry time to its event
        cluster.start_job("watch", ["watch", "resp", "--json"], stdout=subprocess.PIPE)
        threading.Thread(target=self.read, args=[cluster.jobs["watch"].stdout], daemon=True).start()
        wait_until("the watch to start", lambda: self.synced)

    def read(self, lines):
        expires_ms = {}
        for event in map(json.loads, lines):
            self.synced |= event["type"] == "synced"
            if event.get("expired") and event["key"] in expires_ms:
                self.delays.append(time.time() - expires_ms.pop(event["key"]) / 1000)
            elif event.get("expires_ms") and event["key"].startswith("session:"):
                expires_ms[event["key"]] = event["expires_ms"]


def write_cost(cluster, prefix, options):
    """The server's CPU use, in percent of a core, during RATE writes a second."""
    url = urlsplit(cluster.env["CANTLE_RESP"])
    with socket.create_connection((url.hostname, url.port), 60) as gateway, gateway.makefile("rb") as replies:
        began = time.monotonic()
        for n in range(WRITES):
            if n == RATE * WARM_UP_SECONDS:
                before, since = cluster.cpu("p1"), time.monotonic()
            gateway.sendall(f"SET {prefix}:{n} v {options}\r\n".encode())
            if (reply := replies.readline()) != b"+OK\r\n":
                raise RuntimeError(f"SET returned {reply}")
            time.sleep(max(0, began + (n + 1) / RATE - time.monotonic()))
    return 100 * (cluster.cpu("p1") - before) / (time.monotonic() - since)


def measure(cluster, report, scale):
    def index_is_idle():
        counts = cluster.counts("p1")
        return counts["overlay_records"] == 0 and counts["index_merge_bytes"] == 0

    cluster.up("--servers", 1, "--mdservers", 1)
    cluster.run("zkctl", "table", "create", "resp", "--redis", "--replicas", 1, "--buckets", BUCKETS, *PATIENT)
    cluster.run("cantle-local", "up", "--resp")
    cluster.up()
    keys = round(PERMANENT_KEYS * scale)
    for first in range(0, keys, LOAD_STEP):
        last = min(keys, first + LOAD_STEP)
        cluster.load("resp", ((f"user:{n}", "v") for n in range(first, last)))
        report.progress(f"expiry: loaded {last:,} of {keys:,} keys")
    with report.step("expiry: settling"):
        wait_until("the index merges", index_is_idle, pause=1)
    watch = Watch(cluster)
    plain = write_cost(cluster, "plain", "")
    expiring = write_cost(cluster, "session", "EX 2")
    report.check(f"expiry beside {keys:,} keys, extra CPU %", expiring - plain, 2,
                 f"({expiring:.2f} with a TTL, {plain:.2f} without)")
    with report.step("expiry events"):
        wait_until(f"{WRITES} events", lambda: len(watch.delays) == WRITES, seconds=60)
    report.check("longest delay of an expiry event, s", max(watch.delays), 5, f"({len(watch.delays)} events)")
