#!/usr/bin/python3
"""token_privacy.py KEYSPACE REPLICATION SEED: no token of a read names a key that the read does not select.

Fills a new table with random records, and collects every cursor, page token, stamp, retry token and watch cursor of
reads that select a part of them, through $CANTLE_HTTP. Each name ends in a unique marker, so a key is found in the
decoded bytes whatever the token's layout. The tokens must also still work.
"""
import base64
import json
import os
import random
import re
import struct
import subprocess
import sys
import urllib.error
import urllib.parse
import urllib.request

keyspace, replication, seed = sys.argv[1:]
rng = random.Random(seed)
SPATIAL = keyspace.startswith("space")
TABLE = f"{keyspace.replace(':', '')}-{replication}-{seed}"
PREFIX = b"\x02acme\x00"  # the tuple ("acme")
TENANTS = [PREFIX, PREFIX + b"\xff", b"\x02aaa\x00", b"\x02zzz\x00"]  # the second is ("acme\0...")
LOW, HIGH = rng.uniform(-40, -20), rng.uniform(20, 40)
CROWDED = [(rng.uniform(50, 90), rng.uniform(-90, 90)) for _ in range(2)]  # a split there falls between two names
records = {}  # name: point


def request(path, body=None, accept="application/json", **query):
    url = f"{os.environ['CANTLE_HTTP']}/v1/{path}?{urllib.parse.urlencode(query)}"
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        return opener.open(urllib.request.Request(url, body, {"Accept": accept}), timeout=60)
    except urllib.error.HTTPError as error:
        assert error.code == 412, (url, error.read())
        return error


def lines(items):
    return "\n".join(map(json.dumps, items)).encode()


def txn(*operations):
    return json.load(request("txn", lines(operations)))


def name_of(record):
    return base64.b64decode(record["key_b64"]) if "key_b64" in record else record["key"].encode()


def write(names):
    batch = [{"key_b64": base64.b64encode(name).decode(), "value": "v" * 3000} for name in names]
    if SPATIAL:
        batch = [dict(record, point=records[name]) for record, name in zip(batch, names)]
    for start in range(0, len(batch), 500):
        request(f"tables/{TABLE}/batch", lines(batch[start:start + 500]), per_partition="true").read()


def add_records(count):
    names = [b"%s%d<%d>" % (rng.choice(TENANTS), rng.randrange(10**6), len(records) + i) for i in range(count)]
    for name in names:
        records[name] = rng.choice(CROWDED) if rng.random() < 0.5 else (rng.uniform(-90, 90), rng.uniform(-90, 90))
    write(names)
    return set(names)


def point_code(point):
    """The Z-order code of lib/design/interface.md, without its first byte."""
    words = [struct.unpack(">Q", struct.pack(">d", x))[0] for x in point]
    bits = [f"{word ^ (2**64 - 1 if word >> 63 else 2**63):064b}" for word in words]
    return int("".join(map("".join, zip(*bits))), 2).to_bytes(16, "big")


def from_base64(token):
    return base64.urlsafe_b64decode(token + "==")


class Selection:
    def __init__(self, prefix=False, box=False):
        self.prefix, self.box, self.tokens = prefix, box, 0
        self.fields = {"prefix": PREFIX.decode(), "tuple_prefix": True} if prefix else {}
        if box:
            self.fields["box"] = f"{LOW}:{HIGH},{LOW}:{HIGH}"
        self.update()

    def update(self):
        self.names = {name for name, point in records.items()
                      if (not self.prefix or PREFIX <= name < PREFIX + b"\xff")
                      and (not self.box or all(LOW <= x <= HIGH for x in point))}
        self.markers = {name[name.rindex(b"<"):] for name in self.names}
        outside = {point for point in records.values() if self.box and not all(LOW <= x <= HIGH for x in point)}
        self.foreign_codes = list(map(point_code, outside))

    def check(self, kind, token):
        self.tokens += 1
        foreign = set(re.findall(rb"<\d+>", token)) - self.markers
        assert not foreign, f"a {kind} of {self.fields} names the foreign keys {foreign}"
        assert not any(code in token for code in self.foreign_codes), f"a {kind} shows a point outside the box"


