"""The jobs through httpgate, on one connection of Python's http.client."""
import http.client
import json
import urllib.parse
from contextlib import closing

from trial import check, chunks


def run(job, t):
    def call(method, path, body=None, **headers):
        connection.request(method, path if path[0] == "/" else f"/v1/tables/{t.table}/{path}", body, headers)
        response = connection.getresponse()
        answer = response.read()
        check(response.status == 200, answer[:200])
        return (answer, response.headers["ETag"]) if method == "GET" and path.startswith("records/") else answer
    with closing(http.client.HTTPConnection(t.store.address, timeout=120)) as connection:
        call("GET", "scan?limit=1")  # connects
        return job(call, t)


def pair(record):
    return record["key"].encode(), record["value"].encode()


def parse_lines(text):
    return json.loads(b"[%s]" % b",".join(text.splitlines()))


def get(call, t):
    for key, value in t.loop(t.any_pairs()):
        check(call("GET", "records/" + key.decode())[0] == value)


def get_many(call, t):
    for keys, values in t.loop(t.any_groups(100), 100):
        records = parse_lines(call("POST", "get", json.dumps([key.decode() for key in keys])))
        check([record["value"].encode() for record in records] == values)


def scan(call, t):
    for _ in t.loop(each=t.size):
        found = dict(map(pair, parse_lines(call("GET", "scan"))))
    return found


def scan_one(call, t):
    first = min(t.pairs)
    for _ in t.loop():
        check(pair(json.loads(call("GET", "scan?limit=1"))) == first)


def count(call, t):
    for _ in t.loop():
        check(json.loads(call("GET", "count"))["count"] == t.size)


def count_range(call, t):
    for _ in t.loop():
        check(json.loads(call("GET", "count?prefix=k0"))["count"] == t.in_range)


def pages(call, t):
    token = ""
    for expected in t.loop(chunks(sorted(t.pairs), 20), 20):
        page = json.loads(call("GET", "page?size=20" + token))
        check(list(map(pair, page["records"])) == expected)
        token = f"&token={page.get('next')}"


def watch(_, t):
    for _ in t.loop(each=t.size):
        with closing(http.client.HTTPConnection(t.store.address, timeout=120)) as stream:
            stream.request("GET", f"/v1/tables/{t.table}/watch?from={urllib.parse.quote(t.store.cursor)}")
            events = (event for event in map(json.loads, stream.getresponse()) if event["type"] == "put")
            found = dict(pair(next(events)) for _ in range(t.size))
    return found


def put(call, t, query="", **headers):
    for key, value in t.loop(t.fresh):
        call("PUT", f"records/{key.decode()}{query}", value, **headers)


def put_ttl(call, t):
    put(call, t, "?ttl=1h")
    check(t.store.db.get(t.table, t.fresh[0][0]).expires)


def put_new(call, t):
    put(call, t, **{"If-None-Match": "*"})


def increment(call, t):
    for _ in t.loop():
        call("POST", "incr/" + t.key.decode())


def update(call, t):
    path = "records/" + t.key.decode()
    call("PUT", path, b"0")
    for _ in t.loop():
        value, version = call("GET", path)
        call("PUT", path, b"%d" % (int(value) + 1), **{"If-Match": version})


def batches(call, t):
    groups = chunks(t.fresh, 1000)
    with t.timed(t.size):
        for pairs in groups:
            call("POST", "batch", json.dumps([{"key": key.decode(), "value": value.decode()} for key, value in pairs]))


def transaction(call, t):
    each = min(t.size // 10, 10_000)
    for pairs in t.loop(chunks(t.fresh, each), each):
        puts = [{"put": {"table": t.table, "key": key.decode(), "value": value.decode()}} for key, value in pairs]
        call("POST", "/v1/txn", json.dumps(puts))


def delete(call, t):
    for key in t.loop(t.keys):
        call("DELETE", "records/" + key.decode())


def delete_range(call, t):
    with t.timed(t.size):
        check(json.loads(call("DELETE", "records?prefix=k"))["count"] == t.size)
