"""A cantle-local cluster, its background jobs, and the resource counters of its processes."""
import collections
import json
import os
import re
import socket
import subprocess
import time
from pathlib import Path

import msgpack

BIN = Path(os.environ.get("CANTLE_BIN", "build/release/bin")).resolve()
MIB = 1 << 20
TIMEOUT = 900  # seconds, for any one command
PATIENT = ("--timeout", "5m")


def wait_until(what, condition, seconds=300, pause=0.2):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(pause)


class Cluster:
    ended_cpu = collections.Counter()  # seconds used by the stopped daemons of all clusters

    def __init__(self, directory):
        self.dir = directory
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("CANTLE_")}
        self.env.update(CANTLE_LOCAL_DIR=str(directory), CANTLE_LOCAL_READY_SECONDS="300")
        self.jobs = {}
        self.journal_before_restart = collections.Counter()

    def run(self, program, *args, stdin=b""):
        done = subprocess.run([BIN / program, *map(str, args)], env=self.env, input=stdin, capture_output=True,
                              timeout=TIMEOUT)
        if done.returncode != 0:
            raise RuntimeError(f"{program} {' '.join(map(str, args))} exited with status {done.returncode}: "
                               + done.stderr.decode(errors="replace").strip()[-400:])
        return done

    def rows(self, *command):
        return [json.loads(line) for line in self.run(*command, "--json").stdout.splitlines()]

    def load(self, table, records, *flags):
        """Writes (key, value) pairs that need no JSON escaping. A value of None deletes the key."""
        lines = (f'{{"key":"{key}","deleted":true}}\n' if value is None else f'{{"key":"{key}","value":"{value}"}}\n'
                 for key, value in records)
        self.run("partc", "load", table, "--format", "jsonl", "--batch", 1000, "--window", 50000, *PATIENT, *flags,
                 stdin="".join(lines).encode())

    def up(self, *flags):
        """Creates the cluster with these flags, or starts the stopped daemons of an existing one."""
        self.run("cantle-local", "up", "--keep", *(() if (self.dir / "run/conf").exists() else flags))
        exports = self.run("cantle-local", "env").stdout.decode().replace("\\", "")
        self.env.update(re.findall(r"^export (CANTLE_(?:COORD|HTTP|RESP))=(.*)", exports, re.M))

    def down(self):
        self.stop_jobs()
        if (self.dir / "run/conf").exists():
            self.ended_cpu.update(self.cpu_by_program(self.daemons()))
            self.run("cantle-local", "down")

    def stop(self, *names, crash=False):
        for name in names:
            if re.fullmatch(r"p\d", name):
                self.journal_before_restart[name] = self.journal_written(name)
        self.ended_cpu.update(self.cpu_by_program(names))
        self.run("cantle-local", "kill" if crash else "stop", *names)

    def start(self, *names):
        self.run("cantle-local", "start", *names)

    def start_job(self, name, args, stdout=subprocess.DEVNULL):
        with open(self.dir / f"run/{name}.log", "ab") as log:
            self.jobs[name] = subprocess.Popen([BIN / "partc", *map(str, args)], env=self.env, stdout=stdout,
                                               stdin=subprocess.DEVNULL, stderr=log)

    def stop_jobs(self):
        while self.jobs:
            _, job = self.jobs.popitem()
            job.terminate()
            try:
                job.wait(30)
            except subprocess.TimeoutExpired:
                job.kill()
                job.wait()

    def call(self, server, method):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(60)
            connection.connect(str(self.dir / f"run/{server}.sock"))
            connection.sendall(msgpack.packb([0, 1, method, [{}]]))
            with connection.makefile("rb", buffering=0) as replies:
                _, _, error, result = msgpack.Unpacker(replies).unpack()
        if error:
            raise RuntimeError(f"{method} on {server}: {error}")
        return result

    def counts(self, server):
        return {count["name"].decode(): count["value"] for count in self.call(server, "status")["counts"]}

    def journal_written(self, server):
        return self.journal_before_restart[server] + self.counts(server)["journal_written_bytes"]

    def pid(self, name):
        return self.jobs[name].pid if name in self.jobs else int((self.dir / f"run/{name}.pid").read_text().split()[0])

    def cpu(self, name):
        """Seconds, from the clock that clock_getcpuclockid(3) returns; /proc counts only in steps of 10 ms."""
        return time.clock_gettime(~self.pid(name) << 3 | 2)

    def daemons(self):
        return [path.stem for path in (self.dir / "run").glob("*.pid")]

    def cpu_by_program(self, names):
        seconds = collections.Counter()
        for name in names:
            if Path(f"/proc/{self.pid(name)}").exists():
                seconds[name.rstrip("123")] += self.cpu(name)
        return seconds

    def proc_field(self, name, file, field):
        found = re.search(rf"^{field}:\s*(\d+)", Path(f"/proc/{self.pid(name)}/{file}").read_text(), re.M)
        if not found:
            raise RuntimeError(f"{name} has exited")
        return int(found[1])

    def memory_mib(self, name):
        return self.proc_field(name, "status", "RssAnon") / 1024

    def bytes_read(self, name):
        return self.proc_field(name, "io", "rchar")


def cpu_summary(*running):
    """The CPU time that the benchmark has used so far."""
    seconds = Cluster.ended_cpu + collections.Counter(clients=sum(os.times()[:4]))
    for cluster in running:
        seconds += cluster.cpu_by_program([*cluster.daemons(), *cluster.jobs])
    return f"{seconds.total():.0f} s of CPU ({', '.join(f'{name} {s:.0f}' for name, s in seconds.most_common(5))})"