def check_pages(selection, path, parameter, **options):
    found, position = [], {}
    while True:
        page = json.load(request(f"tables/{TABLE}/{path}", **selection.fields, **options, **position))
        found += map(name_of, page["records"])
        if "next" not in page:
            break
        token = from_base64(page["next"])
        selection.check(f"{path} {parameter}", token)
        if path == "page":  # shows that the search would find a key
            assert (point_code(records[found[-1]]) if SPATIAL else b"") + found[-1] in token
        position = {parameter: page["next"]}
    assert sorted(found) == sorted(selection.names), (path, options)


def check_stamps(selection, **options):
    position = {}
    while True:
        scan = {"scan": dict(selection.fields, table=TABLE, **options, **position)}
        reply = txn(scan, {"stamp": {}})
        page, check = reply["scans"][0], {"check": {"unchanged": reply["stamp"]}}
        selection.check("stamp", from_base64(reply["stamp"]))
        write([rng.choice(sorted(set(records) - selection.names))])
        assert txn(check)["committed"], "a write outside the selection is a conflict"
        if page["records"]:
            write([name_of(page["records"][rng.choice([0, -1])])])
            refused = txn(check)
            assert not refused["committed"], "the stamp misses a write at the edge of its range"
            selection.check("retry token", from_base64(refused["retry"]))
        if "next" not in page:
            return
        selection.check("transaction's cursor", from_base64(page["next"]))
        position = {"cursor": page["next"]}


def watch(selection, cursor=None, **options):
    """Returns the names up to the event `synced`, and each cursor with the names before it."""
    names, cursors = set(), []
    with request(f"tables/{TABLE}/watch", cursor, "*/*", **selection.fields, **options) as stream:
        for event in map(json.loads, stream):
            assert event["type"] != "error", event
            if "cursor" in event:
                selection.check("watch cursor", bytes.fromhex(event["cursor"]))
                cursors.append((event["cursor"].encode(), set(names)))
            else:
                names.add(name_of(event))
            if event["type"] == "synced":
                return names, cursors
    raise AssertionError("the watch ended early")


def splitter(verb, *partitions):
    subprocess.run(["splitter", verb, TABLE, *partitions], check=True, stdout=subprocess.DEVNULL)


def check_watches(selection, *reshape):
    names, cursors = watch(selection, initial="true")
    assert names == selection.names
    added = add_records(100)
    if reshape:
        splitter(*reshape)
        added |= add_records(100)
    selection.update()
    for cursor, before in rng.sample(cursors, min(3, len(cursors))) + cursors[-1:]:
        after, _ = watch(selection, cursor)
        assert before | after == selection.names, "a resumed watch misses or invents a key"
        assert replication == "push" or not (before & after) - added, "a resumed watch repeats a key"


def main():
    subprocess.run(["zkctl", "table", "create", TABLE, "--keyspace", keyspace, "--replication", replication],
                   check=True)
    add_records(3000)
    for partition in [] if keyspace == "hash" else "123":
        splitter("split", partition)
    selection = Selection(prefix=not SPATIAL, box=SPATIAL)
    for reverse in [False] if keyspace == "hash" else [False, True]:
        check_pages(selection, "page", "token", size=rng.randint(5, 40), reverse=reverse, keys_only=True)
        check_pages(selection, "scan", "cursor", limit=rng.randint(5, 40), reverse=reverse, keys_only=True)
        if replication == "quorum":
            check_pages(selection, "scan", "cursor", limit=rng.randint(5, 40), reverse=reverse, consistent=True)
            check_stamps(selection, reverse=reverse, limit=rng.randint(5, 60), keys_only=True)
            check_stamps(selection, reverse=reverse)  # the servers end these pages by size, at any key
    check_watches(selection)
    if SPATIAL:
        check_watches(Selection(prefix=True))
        check_watches(Selection(prefix=True), "merge", "5", "6")
        check_watches(Selection(prefix=True, box=True), "split", "8")
        check_watches(Selection(box=True), "merge", "10", "7")
    print(f"{TABLE}: {selection.tokens} tokens")


main()
