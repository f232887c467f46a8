#!/usr/bin/env python3
"""load_properties.py dumps|tables TABLE [SEED ROUNDS]: random input for partc load, compared with what it stores."""

import base64
import csv
import io
import itertools
import json
import random
import subprocess
import sys

Records = dict[bytes, bytes]

TEXT = [*"abN09 ,;|\t\n\r\"'\\=+-@#{[ü", "\r\n", "\\t", "\\n", ", ", "\uff1d", "key"]
BYTES = [piece.encode() for piece in [*TEXT, "\ufeff", "\\N", "Total 1"]] + [b"\0", b"\xff", b"\xef", b"\x1b"]
HEADINGS = ["name", "Unit price", "note", "a,b", 'say "x"', "two\nlines", "größe", "col1"]


def partc(*words: str, data: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(["partc", *words], input=data, capture_output=True, timeout=60, check=False)


def must(*words: str, data: bytes = b"") -> bytes:
    result = partc(*words, data=data)
    assert result.returncode == 0, (words, data, result.stderr)
    return result.stdout


def encoded(**fields: bytes) -> dict[str, str]:
    return {name + "_b64": base64.b64encode(value).decode() for name, value in fields.items()}


def json_lines(objects: list[dict[str, object]]) -> bytes:
    return "".join(json.dumps(item) + "\n" for item in objects).encode()


def take(table: str) -> Records:
    """Returns the records of the table, and deletes them."""

    def field(row: dict[str, str], name: str) -> bytes:
        return row[name].encode() if name in row else base64.b64decode(row[name + "_b64"])

    rows = map(json.loads, must("dump", table).splitlines())
    records = {field(row, "key"): field(row, "value") for row in rows}
    must("load", table, data=json_lines([{**encoded(key=key), "deleted": True} for key in records]))
    return records


def check_no_formula(dump: bytes, delimiter: str) -> None:
    quoting = csv.QUOTE_NONE if delimiter == "\t" else csv.QUOTE_MINIMAL
    lines = io.StringIO(dump.decode(errors="replace").replace("\0", "0"), newline="")
    for cell in itertools.chain.from_iterable(csv.reader(lines, delimiter=delimiter, quoting=quoting)):
        assert not cell.startswith(tuple("=+-@")) or set(cell) <= set("+-,09"), cell


def dumps(table: str, rng: random.Random) -> None:
    def noise(least: int) -> bytes:
        size = rng.randint(least, 6)
        return rng.randbytes(size) if rng.random() < 0.2 else b"".join(rng.choices(BYTES, k=size))

    records = {noise(1): noise(0) for _ in range(rng.choice([1, 2, 300]))}
    stanzas = {b"p%d" % n: b"Package: p%d\nX: %s.\n" % (n, noise(0).replace(b"\n", b"")) for n in range(20)}
    for name, flags in ("jsonl", []), ("csv", []), ("tsv", ["--format", "tsv-dump"]), ("deb822", []):
        want = stanzas if name == "deb822" else records
        must("load", table, data=json_lines([{**encoded(key=key, value=value)} for key, value in want.items()]))
        dump = must("dump", table, "--format", name)
        assert take(table) == want
        if name in ("csv", "tsv"):
            check_no_formula(dump, "," if name == "csv" else "\t")
        must("load", table, *flags, data=dump)
        assert take(table) == want, (name, dump)
        if flags:  # without its flag, a TSV dump may be refused but never changed
            refused = partc("load", table, data=dump).returncode != 0
            assert take(table) == ({} if refused else want), (name, dump)


def tables(table: str, rng: random.Random) -> None:
    def cell() -> str:
        return "".join(rng.choices(TEXT, k=rng.randint(0, 5)))

    width = rng.randint(2, 4)
    key = rng.randrange(width)
    header = rng.sample(HEADINGS, width)
    header[key] = "id"
    rows = [[cell() for _ in header] for _ in range(rng.randint(1, 6))]
    for n, row in enumerate(rows):
        row[key] += str(n)

    for dialect, has_header in itertools.product(csv.list_dialects(), (True, False)):
        text = io.StringIO(newline="")
        csv.writer(text, dialect).writerows([header, *rows] if has_header else rows)
        data = text.getvalue().encode()
        names = header if has_header else [str(n + 1) for n in range(width)]
        flags = ["--key-field", "id"] if has_header else ["--no-header", "--key-field", names[key]]
        want = {row[key]: dict(zip(names, row, strict=True)) for row in rows}
        result = partc("load", table, *flags, data=data)
        got = {name.decode(): json.loads(value) for name, value in take(table).items()}
        if result.returncode == 0:
            assert got == want, (data, got)
        else:
            # A backslash may be an escape, so even a header does not settle what it means.
            assert not has_header or b"\\" in data, (data, result.stderr)
            assert not got and b"--" in result.stderr, (data, result.stderr)
            if has_header:
                must("load", table, *flags, "--escapes", "quotes", data=data)
                assert {name.decode(): json.loads(value) for name, value in take(table).items()} == want, data
        if width == 2 and not has_header:
            refused = partc("load", table, data=data).returncode != 0
            assert take(table) == ({} if refused else {k.encode(): v.encode() for k, v in rows}), data


def main() -> None:
    check = {"dumps": dumps, "tables": tables}[sys.argv[1]]
    seed, rounds = map(int, sys.argv[3:] or ["1", "12"])
    for n in range(seed, seed + rounds):
        print("seed", n, flush=True)
        check(sys.argv[2], random.Random(n))


if __name__ == "__main__":
    main()
