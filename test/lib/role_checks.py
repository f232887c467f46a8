#!/usr/bin/python3
"""role_checks.py CHECK ADDRESS...: checks of roles.bats that need a raw connection.

A principal's token is read from NAME.token in the current directory.
"""
import subprocess
import sys
import time

import msgpack

from rpc import answers, connect, plain

# `reader` and `writer` have their role on the table orders; `other` is a writer of the table secret.
PRINCIPALS = ["anonymous", "reader", "writer", "other", "operator", "server"]
# Deliberately independent of lib/common/model/messages/methods.h.
ALLOWED = {
    "anonymous reader writer other operator server": "gateway.ready",
    "reader writer server": "get scan watch txn.get",
    "writer server": "put delete batch cas append incr update touch put.ttl batch.ttl cas.ttl append.ttl incr.ttl",
    "server writer": "txn txn.add",
    "reader writer operator server": "route hash md.get md.fetch md.find table.access table.find",
    "reader writer other operator server": "servers tables gateway.report",
    "operator server": """status access.status partition.load sample storage.usage quorum.report repair.check
        md.change md.outcome md.discover list wake fence.list processes link.check txn.drain""",
    "reader writer": "trash.read scan.keep",
    "writer": "batch.fenced",
    "reader writer other operator": "mark",
    "operator": """drain storage.purge storage.compact md.join md.leave md.restore hold release requeue trash.list
        fence job.report table.create table.drop""",
    "server": """drop mover.view map.changed md.store md.abort repair.read horizon.sync beacon health digest epochs
        push.write push.read push.scan bulk.begin bulk.block bulk.end pipe.open pipe.cut pipe.block pipe.commit
        pipe.ack quorum.beacon quorum.suspect quorum.release quorum.outside quorum.snapshot quorum.blocks
        link.delay pipe.batch txn.full
        quorum.lend push.reads pipe.part pipe.relay quorum.retain txn.prepare txn.resolve txn.read txn.status
        table.size activity mark.step""",
}
RULES = {method: who.split() for who, methods in ALLOWED.items() for method in methods.split()}


class Client:
    def __init__(self, address, principal="anonymous", **hello):
        self.socket = connect(address)
        self.replies = answers(self.socket)
        if principal != "anonymous":
            hello["token"] = token_of(principal)
        if hello:
            self.ok("hello", hello)

    def send(self, method, params):
        """A list of pairs is sent as a map, so that keys can repeat."""
        packer = msgpack.Packer()
        body = packer.pack_map_pairs(params) if isinstance(params, list) else packer.pack(params)
        self.socket.sendall(b"\x94\x00\x01" + packer.pack(method) + b"\x91" + body)

    def call(self, method, params):
        self.send(method, params)
        return next(r for r in self.replies if r[0] == 1)[2:]

    def ok(self, method, params):
        error, result = self.call(method, params)
        assert error is None, (method, error)
        return {key.decode(): value for key, value in result.items()}

    def denial(self, method, params):
        """The detail of DENIED, or None for any other outcome."""
        error = plain(self.call(method, params)[0])
        return error["detail"] if error and error["code"] == "DENIED" else None


def token_of(principal):
    with open(principal + ".token") as file:
        return file.read().strip()


def walk(*addresses):
    seen = set()
    for address in addresses:
        observer = Client(address, "operator")
        status = plain(observer.ok("access.status", {}))
        seen.update(status["methods"], status["notifications"])
        assert seen <= set(RULES), f"methods without a rule: {seen - set(RULES)}"
        for who in PRINCIPALS:
            client = Client(address, who)
            refusal = "unauthenticated" if who == "anonymous" else "forbidden"
            for method in status["methods"]:
                # Parameters that are not a map stop an allowed administrative call before its handler.
                params = {"table": "orders"} if "writer" in RULES[method] else 0
                if method == "job.report":  # its handler refuses a reader of only some tables
                    params = {}
                if method in ("txn", "txn.add"):
                    params = {"ops": [{"op": 2, "table": "orders", "key": "k", "value": "v"}]}
                assert client.denial(method, params) == (None if who in RULES[method] else refusal), (who, method)
            assert client.denial("no.such", {}) == (None if who in ("operator", "server") else refusal), who
            for method in status["notifications"]:
                before = observer.ok("access.status", {})["denied"]
                client.socket.sendall(msgpack.packb([2, method, [{"envelope": 0, "from": 0, "table": 0}]]))
                barrier = client.denial("status", {})
                dropped = observer.ok("access.status", {})["denied"] - before - (barrier is not None)
                assert dropped == (who not in RULES[method]), (who, method)
    assert seen == set(RULES), f"rules without a method: {set(RULES) - seen}"


