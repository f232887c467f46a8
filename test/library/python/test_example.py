"""etc/examples/tickets.py, with three instances."""
import collections
import http.client
import itertools
import json
import pathlib
import random
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

import cantle

EXAMPLE = pathlib.Path(__file__).parents[3] / "etc/examples/tickets.py"
TENANTS = ["acme", "acme-labs", "acme\0"]


class Instance:
    def __init__(self, cluster):
        self.process = subprocess.Popen([sys.executable, EXAMPLE, "0"], env=cluster.environment, stdout=subprocess.PIPE)
        self.port = int(self.process.stdout.readline().split()[-1])

    def ask(self, tenant, rest="", body=None, timeout=60):
        url = f"http://127.0.0.1:{self.port}/{urllib.parse.quote(tenant)}{rest}"
        return json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, body, timeout))

    def assigned(self, tenant):
        token = ""
        while token is not None:
            page = self.ask(tenant, "/assigned?page=" + token)
            yield from page["tickets"]
            token = page["next"]


@pytest.fixture
def instances(cantle_cluster, cantle_client):
    running = [Instance(cantle_cluster) for _ in range(3)]
    yield running
    for instance in running:
        instance.process.kill()
        instance.process.communicate()


def eventually(condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def changes(db):
    return {record.tuple[1]: int(record.value) for record in db.scan("ticket_state", prefix=("changes",))}


def check_totals(db, instances, acknowledged):
    """Each ticket changes twice: when it is opened, and when its job runs."""
    eventually(lambda: db.count("ticket_jobs") == 0)
    tickets = {record.tuple: json.loads(record.value)["title"] for record in db.scan("tickets")}
    assert acknowledged.items() <= tickets.items()
    assert len(set(tickets.values())) == len(tickets) == db.count("ticket_index")
    expected = collections.Counter(tenant for tenant, _ in 2 * list(tickets))
    for tenant in TENANTS:
        numbers = range(1, expected[tenant] // 2 + 1)
        assert list(instances[0].assigned(tenant)) == [[number, tickets[tenant, number]] for number in numbers]
    eventually(lambda: sum(changes(db).values()) >= 2 * len(tickets))
    for instance in instances:
        instance.process.terminate()
    assert [instance.process.wait(timeout=60) for instance in instances] == [0, 0, 0]
    assert changes(db) == expected


def test_tickets_are_assigned_listed_and_counted(cantle_client, instances):
    assert len(EXAMPLE.read_text().splitlines()) < 120
    acknowledged = {}
    for n, tenant in enumerate(TENANTS * 25):
        acknowledged[tenant, instances[n // 3 % 3].ask(tenant, body=b"%d" % n)["number"]] = str(n)
    check_totals(cantle_client, instances, acknowledged)


def test_everything_counts_once_through_faults(cantle_cluster, cantle_client, instances):
    db, done, titles, acknowledged = cantle_client, threading.Event(), itertools.count(), {}
    # An initial scan would merge a ticket's changes.
    eventually(lambda: db.get("ticket_state", cantle.checkpoint_key(("checkpoint",))))

    def open_tickets(seed):
        rng = random.Random(seed)
        while not done.wait(0.02):
            tenant, title = rng.choice(TENANTS), str(next(titles))
            try:
                key = tenant, rng.choice(instances).ask(tenant, body=title.encode(), timeout=1)["number"]
            except (OSError, ValueError, http.client.HTTPException):
                continue
            assert acknowledged.setdefault(key, title) == title

    def leader():
        eventually(lambda: db.election("ticket_state", ("scheduler",)).leader())
        pid = int(db.election("ticket_state", ("scheduler",)).leader().value.rpartition(":")[2])
        return [instance.process.pid for instance in instances].index(pid)

    def await_a_new_term():
        known = len(set(terms))
        eventually(lambda: terms.extend(event.text for event in releases.poll(timeout=0)) or len(set(terms)) > known)

    def kill_leader():
        index = leader()
        instances[index].process.kill()
        instances[index].process.communicate()
        instances[index] = Instance(cantle_cluster)
        await_a_new_term()

    def pause_leader():
        process = instances[leader()].process
        process.send_signal(signal.SIGSTOP)
        await_a_new_term()
        process.send_signal(signal.SIGCONT)

    terms = []
    with db.watch("ticket_state", prefix=("released in term",)) as releases, ThreadPoolExecutor() as pool:
        clients = [pool.submit(open_tickets, seed) for seed in range(3)]
        try:
            await_a_new_term()
            kill_leader()
            pause_leader()
            cantle_cluster.run("splitter", "split", "tickets", "--escaped", "--at", "%02acme-labs%00")
            cantle_cluster.kill(json.loads(cantle_cluster.run("zkctl", "quorum", "show", "ticket_state", "#1",
                                                              "--json"))["leader"])
            pause_leader()
            cantle_cluster.run("cantle-local", "up")
            for server in "p1", "p2", "p3":
                cantle_cluster.run("cantle-local", "stop", server)
                cantle_cluster.start(server)
            kill_leader()
        finally:
            done.set()
        for client in clients:
            client.result()
        check_totals(db, instances, acknowledged)
        terms.extend(event.text for event in releases.poll(timeout=0))
    assert terms == sorted(terms)  # no term wrote after a later one
