#!/usr/bin/env python3
"""A ticket service with tenants, an index, paged lists, a job queue and totals. See cantle-guide(7).

    python3 tickets.py 8000 &                  # run any number of instances, each with its own port
    curl -d 'No paper' localhost:8000/acme     # opens a ticket, which a job assigns after a second
    curl localhost:8000/acme/assigned          # lists them; pass `next` as ?page=

Each ticket, job and change counts once, even if instances or servers crash.
"""
import json
import random
import signal
import sys
import threading
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote, urlsplit

import cantle

db = cantle.Client(timeout=60)  # it retries through a failover by itself
stopping = threading.Event()
TABLES = ["tickets",  # (tenant, number): the ticket
          "ticket_index",  # (tenant, status, number): its title
          "ticket_jobs",  # ("later", time, tenant, number), then ("ready", tenant, number)
          "ticket_state"]  # counters, the consumer's checkpoint and the election


@cantle.transactional
def open_ticket(txn: cantle.Transaction, tenant: str, title: str) -> int:
    last = txn.get("ticket_state", ("last", tenant))
    number = int(last.value) + 1 if last else 1
    txn.put("ticket_state", ("last", tenant), str(number))
    txn.put("tickets", (tenant, number), json.dumps({"title": title, "status": "new"}))
    txn.put("ticket_index", (tenant, "new", number), title)
    txn.put("ticket_jobs", ("later", time.time() + 1, tenant, number), "")
    return number


def release_due_jobs(txn: cantle.Transaction, token: str) -> None:
    for job in txn.scan("ticket_jobs", prefix=("later",), end=("later", time.time()), limit=100):
        txn.delete("ticket_jobs", job)
        txn.put("ticket_jobs", ("ready", *job.tuple[2:]), "")
        txn.put("ticket_state", ("released in term",), token)


def schedule(term: cantle.Term) -> None:
    """Runs on one instance at a time."""
    while not term.wait_lost(0.1):
        term.transact(release_due_jobs, term.token)


@cantle.transactional
def assign_a_ticket(txn: cantle.Transaction) -> bool:
    """Returns False if no job is ready. The snapshot read keeps workers from conflicting over the whole queue."""
    ready = txn.snapshot.scan("ticket_jobs", prefix=("ready",), limit=16)
    if ready and (job := txn.get("ticket_jobs", random.choice(ready))):
        txn.delete("ticket_jobs", job)
        _, tenant, number = job.tuple
        if record := txn.get("tickets", (tenant, number)):
            ticket = json.loads(record.value)
            txn.put("tickets", record, json.dumps({**ticket, "status": "assigned"}))
            txn.delete("ticket_index", (tenant, ticket["status"], number))
            txn.put("ticket_index", (tenant, "assigned", number), ticket["title"])
    return bool(ready)


def work() -> None:
    while not stopping.wait(0 if assign_a_ticket(db) else 0.1):
        pass


def count_changes(txn: cantle.Transaction, events: list[cantle.Event]) -> None:
    for event in events:
        txn.increment("ticket_state", ("changes", event.tuple[0]))


class Api(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        title = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.reply({"number": open_ticket(db, unquote(self.path[1:]), title)})

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        tenant, _, status = map(unquote, url.path[1:].partition("/"))
        page = db.page("ticket_index", prefix=(tenant, status), size=20, token=parse_qs(url.query).get("page", [""])[0])
        self.reply({"tickets": [[entry.tuple[2], entry.text] for entry in page.records], "next": page.next})

    def reply(self, body: object) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


def main(port: int) -> None:
    for table in TABLES:
        db.create_table(table)
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: stopping.set())
    with ThreadingHTTPServer(("127.0.0.1", port), Api) as server, ThreadPoolExecutor(4) as pool:
        print("listening on port", server.server_port, flush=True)
        tasks = [pool.submit(server.serve_forever), pool.submit(work),
                 pool.submit(db.election("ticket_state", ("scheduler",), ttl=2).run, schedule, stop=stopping),
                 pool.submit(db.consume, "tickets", count_changes, checkpoint=("ticket_state", ("checkpoint",)),
                             initial=True, stop=stopping)]
        wait(tasks, return_when=FIRST_COMPLETED)
        stopping.set()
        server.shutdown()
    for task in tasks:
        task.result()  # raises what the task raised


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 8000)
