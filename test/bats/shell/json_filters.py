#!/usr/bin/python3
"""Sends random records through a JSON scan, a jq filter that picks fields, and a load, with partc and over HTTP.

Either every record is changed or the load fails, and no other key appears.
Usage: json_filters.py TABLE SEED ROUNDS. The table must be an empty range table with one partition.
"""
import base64
import json
import os
import random
import subprocess
import sys

from round_trip import partc, random_bytes, records_of

CHANGED = b"changed"
# Each filter, and the fields of a record that it loses.
FILTERS = {
    '{key, value: "changed"}': {"key_b64"},
    '{key, version, expires_ms, value: "changed"}': {"key_b64"},
    '{key_b64, value: "changed"}': {"key"},
    '{key, key_b64, value: "changed"}': set(),
    '{key, key_b64, value: "changed", value_b64}': {"value_b64"},
    'del(.value_b64) | .value = "changed"': set(),
}


def run(*command: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(command, input=stdin, capture_output=True, check=False, timeout=60)


def dump_line(key: bytes, value: bytes) -> bytes:
    fields = {"key_b64": base64.b64encode(key).decode(), "value_b64": base64.b64encode(value).decode()}
    return json.dumps(fields).encode() + b"\n"


def check(table: str, records: dict[bytes, bytes], scan: list[str], program: str, load: list[str]) -> None:
    partc("load", table, stdin=b"".join(dump_line(*record) for record in records.items()))
    scanned = run(*scan).stdout
    assert records_of(scanned) == records
    filtered = run("jq", "-c", program, stdin=scanned)
    assert filtered.returncode == 0, filtered.stderr
    loaded = run(*load, stdin=filtered.stdout)
    after = records_of(partc("scan", table, "--json"))
    context = (load, program, records, after, loaded.stderr)
    assert after.keys() == records.keys(), context
    assert all(value in (CHANGED, records[key]) for key, value in after.items()), context
    assert loaded.returncode != 0 or set(after.values()) == {CHANGED}, context
    if not any(FILTERS[program] & json.loads(line).keys() for line in scanned.splitlines()):
        assert loaded.returncode == 0, context


def main(table: str, seed: int, rounds: int) -> None:
    rng = random.Random(seed)
    url = f"{os.environ['CANTLE_HTTP']}/v1/tables/{table}"
    for _ in range(rounds):
        records = {random_bytes(rng): random_bytes(rng) for _ in range(rng.choice([1, 3, 40]))}
        for program in FILTERS:
            check(table, records, ["partc", "scan", table, "--json"], program, ["partc", "load", table])
            check(table, records, ["curl", "-fsS", url + "/scan"], program,
                  ["curl", "-fsS", "--data-binary", "@-", url + "/batch"])
        partc("delete", table, "--begin", "%00", "--escaped")


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
