"""The jobs through the JSON gateway of etcd's leader, on one connection of Python's http.client."""
import itertools
import subprocess
from base64 import b64decode

from trial import check, chunks


def run(job, t):
    return job(t.store, t)


def pair(record):
    return b64decode(record["key"]).partition(b"/")[2], b64decode(record["value"])


def read_range(db, **request):
    return list(map(pair, db.call("kv/range", **request).get("kvs", [])))


def get(db, t):
    for key, value in t.loop(t.any_pairs()):
        check(read_range(db, **db.key(t.table, key)) == [(key, value)])


def get_many(db, t):
    for keys, values in t.loop(t.any_groups(100), 100):
        check(db.read(t.table, keys) == values)


def scan(db, t):
    """The gateway refuses a response of more than 4 MiB, so a scan needs pages."""
    for _ in t.loop(each=t.size):
        found, begin = {}, b""
        while page := read_range(db, **db.range(t.table, begin), limit=20_000):
            found.update(page)
            begin = page[-1][0] + b"\0"
    return found


def scan_one(db, t):
    first = min(t.pairs)
    for _ in t.loop():
        check(read_range(db, **db.range(t.table), limit=1) == [first])


def count(db, t):
    for _ in t.loop():
        check(int(db.call("kv/range", **db.range(t.table), count_only=True)["count"]) == t.size)


def count_range(db, t):
    for _ in t.loop():
        check(int(db.call("kv/range", **db.range(t.table, b"k0", b"k1"), count_only=True)["count"]) == t.in_range)


def pages(db, t):
    begin = b""
    for expected in t.loop(chunks(sorted(t.pairs), 20), 20):
        page = read_range(db, **db.range(t.table, begin), limit=20)
        check(page == expected)
        begin = page[-1][0] + b"\0"


def watch(db, t):
    """Uses etcdctl. A backlog exceeds the gateway's 4 MiB, and etcd 3.4 is very slow to send it in fragments."""
    command = ["etcdctl", "--endpoints", db.address, "watch", "--prefix", "--rev=1", t.table + "/"]
    for _ in t.loop(each=t.size):
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            lines = [line.rstrip() for line in itertools.islice(process.stdout, 3 * t.size)]  # type, key and value
            process.kill()
        found = {key.partition(b"/")[2]: value for key, value in zip(lines[1::3], lines[2::3])}
    return found


def put(db, t):
    for key, value in t.loop(t.fresh):
        db.call("kv/put", **db.pair(t.table, key, value))


def put_ttl(db, t):
    for key, value in t.loop(t.fresh):
        db.call("kv/put", **db.pair(t.table, key, value), lease=db.call("lease/grant", TTL=3600)["ID"])


def put_if(db, t, key, value, revision):
    db.call("kv/txn", compare=[{**db.key(t.table, key), "target": "MOD", "mod_revision": revision}],
            success=[{"request_put": db.pair(t.table, key, value)}])


def put_new(db, t):
    for key, value in t.loop(t.fresh):
        put_if(db, t, key, value, 0)


def update(db, t):
    put_if(db, t, t.key, b"0", 0)
    for _ in t.loop():
        [record] = db.call("kv/range", **db.key(t.table, t.key))["kvs"]
        put_if(db, t, t.key, b"%d" % (int(pair(record)[1]) + 1), record["mod_revision"])


increment = update


def batches(db, t):
    records = dict(t.fresh)
    with t.timed(t.size):
        db.load(t.table, records)


def transaction(db, t):
    each = min(t.size // 10, 10_000)
    for pairs in t.loop(chunks(t.fresh, each), each):
        db.load(t.table, dict(pairs), each)


def delete(db, t):
    for key in t.loop(t.keys):
        db.call("kv/deleterange", **db.key(t.table, key))


def delete_range(db, t):
    with t.timed(t.size):
        check(db.drop(t.table) == t.size)
