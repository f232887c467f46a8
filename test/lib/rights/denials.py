"""Tries every RPC method, HTTP route and Redis command as callers that have lost their rights.

usage: denials.py rpc ADDRESS... | http URL | redis URL METRICS_URL

The programs list their own methods, routes and commands, so a new one must be refused unless it is exempted here. All
callers start as writers of the table resp and warm the caches. Then the file roles.after takes effect, in which
`revoked` is gone, `moved` writes only another table, `operator` has only that role, and `owner` is unchanged.
"""
import http.client
import json
import os
import re
import shutil
import subprocess
import sys
from urllib.parse import urlsplit

import msgpack

from resp import Connection
from role_checks import RULES, Client, token_of
from rpc import plain

CALLERS = ["owner", "revoked", "moved", "operator"]
PUBLIC_ROUTES = {"/v1/health", "/v1/ready", "/v1/openapi.json"}
PUBLIC_COMMANDS = {"ready", "quit", "reset", "multi", "discard"}
OPERATOR_COMMANDS = set("""asking auth client cluster command config echo hello info lastsave latency ping readonly
    readwrite role script|flush select sentinel slowlog time unwatch wait waitaof""".split())
KEY = "1"  # also valid as a count, a score or a timeout


def change_roles():
    shutil.copy("roles.after", os.environ["CANTLE_ROLES_FILE"])
    subprocess.run(["cantle-local", "reload"], check=True)


def replies_until_closed(client, frames):
    replies = []
    try:
        client.socket.sendall(b"".join(map(msgpack.packb, frames)))
        replies.extend(client.replies)
    except ConnectionError:
        pass
    return plain(replies)


def warm_rpc(partd):
    """Returns parameters for any method, with a live snapshot and its cursor."""
    owner = Client(partd, "owner")
    for key in KEY, "2", "3":
        owner.ok("put", {"table": "plain", "key": key, "value": "secret"})
    table = {"name": "plain", "uuid": owner.ok("route", {"table": "plain"})["table_uuid"]}
    params = {"table": "plain", "key": KEY, "consistent": True, "limit": 1}
    owner.ok("get", params)
    cursor = owner.ok("scan", params)["cursor"]
    assert cursor
    return {**params, "cursor": cursor, "tables": [table], "ops": [{"op": 6, "table": "plain", "key": KEY}]}


def is_denied(address, who, method, params):
    return Client(address, who).denial(method, params)


def is_dropped(address, who, notification, params):
    observer, client = Client(address, "admin"), Client(address, who)
    before = observer.ok("access.status", {})["denied"]
    client.socket.sendall(msgpack.packb([2, notification, [params]]))
    client.call("gateway.ready", {})  # anyone may call it, and it is answered in order
    return observer.ok("access.status", {})["denied"] > before


def try_rpc(*addresses):
    params, calls = warm_rpc(addresses[0]), []
    for address in addresses:
        status = plain(Client(address, "admin").ok("access.status", {}))
        for method in status["methods"] + status["notifications"]:
            opened = [Client(address, who) for who in CALLERS[1:]]
            for client in opened:
                assert client.denial("route", {"table": "plain"}) is None
            calls.append((address, method, opened, is_denied if method in status["methods"] else is_dropped))
    assert {method for _, method, _, _ in calls} == set(RULES)
    change_roles()
    for address, method, opened, is_refused in calls:
        request = [0, 2, method, [params]]
        if any(replies_until_closed(client, [request]) for client in opened):
            yield f"{method} was answered on a connection that lost a role"
        replies = replies_until_closed(Client(address), [[0, 1, "hello", [{"token": token_of("revoked")}]], request])
        if [error and error["detail"] for _, _, error, _ in replies] != ["unauthenticated"]:
            yield f"{method} with a revoked token: {replies}"
        for who, role in ("moved", "other"), ("operator", "operator"), ("anonymous", "anonymous"):
            if role not in RULES[method] or (who, method) == ("moved", "mark"):
                if not is_refused(address, who, method, params):
                    yield f"{method} was not denied to {who}"


def fetch(url, method, path, who=None, body=None):
    connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=120)
    connection.request(method, path, body, {"Authorization": f"Bearer {token_of(who)}"} if who else {})
    return connection.getresponse()


def http_requests(url):
    required = {"by_query": f"key={KEY}", "touch": "ttl=1h", "prefix": "prefix=k"}
    bodies = {
        "Value": "1", "Batch": '{"key": "k", "value": "v"}', "Keys": json.dumps([KEY]),
        "Txn": json.dumps({"put": {"table": "resp", "key": "k", "value": "v"}}),
        "Cursor": json.loads(fetch(url, "GET", "/v1/tables/resp/watch", "owner").readline())["cursor"]}
    for path, operations in json.load(fetch(url, "GET", "/v1/openapi.json"))["paths"].items():
        for method, operation in operations.items():
            name = operation["operationId"]
            query = [value for part, value in required.items() if part in name]
            body = bodies[operation["requestBody"]["$ref"].split("/")[-1]] if "requestBody" in operation else None
            if path not in PUBLIC_ROUTES:
                yield method.upper(), path.format(table="resp", key=KEY) + "?" + "&".join(query), body


