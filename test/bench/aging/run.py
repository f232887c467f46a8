#!/usr/bin/python3 -B
"""Compare an aged cluster with a new one that holds the same records; see test/bench/README.md.

Progress goes to stderr and results to stdout. The exit status is 1 if a limit is exceeded or a step fails.
CANTLE_BIN selects the programs.
"""
import argparse
import base64
import contextlib
import hashlib
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path
from urllib.parse import unquote_to_bytes

import costs
import expiry
import history
import resume
from cluster import PATIENT, Cluster, cpu_summary
from deployment import GATEWAY_PREFIX, TABLES, Deployment, live_records
from report import Report

PARTS = ("compare", "resume", "expiry")


def parse_args():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=float, default=os.environ.get("SCALE") or "1",
                        help="multiplies the history and the permanent keys, not the allowances ($SCALE, default 1)")
    parser.add_argument("--parts", default=os.environ.get("PARTS") or ",".join(PARTS),
                        help=f"any of {','.join(PARTS)} ($PARTS, default all)")
    parser.add_argument("--keep", type=Path, metavar="DIR", default=os.environ.get("AGING_DIR") or None,
                        help="keep the stopped clusters here; a later run adds only the missing history ($AGING_DIR)")
    args = parser.parse_args()
    args.parts = set(args.parts.split(","))
    if not args.parts <= set(PARTS):
        parser.error(f"the parts are {','.join(PARTS)}")
    if not 0 < args.scale <= 1000:
        parser.error("the scale must be above 0 and at most 1000")
    if args.keep:
        marker = args.keep / "aging-benchmark"
        if not marker.exists() and any(args.keep.glob("*")):
            parser.error(f"{args.keep} holds other files; use a new directory")
        args.keep.mkdir(parents=True, exist_ok=True)
        marker.touch()
    return args


def field_bytes(record, name):
    return record[name].encode() if name in record else base64.b64decode(record[name + "_b64"])


def digest(cluster, table):
    rows = cluster.rows("partc", "scan", table, *PATIENT)
    records = [(field_bytes(row, "key"), field_bytes(row, "value")) for row in rows]
    gateway_prefix = unquote_to_bytes(GATEWAY_PREFIX)
    return hashlib.sha256(repr([r for r in records if not r[0].startswith(gateway_prefix)]).encode()).digest()


def run_aged(work, args, report):
    """Returns the costs, and the dump and digest of each table."""
    figures, tables = {}, {}
    with report.step("aged cluster"), contextlib.closing(Deployment(work / "aged")) as cluster:
        reused = cluster.dir.exists()
        report.progress(f"aged: starting in {cluster.dir}")
        cluster.open()
        for table in TABLES:
            cluster.load(table, live_records())
        cluster.keep_jobs_running(report)
        scale = history.age(cluster, report, args.scale)
        report.lines.append(f"History at scale {scale:g}" + ("; all daemons were restarted" if reused else ""))
        if "compare" in args.parts:
            figures = costs.measure(cluster, report)
            with report.step("dumping the records"):
                tables = {t: (cluster.run("partc", "dump", t, *PATIENT).stdout, digest(cluster, t)) for t in TABLES}
        if "resume" in args.parts:
            resume.measure(cluster, report)
    return figures, tables


def run_new(work, tables, report):
    figures = {}
    shutil.rmtree(work / "new", ignore_errors=True)
    with report.step("new cluster"), contextlib.closing(Deployment(work / "new")) as cluster:
        report.progress(f"new: starting in {cluster.dir}")
        cluster.open()
        for table, (dump, _) in tables.items():
            cluster.run("partc", "load", table, "--batch", 1000, *PATIENT, stdin=dump)
        cluster.keep_jobs_running(report)
        figures = costs.measure(cluster, report)
        for table, (_, expected) in tables.items():
            if digest(cluster, table) != expected:
                report.error(f"table {table} differs between the clusters")
    return figures


def run_expiry(work, scale, report):
    shutil.rmtree(work / "expiry", ignore_errors=True)
    cluster = Cluster(work / "expiry")
    with report.step("expiry"):
        try:
            expiry.measure(cluster, report, scale)
        finally:
            cluster.down()


def main():
    args = parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    work = args.keep.resolve() if args.keep else Path(tempfile.mkdtemp(prefix="aging."))
    report = Report()
    try:
        if args.parts & {"compare", "resume"}:
            figures, tables = run_aged(work, args, report)
            costs.compare(figures, run_new(work, tables, report) if tables else {}, report)
        if "expiry" in args.parts:
            run_expiry(work, args.scale, report)
    except KeyboardInterrupt:
        report.error("interrupted")
    finally:
        report.progress(cpu_summary())
        print("\n".join(report.lines))
        if not args.keep:
            shutil.rmtree(work)
    return int(report.failed)


if __name__ == "__main__":
    sys.exit(main())
