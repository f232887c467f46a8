"""The jobs in the shell: partc, and the Valkey client. Every measurement includes the start of the programs."""
import json
import os
import re
import subprocess
import tempfile

from stores import VALKEY_CLI
from trial import check, chunks

# Job: the commands for cantle and for Valkey. A simple command is run directly, and any other by bash.
COMMANDS = {
    "get": ("partc get {table} {0}", "{cli} get {0}"),
    "get_many": ("partc get {table} {0}", "{cli} mget {0}"),
    "scan": ("partc scan {table} -o tsv", "{cli} keys 'k*' >keys; xargs {cli} mget <keys | paste keys -"),
    "dump": ("partc dump {table} dump --format tsv",
             "{cli} keys 'k*' >keys; xargs {cli} mget <keys | paste keys - >dump"),
    "scan_first": ("partc scan {table} -o name | head -n 1", "{cli} --scan | head -n 1"),
    "count": ("partc count {table}", "{cli} dbsize"),
    "watch": ("partc watch {table} --from {cursor} --limit {size}", "{cli} xread streams changes 0"),
    "put": ("partc put {table} {0} {1}", "{cli} set {0} {1}"),
    "increment": ("partc incr {table} {key}", "{cli} incr {key}"),
    "lock": ("partc lock {table} {key} -- /bin/echo held",
             "{cli} set {key} me nx ex 15 && /bin/echo held && {cli} del {key}"),
    "put_many": ("partc load {table} input --format tsv", "{cli} --pipe <input"),
    "transaction": ("partc txn input{0}", "{cli} --pipe <input{0}"),
    "delete_many": ("partc delete {table} - <input", "xargs {cli} del <input"),
    "delete_range": ("partc delete {table} --prefix k", "{cli} keys 'k*' | xargs {cli} del"),
}
RECORD = re.compile(rb"\b(k[0-9a-f]{15})\s+(\w+)")  # in the output of either program


class Shell:
    def __init__(self, t, directory):
        self.is_cantle, self.directory = hasattr(t.store, "environment"), directory
        self.command, self.words = COMMANDS[t.job][not self.is_cantle], {"table": t.table, "key": t.key.decode()}
        self.environment = t.store.environment if self.is_cantle else dict(os.environ)
        if self.is_cantle:
            self.words |= {"cursor": t.store.cursor, "size": t.size}
        else:
            self.words["cli"] = f"{VALKEY_CLI} -p {t.store.port} -n {t.store.database(t.table)}"

    def __call__(self, *arguments):
        line = self.command.format(*(argument.decode() for argument in arguments), **self.words)
        done = subprocess.run(["bash", "-c", line] if re.search("[|<&]", line) else line.split(), cwd=self.directory,
                              env=self.environment, stdin=subprocess.DEVNULL, capture_output=True)
        check(done.returncode == 0, f"{line[:100]} exited with status {done.returncode}: {done.stderr[-300:]}")
        return done.stdout

    def write(self, name, lines):
        with open(f"{self.directory}/{name}", "wb") as file:
            file.writelines(line + b"\n" for line in lines)


def run(job, t):
    with tempfile.TemporaryDirectory() as directory:
        return job(Shell(t, directory), t)


def get(sh, t):
    for key, value in t.loop(t.any_pairs()):
        check(sh(key).strip() == value)


def get_many(sh, t):
    for keys, values in t.loop(t.any_groups(100), 100):
        check(set(sh(b" ".join(keys)).split()).issuperset(values))


def scan(sh, t):
    for _ in t.loop(each=t.size):
        output = sh()
    return dict(RECORD.findall(output))


watch = scan


def dump(sh, t):
    scan(sh, t)
    with open(sh.directory + "/dump", "rb") as file:
        return dict(RECORD.findall(file.read()))


def scan_first(sh, t):
    for _ in t.loop():
        check(sh().strip() in t.records)


def count(sh, t):
    for _ in t.loop():
        check(int(sh()) == t.size)


def put(sh, t):
    for key, value in t.loop(t.fresh):
        sh(key, value)


def increment(sh, t):
    for _ in t.loop():
        sh()


def lock(sh, t):
    for _ in t.loop():
        check(sh() == (b"held\n" if sh.is_cantle else b"OK\nheld\n1\n"))
    t.check_values([(t.key, None)])


def put_many(sh, t):
    sh.write("input", ((b"%s\t%s" if sh.is_cantle else b"SET %s %s") % pair for pair in t.fresh))
    with t.timed(t.size):
        sh()


def transaction(sh, t):
    for n, pairs in enumerate(chunks(t.fresh, t.size // 10)):
        puts = (json.dumps({"put": {"table": t.table, "key": key.decode(), "value": value.decode()}}).encode()
                for key, value in pairs)
        sh.write(f"input{n}", puts if sh.is_cantle else [b"MULTI", *(b"SET %s %s" % pair for pair in pairs), b"EXEC"])
    for n in t.loop(range(10), t.size // 10):
        sh(b"%d" % n)


def delete_many(sh, t):
    sh.write("input", t.keys)
    delete_range(sh, t)


def delete_range(sh, t):
    with t.timed(t.size):
        sh()
