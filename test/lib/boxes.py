#!/usr/bin/python3
"""Compares box queries with brute force.

boxes.py points DIMENSIONS COUNT          print seeded records as TSV
boxes.py check FILE TABLE BOXES [FLAGS]   query BOXES random boxes with partc scan FLAGS; FILE has all records
boxes.py churn FILE TABLE STOP            write, delete and query until the file STOP exists; one line per round
boxes.py key POINT NAME                   print a key in hex, using the code in lib/design/interface.md
"""
import itertools
import json
import math
import pathlib
import random
import re
import struct
import subprocess
import sys

rng = random.Random(1)


def coordinate():
    if rng.random() < 0.05:
        return rng.choice([-0.0, 5e-324, -5e-324, sys.float_info.max, -sys.float_info.max])
    return rng.randint(-30, 30) / 3 if rng.random() < 0.5 else rng.uniform(-10, 10)


def partc(*args, text=None):
    return subprocess.check_output(["partc", *args, "--timeout", "60s"], input=text, text=True)


def read(path):
    rows = (line.split("\t") for line in pathlib.Path(path).read_text().splitlines())
    return {(key, tuple(map(float, point.split(",")))): value for key, point, value in rows}


def check(records, table, flags):
    """Queries a box whose edges pass through two records, or just miss them."""
    (_, a), (_, b) = rng.sample(list(records), 2)
    box = [sorted((x, rng.choice([y, math.nextafter(y, x)]))) for x, y in zip(a, b)]
    text = ",".join(f"{low}:{high}" for low, high in box)
    lines = partc("scan", table, "--box", text, "--json", *flags).splitlines()
    rows = (json.loads(line, parse_int=float) for line in lines)
    found = sorted(((r["key"], tuple(r["point"])), r["value"]) for r in rows)
    wanted = sorted(r for r in records.items() if all(low <= x <= high for x, (low, high) in zip(r[0][1], box)))
    if found != wanted:
        sys.exit(f"{table} {text}: {len(found)} records, expected {len(wanted)}: {list(set(found) ^ set(wanted))[:5]}")


def churn(records, table, stop):
    old = list(records)  # a retried put of a new key could overtake its delete in a push table
    for n in itertools.count():
        key, point = old.pop()
        del records[key, point]
        new = tuple(coordinate() for _ in point)
        records[f"new{n}", new] = "v"
        changes = [{"key": key, "point": point, "deleted": True}, {"key": f"new{n}", "point": new, "value": "v"}]
        partc("load", table, text="\n".join(map(json.dumps, changes)))
        check(records, table, ["--reverse"] if n % 2 else [])
        print(n, flush=True)
        if pathlib.Path(stop).exists():
            return


def main(command, *args):
    if command == "points":
        for i in range(int(args[1])):
            print(f"k{i}", ",".join(str(coordinate()) for _ in range(int(args[0]))), f"v{i}", sep="\t")
    elif command == "check":
        records = read(args[0])
        for _ in range(int(args[2])):
            check(records, args[1], args[3:])
    elif command == "churn":
        churn(read(args[0]), *args[1:])
    else:
        manual = (pathlib.Path(__file__).resolve().parents[2] / "lib/design/interface.md").read_text()
        scope = {"struct": struct}
        exec(re.search(r"def spatial_key.*?(?=```)", manual, re.S)[0], scope)
        print(scope["spatial_key"]([float(x) for x in args[0].split(",")], args[1].encode()).hex())


main(*sys.argv[1:])
