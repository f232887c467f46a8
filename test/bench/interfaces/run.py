#!/usr/bin/env python3
"""Times every feature through every interface, beside Valkey or etcd. See "Interfaces" in ../README.md.

CANTLE_BIN names the programs (default: build/release/bin); ../lib and ../python beside it are used too.
Exit status 1: a row failed or gave a wrong result. 2: a target was missed.
"""
import argparse
import fnmatch
import gc
import itertools
import os
import signal
import subprocess
import sys
import time
import traceback
from pathlib import Path

BIN = Path(os.environ.get("CANTLE_BIN") or Path(__file__).resolve().parents[3] / "build/release/bin").resolve()
os.environ["PATH"] = f"{BIN}:{os.environ['PATH']}"
sys.path.insert(0, str(BIN.parent / "python"))
sys.dont_write_bytecode = True

import redis  # noqa: E402
import stores  # noqa: E402
from interfaces import INTERFACES  # noqa: E402
from jobs import JOBS  # noqa: E402
from report import rate, report  # noqa: E402
from trial import Trial, new_records  # noqa: E402

TABLES = (f"table{n}" for n in itertools.count())


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", nargs="+", default=["*"], metavar="JOB", help="job names or patterns, such as 'get*'")
    parser.add_argument("--interfaces", nargs="+", default=list(INTERFACES), choices=INTERFACES)
    parser.add_argument("--sizes", nargs="+", type=int, default=[10_000, 100_000], metavar="RECORDS",
                        help="one or two multiples of 1,000 (default: 10000 100000)")
    parser.add_argument("--rounds", type=int, default=1, help="report the median of this many runs (default: 1)")
    parser.add_argument("--seconds", type=float, default=0.25, help="time limit of a loop (default: 0.25)")
    parser.add_argument("--list", action="store_true", help="list the selected rows and exit")
    options = parser.parse_args()
    if len(set(options.sizes)) > 2 or any(size < 1000 or size % 1000 for size in options.sizes) or options.rounds < 1:
        parser.error("--sizes takes one or two multiples of 1,000, and --rounds at least 1")
    options.sizes = sorted(set(options.sizes))
    return options


def print_programs(interfaces):
    programs = [BIN / "partc", stores.VALKEY, stores.VALKEY_CLI] + [stores.ETCD] * ("http" in interfaces)
    if not all(programs):
        sys.exit("valkey-server or redis-server, its client, and etcd must be on PATH; run make peers-deps")
    for program in programs:
        print(f"{program}: {subprocess.check_output([program, '--version'], text=True).splitlines()[0]}")
    print(f"{sys.executable}: Python {sys.version.split()[0]}, redis-py {redis.__version__} "
          f"{'with' if redis.utils.HIREDIS_AVAILABLE else 'WITHOUT'} hiredis", flush=True)


def measure(site, side, job, seconds):
    store, table = site.store(side.store), stores.SHARED if job.table == "shared" else next(TABLES)
    store.create(table)
    try:
        if job.table == "full":
            store.load(table, site.records)
        store.prepare(job.needs, table, site.records)
        trial = Trial(job.name, store, table, site.records, seconds)
        answer = side.run(side.jobs[job.name], trial)
        if job.verify:
            job.verify(trial, answer)
        return trial.result
    finally:
        if table != stores.SHARED:
            store.drop(table)


def run_size(rows, size, options, peer_first):
    """Adds one result for each side of each row. Removes the rows that did not run, and returns how many failed."""
    failures = 0
    with stores.Site(dict(new_records(size))) as site:
        gc.freeze()
        for interface, job, results in list(rows):
            began = time.monotonic()
            try:
                for n in (1, 0) if peer_first else (0, 1):
                    results[size][n].append(measure(site, INTERFACES[interface][n], job, options.seconds))
                ours, theirs = (rate(side[-1:]) for side in results[size])
                print(f"{size:,} {interface} {job.name}: {ours:,.0f}/s, peer {theirs:,.0f}/s, in "
                      f"{time.monotonic() - began:.1f} s", file=sys.stderr)
            except Exception as error:
                rows.remove((interface, job, results))
                is_old_peer = n == 1 and job.name.startswith("field_ttl") and "unknown command" in str(error)
                print(f"{'skipped' if is_old_peer else 'FAILED'}: {interface} {job.name}, {size:,} records, "
                      f"{INTERFACES[interface][n].store.__name__}: {error!r:.300}", flush=True)
                if not is_old_peer:
                    failures += 1
                    traceback.print_exc()
    return failures


def main():
    options = parse_options()
    rows = [(interface, job, {size: ([], []) for size in options.sizes})
            for job in JOBS if any(fnmatch.fnmatch(job.name, pattern) for pattern in options.rows)
            for interface in options.interfaces if job.name in INTERFACES[interface][0].jobs]
    if not rows:
        sys.exit("no row matches --rows and --interfaces; --list prints the rows")
    if options.list:
        print(*(f"{interface:9} {job.name:16} {job.text}" for interface, job, _ in rows), sep="\n")
        return 0
    print_programs(options.interfaces)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # stops the servers too
    failures = sum(run_size(rows, size, options, n % 2) for n in range(options.rounds) for size in options.sizes)
    missed = report(rows, options.sizes[0], options.sizes[-1])
    print(f"\n{len(rows)} rows, {failures} failed, {missed} missed their target")
    return 1 if failures else 2 if missed else 0


sys.exit(main())
