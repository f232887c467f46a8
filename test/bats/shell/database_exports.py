#!/usr/bin/env python3
"""database_exports.py mariadb|postgresql TABLE [SEED ROUNDS]: loads what a real database server exports.

The server runs in a temporary directory and listens only on a Unix socket. It exports random rows in each form.
Without a flag, a file must load exactly or store nothing. With the flags of its form, it must load exactly.
"""

import contextlib
import itertools
import json
import os
import pwd
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from load_properties import partc, take

Row = tuple[str, str | None, str | None]

NAMES = ["id", "a", "b"]
PLAIN_CRLF = "LINES TERMINATED BY '\\r\\n'"
DELIMITERS = "\t,;|"
PIECES = [*"abN0 ,;|\t\n\r\"'\\=.ü\b\f\v\x1a", "\r\n", "\\N", "\\.", "\\n", '""', "NULL", "\n\\.\n"]


class Export(NamedTuple):
    form: str
    data: bytes
    delimiter: str
    header: bool
    escapes: str
    null: str | None  # what a NULL loads as


class Server:
    pieces = PIECES

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.client: list[str] = []
        self.identity: dict[str, Any] = {"cwd": directory}
        if os.geteuid() == 0:  # neither server runs as root
            nobody = pwd.getpwnam("nobody")
            os.chown(directory, nobody.pw_uid, nobody.pw_gid)
            self.identity |= {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}

    def sql(self, text: str, *flags: str) -> bytes:
        result = subprocess.run([*self.client, *flags], input=text.encode(), capture_output=True, timeout=60)
        assert result.returncode == 0, (text, result.stderr)
        return result.stdout

    @contextlib.contextmanager
    def running(self, *command: str) -> Iterator[None]:
        log = self.directory / "log"
        with log.open("wb") as out, subprocess.Popen(command, stdout=out, stderr=out, **self.identity) as process:
            try:
                deadline = time.monotonic() + 120
                while subprocess.run(self.client, input=b"SELECT 1;", capture_output=True).returncode != 0:
                    assert process.poll() is None and time.monotonic() < deadline, log.read_text()
                    time.sleep(0.1)
                yield
            finally:
                process.terminate()

    def fill(self, rows: list[Row], literal: str) -> None:
        def cell(text: str | None) -> str:
            return "NULL" if text is None else literal.format(text.encode().hex())

        values = ",".join(f"({key},{cell(a)},{cell(b)})" for key, a, b in rows)
        self.sql(f"DROP TABLE IF EXISTS t; CREATE TABLE t (id int, a text, b text); INSERT INTO t VALUES {values};")


class MariaDB(Server):
    pieces = [*PIECES, "\0"]

    def start(self) -> contextlib.AbstractContextManager[None]:
        common = ["--no-defaults", f"--socket={self.directory}/socket"]
        self.client = ["mariadb", *common, "--default-character-set=utf8mb4", "--database=db"]
        subprocess.run(["mkdir", "db"], check=True, **self.identity)
        return self.running("/usr/sbin/mariadbd", *common, f"--datadir={self.directory}", "--skip-networking",
                            "--skip-grant-tables", "--skip-innodb", "--default-storage-engine=MyISAM",
                            "--character-set-server=utf8mb4", f"--pid-file={self.directory}/pid")

    def exports(self, rows: list[Row]) -> Iterator[Export]:
        self.fill(rows, "x'{}'")
        forms = [("", "backslash"), ("ENCLOSED BY '\"'", "both"), ("OPTIONALLY ENCLOSED BY '\"'", "both"),
                 ("ENCLOSED BY '\"' LINES TERMINATED BY '\\r\\n'", "both"), (PLAIN_CRLF, "backslash")]
        path = self.directory / "export"
        for delimiter, (form, escapes), header in itertools.product(DELIMITERS, forms, (False, True)):
            if header and escapes == "backslash":
                continue  # the server writes no header; users add one to a quoted export, to make it look like CSV
            query = "SELECT 'id', 'a', 'b' UNION ALL " * header + "SELECT * FROM t"
            self.sql(f"{query} INTO OUTFILE '{path}' FIELDS TERMINATED BY '{delimiter}' {form};")
            yield Export(form, path.read_bytes(), delimiter, header, escapes, None)
            path.unlink()
        # The client prints NULL like the text "NULL".
        yield Export("--batch", self.sql("SELECT * FROM t;", "--batch"), "\t", True, "backslash", "NULL")