def tables(address):
    for who, expected in ("reader", ["orders"]), ("other", ["secret"]), ("operator", ["orders", "secret"]):
        listed = [table["name"] for table in plain(Client(address, who).ok("tables", {}))["tables"]]
        assert listed == expected, (who, listed)


def forwarding(*partds):
    """The table secret has one replica, so the other servers forward."""
    for address in partds:
        owner, outsider = Client(address, "other"), Client(address, "writer")
        owner.ok("put", {"table": "secret", "key": "k", "value": address})
        for method in ("get", "scan", "put", "delete"):
            for hop in (True, False):
                assert outsider.denial(method, {"table": "secret", "key": "k", "value": "x", "hop": hop})
        assert owner.ok("get", {"table": "secret", "key": "k"})["value"].decode() == address


def other_tables(mdserver, *partds):
    for method in (m for m, who in RULES.items() if "writer" in who and "other" not in who):
        client = Client(mdserver if method.startswith("md.") else partds[0], "writer")
        for names in (["orders", "secret"], ["secret", "orders"]):
            for second in ("table", b"table"):
                assert client.denial(method, [("table", names[0]), ("key", "k"), (second, names[1])]), method
        for params in ({}, {"table": None}, {"table": "orders\0"}, {"table": "*"}, {"envelope": {"table": "orders"}}):
            assert client.denial(method, params), (method, params)

    owner, outsider = Client(mdserver, "other"), Client(mdserver, "reader")
    secret = owner.ok("md.get", {"table": "secret"})
    fetch = {"table_uuid": secret["table_uuid"], "hashes": [secret["hash"]]}
    assert owner.ok("md.fetch", {"table": "secret", **fetch})["nodes"] == secret["nodes"][:1]
    assert outsider.ok("md.fetch", {"table": "orders", **fetch})["nodes"] == [b""]

    owner = Client(partds[0], "other")
    for key in "abc":
        owner.ok("put", {"table": "secret", "key": key, "value": "classified"})
    scan = {"consistent": True, "backup": True, "level": 1, "limit": 1}
    cursor = owner.ok("scan", {"table": "secret", **scan})["cursor"]
    partition = owner.ok("route", {"table": "secret"})["partitions"][0][b"id"]
    for address in partds:
        outsider = Client(address, "reader")
        assert outsider.call("scan", {"table": "orders", "cursor": cursor, **scan})[0]
        assert outsider.call("hash", {"table": "orders", "partition": partition})[0]


def trash(address, uuid):
    """`mover` may read the table mine. `uuid` is that of a dropped table with another name."""
    error = plain(Client(address, "mover").call("trash.read", {"table": "mine", "table_uuid": bytes.fromhex(uuid)})[0])
    assert error["code"] == "NO_SUCH_TABLE", error


def token_only(address):
    """The certificate or Unix user of this process is an operator."""
    Client(address).ok("status", {})
    assert Client(address, "reader").denial("status", {}) == "forbidden"
    gateway = Client(address, token_only=True)
    assert gateway.denial("status", {}) == "unauthenticated"
    gateway.ok("hello", {})
    assert gateway.denial("status", {}) == "unauthenticated"
    assert Client(address).denial("hello", {"token": "wrong"}) == "unauthenticated"


def reload(address, command):
    """`command` revokes the principal temporary and lets promoted write."""
    record = {"table": "orders", "key": "reload", "value": "v"}
    revoked, promoted, unchanged = (Client(address, who) for who in ("temporary", "promoted", "writer"))
    revoked.ok("put", record)
    unchanged.ok("put", record)
    assert promoted.denial("put", record)
    subprocess.run(command, shell=True, check=True)
    deadline = time.monotonic() + 30
    while promoted.denial("put", record):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert next(revoked.replies, None) is None
    assert Client(address).denial("hello", {"token": token_of("temporary")}) == "unauthenticated"
    unchanged.ok("put", record)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
