#!/usr/bin/python3
"""Runs a slow check on the C++ sources that need it. `make lint` calls this.

    lint_cxx.py --base COMMIT --files 'FILE...' [--group COMMAND] -- COMMAND... {} ...

A source is skipped if it and all the project files that it includes are unchanged since the base commit, or have
already passed the same command. Without a usable base commit, only the second rule applies.
"""
import argparse
import functools
import hashlib
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "cantle-lint"
SETTINGS = ".clang-tidy"


def output(*command: str) -> str:
    return subprocess.run(command, check=True, text=True, capture_output=True).stdout


@functools.cache
def includes(file: str) -> list[str]:
    names = re.findall(r'^#\s*include ["<](.+?)[">]', Path(file).read_text(), re.MULTILINE)
    paths = [Path(root, name) for name in names for root in (os.path.dirname(file), ".", "lib/api")]
    return [os.path.normpath(path) for path in paths if path.is_file()]


def inputs(source: str) -> set[str]:
    found, pending = {SETTINGS}, [source]
    while pending:
        if (file := pending.pop()) not in found:
            found.add(file)
            pending += includes(file)
    return found


@functools.cache
def digest(file: str) -> str:
    return file + hashlib.sha256(Path(file).read_bytes()).hexdigest()


def unchanged_since(base: str) -> set[str]:
    try:
        return (set(output("git", "ls-tree", "-r", "--name-only", base).splitlines())
                - set(output("git", "diff", "--name-only", "--no-renames", base, "--").splitlines()))
    except subprocess.CalledProcessError:
        print(f"lint: base commit '{base}' is not in this clone; checking all files")
        return set()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base", required=True, help="a commit that passed this check")
    parser.add_argument("--files", required=True, type=str.split)
    parser.add_argument("--group", help="shell command that groups its arguments, as unity.awk does")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("command", nargs="+")
    args = parser.parse_args()

    # The header filter lists every linted file, so it changes whenever one is added.
    tool = [output(args.command[0], "--version").splitlines()[0]]
    tool += [word for word in args.command if not word.startswith("--header-filter=")]
    unchanged = unchanged_since(args.base)
    stamps = {}
    for source in args.files:
        files = inputs(source)
        stamp = CACHE / hashlib.sha256(repr(tool + sorted(map(digest, files))).encode()).hexdigest()
        if not files <= unchanged and not stamp.exists():
            stamps[source] = stamp
    print(f"lint: {args.command[0]} checks {len(stamps)} of {len(args.files)} sources", flush=True)
    units = list(stamps)
    if units and args.group:
        lines = output("sh", "-c", args.group + ' "$@"', "-", *units).splitlines()
        units = sorted({line.split()[-1] for line in lines})

    def check(unit: str) -> bool:
        if subprocess.run([unit if word == "{}" else word for word in args.command]).returncode != 0:
            print(f"lint: {args.command[0]} failed on {unit}", flush=True)
            return False
        for source in [unit] if unit in stamps else includes(unit):
            stamps[source].touch()
        return True

    CACHE.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(args.jobs) as pool:
        return 0 if all(list(pool.map(check, units))) else 1


if __name__ == "__main__":
    sys.exit(main())
