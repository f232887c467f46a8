#!/usr/bin/python3
"""Sends random keys and values through partc's put, get, scan and delete, and checks that every byte comes back.

Usage: round_trip.py TABLE SEED RECORDS. The table must be an empty range table.
"""
import base64
import json
import random
import subprocess
import sys

# Text that a shell, an option parser, an escape or a text decoder could mistake for syntax.
PIECES = [b"-", b"--", b"-h", b"--help", b"--escaped", b"%", b"%%", b"%20", b"%2d", b"%00", b" ", b"\t", b"\n", b"\r",
          b"\r\n", b"\0", b"\x01", b"\\", b"\\n", b"[a,b]", b"{}", b"++", b"=1", b'"', b"@file", b"help", b"a",
          "é".encode(), b"\xef\xbb\xbf", b"\xff\xfe", b"\x1f\x8b\x08", b"BZh91AY&SY"]


def partc(*arguments: str | bytes, stdin: bytes = b"unrelated\n", status: int = 0) -> bytes:
    done = subprocess.run(["partc", *arguments], input=stdin, capture_output=True, check=False, timeout=60)
    assert done.returncode == status, (arguments, done.returncode, done.stderr)
    return done.stdout


def random_bytes(rng: random.Random) -> bytes:
    return b"".join(rng.choice(PIECES) if rng.random() < 0.8 else rng.randbytes(3) for _ in range(rng.randint(1, 4)))


def key_arguments(rng: random.Random, key: bytes) -> list[bytes]:
    if b"\0" in key or rng.random() < 0.2:
        return [b"--escaped", b"--", b"".join(b"%%%02X" % byte for byte in key)]
    return [b"--", key]


def records_of(output: bytes) -> dict[bytes, bytes]:
    def field(record: dict[str, str], name: str) -> bytes:
        return base64.b64decode(record[name + "_b64"]) if name + "_b64" in record else record[name].encode()

    return {field(record, "key"): field(record, "value") for record in map(json.loads, output.splitlines())}


def is_text_line(key: bytes) -> bool:
    try:
        text = key.decode()
    except UnicodeDecodeError:
        return False
    return bool(text.strip(" \t")) and text[0] != "\ufeff" and all(c >= " " or c == "\t" for c in text)


def main(table: str, seed: int, count: int) -> None:
    rng = random.Random(seed)
    keys = PIECES + [random_bytes(rng) for _ in range(count)]
    values = [b"", *PIECES, *(random_bytes(rng) for _ in range(count - 1))]
    rng.shuffle(values)
    records = dict(zip(keys, values))
    for key, value in records.items():
        if b"\0" in value or (value and rng.random() < 0.2):
            partc("put", table, "--value-file", "-", *key_arguments(rng, key), stdin=value)
        else:
            partc("put", table, *key_arguments(rng, key), value)
        assert partc("get", table, *key_arguments(rng, key)) == value, (key, value)
    assert records_of(partc("scan", table, "--json")) == records

    escaped = partc("scan", table, "-o", "name", "--escaped")
    assert records_of(partc("get", table, "-", "--escaped", "--json", stdin=escaped)) == records
    # A text decoder treats the start of its input specially, so each key is also tried as the first line.
    for line, key in zip(escaped.splitlines(keepends=True), sorted(records), strict=True):
        assert partc("get", table, "-", "--escaped", stdin=line) == records[key], key

    text = {key: value for key, value in records.items() if is_text_line(key)}
    literal = partc("scan", table, "-o", "name", status=1)
    assert literal == b"".join(key + b"\n" for key in sorted(text))
    assert records_of(partc("get", table, "-", "--json", stdin=literal)) == text
    partc("delete", table, "-", stdin=literal)
    assert records_of(partc("scan", table, "--json")).keys() == records.keys() - text.keys()
    partc("delete", table, "-", "--escaped", stdin=escaped)
    assert partc("count", table) == b"0\n"


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
