#!/usr/bin/python3
"""costs.py CLUSTER_DIR | PID...: prints the CPU microseconds, allocations and RPC messages so far, as a JSON array.

The figures are sums over the daemons of a cantle-local cluster, or over the given processes. Allocations need
count_allocations.c. Messages are the requests and notifications that partd received, and a reply for each request.
A figure that is not available is 0.
"""
import array
import json
import os
import socket
import sys
from pathlib import Path

import msgpack


def cpu_us(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) * 1000000 // os.sysconf("SC_CLK_TCK")


def allocations(pid):
    path = Path(os.environ.get("ALLOCATION_COUNTS", os.devnull), pid)
    return sum(array.array("Q", path.read_bytes())) if path.exists() else 0


def messages(path):
    with socket.socket(socket.AF_UNIX) as server:
        server.settimeout(30)
        server.connect(str(path))
        server.sendall(msgpack.packb([0, 1, "status", [{}]]))
        reply = next(frame for frame in msgpack.Unpacker(server.makefile("rb", 0)) if frame[0] == 1)
    counts = {count["name"].decode(): count["value"] for count in reply[3]["counts"]}
    return 2 * counts["requests"] + counts["notifications"] if "notifications" in counts else 0


run = Path(*sys.argv[1:2] or [os.devnull], "run")
pids = [path.read_text().split()[0] for path in run.glob("*.pid")] if run.is_dir() else sys.argv[1:]
print(json.dumps([sum(map(cpu_us, pids)), sum(map(allocations, pids)), sum(map(messages, run.glob("p*.sock")))]))
