"""snapshot_readers.py CHECK SOCKET...: readers of table q that use the RPC protocol, as the principal `reader`."""
import select
import struct
import subprocess
import sys
import time

import msgpack

from role_checks import Client

CURSOR_KEPT = 4  # the first byte of a forward cursor that names a snapshot
SERVERS = {path.rsplit("/", 1)[1].removesuffix(".sock").encode(): path for path in sys.argv[2:]}


def partc(*arguments):
    subprocess.run(["partc", *arguments], check=True)


def count(name):
    counts = [Client(path, "admin").ok("status", {})["counts"] for path in SERVERS.values()]
    return sum(entry[b"value"] for entries in counts for entry in entries if entry[b"name"] == name.encode())


def take_marks(readers):
    """Sends all requests at once, and repeats those that are refused. Returns the ranges of each reader."""
    client = Client(sys.argv[2], "reader")
    request = {"tables": [{"name": "q", "uuid": client.ok("route", {"table": "q"})["table_uuid"]}], "snapshots": True}
    marks, deadline = [], time.monotonic() + 60
    while missing := readers - len(marks):
        client.socket.sendall(msgpack.packb([0, 1, "mark", [request]]) * missing)
        for _ in range(missing):
            _, _, error, mark = next(client.replies)
            if error:
                assert error[b"code"] in (b"OVERLOADED", b"UNAVAILABLE") and time.monotonic() < deadline, error
            else:
                marks.append(mark[b"ranges"])
        time.sleep(0.2)
    return marks


def connect_all():
    return {name: Client(path, "reader") for name, path in SERVERS.items()}


def keep(clients, ranges, **flags):
    for part in ranges:
        clients[part[b"server"]].ok("scan.keep", {"table": "q", "snapshots": [part[b"snapshot"]], **flags})


def read(clients, ranges):
    """Each partition fits in one page, which is thus its last."""
    records = {}
    for part in ranges:
        server = part[b"server"]
        cursor = struct.pack(">BQQB", CURSOR_KEPT, 0, part[b"snapshot"], len(server)) + server
        request = {"table": "q", "consistent": True, "cursor": cursor + (part[b"keys"][b"begin"] or b"\0")}
        for record in clients[server].ok("scan", request)["records"]:
            records[record[b"key"]] = record[b"value"]
    return records


def none():
    assert count("scans_kept") == count("snapshots_open") == 0


def shared():
    clients, marks_before = connect_all(), count("snapshot_marks")
    partc("put", "q", "shared", "old")
    *others, last = take_marks(200)
    assert count("snapshot_marks") - marks_before < 50
    assert count("scans_kept") == 200 * len(last)
    partc("put", "q", "shared", "new")
    for ranges in others:
        keep(clients, ranges + last)
        keep(clients, ranges, release=True)
    records = read(clients, last)
    assert records[b"shared"] == b"old" and len(records) == 2001
    assert read(clients, last) == records
    keep(clients, last, release=True)
    none()


def disconnected():
    """The snapshot that is not attached is idle for longer, and yet outlasts the other."""
    attached, detached = take_marks(2)
    clients = connect_all()
    keep(clients, detached)
    keep(clients, attached, attach=True)
    for client in clients.values():
        client.socket.close()
    deadline = time.monotonic() + 60
    while count("scans_kept") > len(detached):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    clients = connect_all()
    assert len(read(clients, detached)) >= 2000
    keep(clients, detached, release=True)


def queued():
    """Holds the principal's whole share for several of a scan's timeouts, and then lets its readers become idle."""
    client, clients, held = Client(sys.argv[2], "reader"), connect_all(), []
    request = {"tables": [{"name": "q", "uuid": client.ok("route", {"table": "q"})["table_uuid"]}], "snapshots": True}

    def keep_all(**flags):
        for name, server in clients.items():
            numbers = [part[b"snapshot"] for part in held if part[b"server"] == name]
            server.ok("scan.keep", {"table": "q", "snapshots": numbers, **flags})

    while True:
        client.socket.sendall(msgpack.packb([0, 1, "mark", [request]]))
        _, _, error, mark = next(client.replies)
        if error and "too many snapshots" in repr(error):
            break
        held += [] if error else mark[b"ranges"]
        keep_all(reading=True)
    command = ["partc", "--token-file", "reader.token", "scan", "q", "--consistent", "-o", "tsv", "--timeout", "1s"]
    scan = subprocess.Popen(command, stdout=subprocess.PIPE)
    for _ in range(4):
        time.sleep(1)
        keep_all(reading=True)
    assert scan.poll() is None
    status = subprocess.run(["zkctl", "status"], capture_output=True, text=True).stdout
    assert "readers-waiting: scans and counts are waiting: too many snapshots" in status, status
    deadline = time.monotonic() + 30
    while not select.select([scan.stdout], [], [], 1)[0]:
        assert time.monotonic() < deadline
        keep_all()
    assert len(scan.communicate(timeout=60)[0].splitlines()) == 2000 and scan.returncode == 0
    assert count("scans_kept") > len(held) / 2


globals()[sys.argv[1]]()
