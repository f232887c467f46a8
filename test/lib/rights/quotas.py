"""quotas.py CHECK ARGUMENT...: the principal `greedy` takes all it can of a shared limit, and `modest` is still served.

Both are writers of every table. The token greedy2 also belongs to `greedy`.
"""
import select
import sys
import time

from denials import log_in
from role_checks import Client
from rpc import plain


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def code(client, method, params):
    return (plain(client.call(method, params)[0]) or {}).get("code")


def snapshots(*partds):
    """The table has one replica, so one of the servers forwards."""
    scan = {"table": "plain", "consistent": True, "limit": 1, "principal": "modest"}
    uuid = Client(partds[0], "greedy").ok("route", {"table": "plain"})["table_uuid"]
    mark = {"tables": [{"name": "plain", "uuid": uuid}], "snapshots": True, "lapse_ms": 2000, "principal": "modest"}
    codes = [code(Client(partd, who), *request) for who in ("greedy", "greedy2") * 2 for partd in partds
             for request in (("scan", scan), ("mark", mark))]
    clients = [Client(partd, who) for who in ("greedy", "greedy2") for partd in partds]
    codes += [code(client, "scan", scan) for _ in range(90) for client in clients]
    assert codes.count(None) == 320 and "OVERLOADED" in codes, codes
    assert None not in [code(client, "mark", mark) for client in clients]
    for partd in partds:
        assert Client(partd, "modest").ok("scan", scan)["cursor"]


def watches(*partds):
    request = {"table": "plain", "positions": [{}]}
    for partd in partds:
        # The server without a replica may not know the table yet.
        error, reply = Client(partd, "greedy").call("watch", request)
        if not error and not reply[b"results"][0].get(b"error"):
            break
    request.update(positions=[reply[b"results"][0][b"position"]], padding="x" * (1 << 20))
    greedy = Client(partd, "greedy")
    for _ in range(256):
        greedy.send("watch", {**request, "wait_ms": 60000})
    assert plain(next(greedy.replies))[2]["code"] == "OVERLOADED"
    assert code(Client(partd, "greedy2"), "watch", {**request, "wait_ms": 1}) == "OVERLOADED"
    Client(partd, "modest").ok("watch", request)


def parked(partd):
    """A request waits for a map version that never comes, unless there is no room."""
    request = {"table": "plain", "txnseq": 1 << 40, "deadline_ms": 60000, "padding": "x" * (1 << 20)}
    greedy, modest = Client(partd, "greedy"), Client(partd, "modest")
    for _ in range(32):
        greedy.send("scan", request)
    assert plain(next(greedy.replies))[2]["code"] == "UNAVAILABLE"
    modest.send("scan", {**request, "table": "resp"})
    assert not select.select([modest.socket], [], [], 1)[0]


def reports(partd):
    greedy, modest = Client(partd, "greedy"), Client(partd, "modest")
    modest.ok("gateway.report", {"host": "h", "name": "0"})
    assert [code(greedy, "gateway.report", {"host": "h", "name": str(n)}) for n in range(300)][-1] == "OVERLOADED"
    modest.ok("gateway.report", {"host": "h", "name": "new"})
    names = [report["name"] for report in plain(Client(partd, "admin").ok("processes", {}))["gateways"]]
    assert names.count("0") == 2 and "new" in names


def connections(partd):
    held = []
    try:
        while len(held) < 100:
            held.append(Client(partd, "greedy"))
    except AssertionError as refusal:
        assert "UNAVAILABLE" in str(refusal)
    assert len(held) < 100
    for client in [Client(partd, "modest") for _ in range(3)]:
        client.ok("route", {"table": "plain"})


def frames(partd):
    """Unfinished requests fill the 128 MiB of input buffers, to within 3 MiB."""
    held = [Client(partd, "greedy") for _ in range(42)]
    for client in held:
        client.socket.sendall(b"\x94\x00\x01\xa3get\x91\x81\xa1k\xc6\x00\x30\x00\x01" + bytes(3 << 20))
    Client(partd, "modest").ok("route", {"table": "plain", "padding": bytes(3 << 20)})
    assert select.select([client.socket for client in held], [], [], 60)[0]


def scripts(url):
    greedy, modest = log_in(url, "greedy"), log_in(url, "modest")
    digest = modest.call("script", "load", "return 7")[1]
    assert greedy.call("evalsha", digest, 0) == (":", b"7")
    large = [greedy.call("script", "load", f"return '{n}{'x' * 500000}'")[1] for n in range(70)]

    def cached():
        return [int(found) for _, found in greedy.call("script", "exists", digest, large[0], large[-1])[1]]

    assert cached() == [1, 0, 1]
    greedy.call("script", "flush")
    assert cached() == [1, 0, 0]
    log_in(url, "admin").call("script", "flush")
    assert cached() == [0, 0, 0]


def patterns(url):
    greedy, second, modest = (log_in(url, who) for who in ("greedy", "greedy2", "modest"))
    assert greedy.call("psubscribe", *range(10000))[0] == "*"
    assert second.call("psubscribe", "more")[0] == "-"
    assert modest.call("psubscribe", "news.*")[0] == "*"
    assert second.call("subscribe", "channel")[0] == "*"


def blocked(url):
    held, modest = [log_in(url, "greedy") for _ in range(50)], log_in(url, "modest")
    for connection in held:
        connection.socket.sendall(f"blpop {' '.join(map(str, range(2000)))} 0\r\n".encode())
    until(lambda: b"blocked_clients:50" in modest.call("info", "clients")[1])
    assert log_in(url, "greedy2").call("blpop", "jobs", 0.01)[1].startswith(b"TRYAGAIN")
    assert modest.call("blpop", "jobs", 0.01) == ("*", None)


globals()[sys.argv[1]](*sys.argv[2:])