class PostgreSQL(Server):
    def start(self) -> contextlib.AbstractContextManager[None]:
        self.programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
        self.address = f"host={self.directory} port=5432 user=test dbname=postgres client_encoding=UTF8"
        self.client = [f"{self.programs}/psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-d", self.address]
        subprocess.run([self.programs / "initdb", "-D", "data", "-U", "test", "-A", "trust", "-E", "UTF8",
                        "--no-locale", "--no-sync"], check=True, stdout=subprocess.DEVNULL, **self.identity)
        return self.running(f"{self.programs}/postgres", "-D", "data", "-F", "-h", "", "-k", str(self.directory),
                            "-p", "5432")

    def exports(self, rows: list[Row]) -> Iterator[Export]:
        self.fill(rows, "convert_from('\\x{}', 'UTF8')")
        forms = [("text", "backslash", None), ("csv", "quotes", ""), ("csv, FORCE_QUOTE *", "quotes", "")]
        for delimiter, (form, escapes, null), header in itertools.product(DELIMITERS, forms, (False, True)):
            data = self.sql(f"COPY t TO STDOUT (FORMAT {form}, DELIMITER '{delimiter}', HEADER {header});")
            yield Export(form, data, delimiter, header, escapes, null)
        yield Export("psql --csv", self.sql("SELECT * FROM t;", "--csv"), ",", True, "quotes", "")
        dump = self.directory / "dump"
        subprocess.run([self.programs / "pg_dump", "-Fd", "--no-sync", "-f", dump, "-d", self.address], check=True)
        yield Export("pg_dump", next(dump.glob("*.dat.gz")).read_bytes(), "\t", False, "backslash", None)
        shutil.rmtree(dump)


def random_rows(pieces: list[str], rng: random.Random) -> list[Row]:
    # With few kinds of characters, a file is more likely to look like another dialect.
    chosen = rng.sample(pieces, rng.choice([2, 4, len(pieces)]))

    def cell() -> str | None:
        return None if rng.random() < 0.1 else "".join(rng.choices(chosen, k=rng.randint(0, 5)))

    # If every row ended in a CR, MariaDB's export would equal one with CRLF line endings.
    return [*((str(n + 1), cell(), cell()) for n in range(rng.choice([2, 5, 100]))), ("0", "a", "b")]


def check(table: str, path: Path, export: Export, rows: list[Row]) -> None:
    names = NAMES if export.header else ["1", "2", "3"]
    want = {row[0]: {name: export.null if cell is None else cell for name, cell in zip(names, row)} for row in rows}
    path.write_bytes(export.data)

    def load(*flags: str) -> bytes | None:
        """Returns the message of a refusal, or None if the file was loaded exactly."""
        layout = ["--key-field", names[0], "--header" if export.header else "--no-header"]
        result = partc("load", table, str(path), *layout, *flags)
        got = {key.decode(): json.loads(value) for key, value in take(table).items()}
        assert got == (want if result.returncode == 0 else {}), (export, flags, got, result.stderr)
        return None if result.returncode == 0 else result.stderr

    refusal = load()
    assert refusal is None or b"--" in refusal, (export, refusal)
    flags = ["--delimiter", export.delimiter, "--escapes", export.escapes, *["--crlf"] * (export.form == PLAIN_CRLF)]
    refusal = load(*flags)
    if refusal is not None:  # a value ends in a CR, which MariaDB does not escape
        assert b"--encoding binary" in refusal, (export, refusal)
        assert load(*flags, "--encoding", "binary") is None, export


def main() -> None:
    seed, rounds = map(int, sys.argv[3:] or ["1", "6"])
    # The path of a Unix socket must be short, and the server's user must be able to reach it.
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        server = MariaDB(Path(name)) if sys.argv[1] == "mariadb" else PostgreSQL(Path(name))
        with server.start():
            for n in range(seed, seed + rounds):
                print("seed", n, flush=True)
                rows = random_rows(server.pieces, random.Random(n))
                for export in server.exports(rows):
                    check(sys.argv[2], Path(name) / "input", export, rows)


if __name__ == "__main__":
    main()
