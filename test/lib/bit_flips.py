#!/usr/bin/python3
"""bit_flips.py CLUSTER_DIR COUNT SEED: flip random bits in the files of p1 and m1, two per restart.

After each restart, every read of the tables `push` and `quorum` through p1 must give the right result or an error, must
succeed in the end, and `partc repair` must leave the replicas equal. A daemon that exits is restarted, as by systemd.
"""
import collections
import contextlib
import os
import random
import re
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path

import msgpack

ONE, MAJORITY, LINEARIZABLE, SESSION = 1, 2, 4, 5
LEVELS = {"push": (ONE, MAJORITY), "quorum": (SESSION, LINEARIZABLE)}
KEYS = [b"key%04d" % n for n in range(300)]
TARGETS = (["p1/index/data.mdb"] * 10 + ["p1/journal/*.seg"] * 5 +
           ["p1/journal/root", "p1/id", "p1/partd", "p1/generation", "p1/push/data.mdb", "m1/meta/data.mdb"])
cluster, count, rng = Path(sys.argv[1]), int(sys.argv[2]), random.Random(int(sys.argv[3]))
expected = {table: {} for table in LEVELS}
lsn = {}


class Unavailable(Exception):
    pass


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    if done.returncode != 0:
        raise Unavailable(f"{' '.join(command)}: {done.stdout}{done.stderr}")


def local(*args):
    run("cantle-local", "--dir", str(cluster), *args)


def calls(server, method, requests):
    """Yields (request, error, result) in the order of the replies."""
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(15)
        s.connect(str(cluster / "run" / f"{server}.sock"))
        s.sendall(b"".join(msgpack.packb([0, n, method, [r]]) for n, r in enumerate(requests)))
        replies = msgpack.Unpacker(s.makefile("rb", buffering=0))
        for _ in requests:
            _, n, error, result = replies.unpack()
            yield requests[n], error, result


def call(server, method, **request):
    [(_, error, result)] = calls(server, method, [request])
    if error:
        raise Unavailable(error)
    return result


def revive():
    for name in ("p1", "r1"):
        try:
            with socket.socket(socket.AF_UNIX) as s:
                s.connect(str(cluster / "run" / f"{name}.sock"))
        except OSError:
            subprocess.run(["cantle-local", "--dir", cluster, "start", name, "--no-wait"], capture_output=True)


def eventually(action, *args):
    deadline = time.monotonic() + 60
    while True:
        try:
            return action(*args)
        except (Unavailable, OSError, msgpack.OutOfData):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)
            revive()


def write(table, changes):
    puts = [{"table": table, "key": k, "value": v} for k, v in changes.items() if v is not None]
    deletes = [{"table": table, "key": k} for k, v in changes.items() if v is None]
    for method, requests in (("put", puts), ("delete", deletes)):
        for _, error, result in calls("p2", method, [dict(r, level=3) if table == "push" else r for r in requests]):
            if error:
                raise Unavailable(error)
            lsn[table] = max(lsn.get(table, 0), result["lsn"])
    expected[table].update(changes)


def change(keys):
    for table in LEVELS:
        sizes = rng.choices([None, 100, 400, 9000], [10, 60, 29, 1], k=len(keys))
        eventually(write, table, {k: size and rng.randbytes(size) for k, size in zip(keys, sizes)})


def gets(common):
    for request, error, result in calls("p1", "get", [dict(common, key=k) for k in KEYS]):
        if error and error["code"] != "NOT_FOUND":
            raise Unavailable(error)
        assert (None if error else result["value"]) == expected[common["table"]][request["key"]], f"wrong: {request}"


def scan(common):
    page = call("p1", "scan", **common)
    live = sorted((k, v) for k, v in expected[common["table"]].items() if v is not None)
    assert [(r["key"], r["value"]) for r in page["records"]] == live, f"wrong scan: {common}"


def flip(pattern, draw):
    """Aims at bytes in use: within a few bytes of one that is not zero."""
    spans = []
    for path in sorted(cluster.glob(pattern)):
        with open(path, "rb") as f:
            data = f.read(8 << 20)
        for base in range(0, len(data), 4096):
            if (page := data[base:base + 4096]) != bytes(len(page)):
                spans += [(path, base + m.start(), len(m[0])) for m in re.finditer(rb"(?:[^\0]+\0{0,7})+", page)]
    [(path, start, size)] = draw.choices(spans, [span[2] for span in spans])
    at, bit = start + draw.randrange(size), draw.randrange(8)
    with open(path, "r+b") as f:
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, at)[0] ^ 1 << bit]), at)
    return f"{path.relative_to(cluster)} byte {at} bit {bit}"


def start_mdserver():
    """Follows cantle-operations(7) if it refuses its store."""
    try:
        local("start", "m1")
        for table in LEVELS:
            call("m1", "md.get", table=table)
    except (Unavailable, OSError) as error:
        print(f"replacing the store of m1: {str(error)[-200:]!r}", flush=True)
        with contextlib.suppress(Unavailable):
            local("stop", "m1")
        for table in LEVELS:
            run("zkctl", "md", "leave", table, "m1")
        shutil.rmtree(cluster / "m1")
        local("start", "m1")
        for table in LEVELS:
            run("zkctl", "md", "join", table, "m1")


def main():
    change(KEYS)
    local("stop", "p1")  # writes the index and the superblock
    revive()
    flipped = collections.Counter()
    for n in range(0, count, 2):
        change(rng.sample(KEYS, 2))
        patterns = rng.choices(TARGETS, k=min(2, count - n))
        mdserver = ["m1"] if "m1/meta/data.mdb" in patterns else []
        end = rng.choice(["stop", "kill"])
        for name in ("p1", "r1", *mdserver):
            with contextlib.suppress(Unavailable):  # it may have just found damage and exited
                local(end, name)
        for i, pattern in enumerate(patterns):
            print(f"flip {n + i}: {flip(pattern, random.Random(rng.random()))}", flush=True)
        flipped.update(patterns)
        revive()
        if mdserver:
            start_mdserver()
        for table, levels in LEVELS.items():
            common = {"table": table, "session": lsn[table]} if table == "quorum" else {"table": table}
            for read in rng.sample([gets, scan], 2):
                eventually(read, dict(common, level=levels[0], hop=False))
            eventually(scan, dict(common, level=levels[1]))
            eventually(run, "partc", "repair", table, "--timeout", "2s")
            eventually(run, "partc", "verify", table, "--timeout", "2s")
    print(dict(flipped))


main()