def try_http(url):
    requests = list(http_requests(url))
    assert len(requests) > 20
    for who in CALLERS:
        for method, path, body in requests:
            fetch(url, "PUT", f"/v1/tables/resp/records/{KEY}", who, "1")
            response = fetch(url, method, path, who, body)
            assert response.status == 200, (method, path, response.read())
    change_roles()
    for who, status in (None, 401), ("revoked", 401), ("moved", 403), ("operator", 403):
        for method, path, body in requests:
            response = fetch(url, method, path, who, body)
            if path == "/v1/tables?" and status == 403:
                if ("resp" in [table["name"] for table in json.load(response)["tables"]]) != (who == "operator"):
                    yield f"{who} got the wrong list of tables"
            elif response.status != status:
                yield f"{method} {path} as {who}: {response.status}"


def log_in(url, who):
    connection = Connection(url)
    assert connection.call("auth", token_of(who)) == ("+", b"OK")
    return connection


def redis_requests(owner):
    """Each command, and each subcommand in its HELP."""
    for _, row in owner.call("command")[1]:
        name, arity = row[0][1].decode(), int(row[1][1])
        if name in PUBLIC_COMMANDS | {"auth", "exec"}:
            continue
        yield [name] + [KEY] * (abs(arity) - 1)
        kind, lines = owner.call(name, "help") if arity in (-1, -2) and "subscribe" not in name else (None, None)
        if kind == "*":
            yield from ([name, line.split()[0].decode().lower(), KEY] for type_, line in lines or [] if type_ == "+")


def counter(metrics, name):
    text = fetch(metrics, "GET", "/metrics").read().decode()
    return int(re.search(rf"^cantle_gateway_{name}_total (\d+)", text, re.MULTILINE)[1])


def warm_redis(connection):
    """Fills the caches of values, pages and scripts, and returns requests that would use them."""
    script = "return {redis.call('get', KEYS[1]), redis.call('hget', 'paged', '7')}"
    library = "#!lua name=warm\nredis.register_function('f', function(keys) return redis.call('get', keys[1]) end)"
    digest = connection.call("script", "load", script)[1]
    requests = [["eval", script, 1, KEY], ["evalsha", digest, 1, KEY], ["fcall", "f", 1, KEY], ["getex", KEY]]
    fields = [word for n in range(500) for word in (n, "secret" * 30)]
    setup = [["set", KEY, "secret"], ["hset", "paged", *fields], ["function", "load", "replace", library]]
    for request in setup + requests * 20:
        reply = connection.call(*request)
        assert reply[0] != "-", reply
    return requests


def try_redis(url, sentinel_url, metrics):
    requests = list(redis_requests(log_in(url, "owner")))
    assert len(requests) > 250 and ["pubsub", "channels", KEY] in requests
    subscriber = log_in(url, "owner")
    subscriber.call("subscribe", KEY)
    opened, queued = ({who: log_in(url, who) for who in CALLERS} for _ in range(2))
    sentinels = {who: log_in(sentinel_url, who) for who in CALLERS} | {"anonymous": Connection(sentinel_url)}
    requests += [["sentinel", "masters"], ["sentinel", "reset", "*"]]
    for who in CALLERS:
        queued[who].pipeline([["multi"]] + warm_redis(opened[who]))
    change_roles()
    requests += warm_redis(opened["owner"])
    assert counter(metrics, "predictions") > 0
    # The servers refuse a denied caller's commit, so a run on cached values counts as a misprediction. The number of
    # right predictions grows anyway, because the gateway polls the list of gateways.
    mispredicted = counter(metrics, "mispredictions")

    def check(who, connection, request, error):
        kind, text = connection.call(*request)
        return [] if kind == "-" and error in text else [f"{request} as {who}: {kind}{text!s:.100}"]

    opened["anonymous"] = Connection(url)
    for who, error in ("revoked", b"NOAUTH"), ("moved", b"NOPERM"), ("operator", b"NOPERM"), ("anonymous", b"NOAUTH"):
        if who in queued:
            yield from check(who, queued[who], ["exec"], error)
        # A refused SELECT would change the error of WATCH.
        for request in sorted(requests, key=lambda words: words[0] == "select"):
            if who != "operator" or not {request[0], "|".join(map(str, request[:2]))} & OPERATOR_COMMANDS:
                yield from check(who, (sentinels if request[0] == "sentinel" else opened)[who], request, error)
    for who, error in ("revoked", b"WRONGPASS"), ("moved", b"NOPERM"):
        for request in ["auth"], ["hello", 2, "auth", "default"]:
            yield from check(who, Connection(url), request + [token_of(who)], error)
    if counter(metrics, "mispredictions") != mispredicted:
        yield "denied commands ran on cached values"
    assert opened["owner"].call("get", KEY) == ("$", b"secret")
    assert log_in(url, "operator").call("ping") == ("+", b"PONG")


if __name__ == "__main__":
    sys.exit("\n".join(globals()["try_" + sys.argv[1]](*sys.argv[2:])) or None)
