"""Runs every read of several keys, in every interface, beside transfers and renames.

test/bats/clients/whole_reads.bats starts the cluster.

usage: whole_reads.py READER [--faults | --expiring | --standby]

READER is the program built from whole_reads.cc. Each table has one writer, so its states form a list. A read passes
only if its result is that of a state between the read's start and its end.

Without --faults, no read may fail. With it, reads may fail with an error, and continue until the file `stop` exists.
Each success adds a byte to the file `reads`, and the file `enough.TABLE` appears once every read of that table has
succeeded three times.

With --expiring, each transaction writes a pair of records with one TTL, and a read must show both or neither.

With --standby, the writers use the cluster at PRIMARY_ENDPOINTS, which is mirrored to the one that is read. A read may
then show an earlier state, but none from before the previous read's.
"""
import asyncio
import collections
import concurrent.futures
import http.client
import io
import json
import os
import pathlib
import random
import subprocess
import sys
import threading
import time
import urllib.parse
import urllib.request

import redis

import cantle
from cantle import Op

ACCOUNTS = 20
# A large table exceeds a reply's limits on both records and bytes. Its filler sorts between the two sides.
FILLER, FILLER_VALUE = 24_000, "x" * 200
SIDES = "az"
PAGE_SIZE = 1000
SUCCESSES = 3

reader_program, *flags = sys.argv[1:]
with_faults, expiring = flags == ["--faults"], flags == ["--expiring"]
ended = threading.Event()
write_endpoints = os.environ["PRIMARY_ENDPOINTS" if flags == ["--standby"] else "CANTLE_LOCAL_ENDPOINTS"]
db = cantle.Client(timeout=30)
async_db = cantle.AsyncClient(timeout=30)
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class ReadFailed(Exception):
    """A read reported an error."""


class Table:
    def __init__(self, name):
        self.name = name
        self.filler = [f"m/{n:05}" for n in range(FILLER if name.endswith("large") else 0)]
        self.wanted_filler = self.filler[::4]
        a_side, z_side = ([f"{side}/{n:02}" for n in range(ACCOUNTS)] for side in SIDES)
        self.keys = a_side + self.wanted_filler + z_side
        self.states = [self.first_state()]
        self.committed = 0  # the index of the newest state that is known to be committed
        self.gateway = os.environ.get("RESP_" + name)
        self.input = pathlib.Path(name + ".tsv")
        records = {**self.states[0], **dict.fromkeys(self.filler, FILLER_VALUE)}
        self.input.write_text("".join(f"{key}\t{value}\n" for key, value in records.items()))
        self.load()
        self.reader = subprocess.Popen([reader_program, os.environ["CANTLE_LOCAL_ENDPOINTS"]], text=True,
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def load(self, *where):
        run("partc", "load", self.name, self.input, "--format", "tsv", "--timeout", "60s", *where)

    def first_state(self):
        return {f"{SIDES[n % 2]}/{n:02}": "1000" for n in range(ACCOUNTS)}

    def shows_a_state(self, expectation, result, first):
        return any(map(expectation(self, result), self.states[first:]))

    def other_writes(self, rng):
        return []

    def write(self):
        """Each transaction moves an amount between two accounts, and renames the first to the other side."""
        rng, writer = random.Random(self.name), cantle.Client(write_endpoints, timeout=240)
        while not ended.wait(0.002):
            state = dict(self.states[-1])
            source, target = rng.sample(sorted(state), 2)
            renamed, amount = SIDES[source[0] == SIDES[0]] + source[1:], rng.randint(1, 50)
            state[renamed] = str(int(state.pop(source)) - amount)
            state[target] = str(int(state[target]) + amount)
            self.states.append(state)
            writer.execute([Op.delete(self.name, source), Op.put(self.name, renamed, state[renamed]),
                            Op.put(self.name, target, state[target]), *self.other_writes(rng)])
            self.committed += 1


class ExpiringTable(Table):
    """Has pairs of equal records, one on each side. The first pair is permanent, and the last is never written."""

    def first_state(self):
        return {f"{side}/{n:02}": "1000" for side in SIDES for n in range(ACCOUNTS - 1)}

    def shows_a_state(self, expectation, result, first):
        if expectation is count:
            return (result - len(self.filler)) % 2 == 0
        if expectation is differences:
            return result["missing"] % 2 == result["other_values"] % 2 == result["not_in_input"] == 0
        accounts = dict(accounts_of([(key, "") for key in result] if expectation is all_keys else result))
        completed = {side + key[1:]: value for key, value in accounts.items() for side in SIDES}
        return expectation(self, result)(completed)

    def write(self):
        rng, writer = random.Random(self.name), cantle.Client(write_endpoints, timeout=240)
        while not ended.wait(0.03):
            number, ttl = rng.randrange(1, ACCOUNTS - 1), rng.uniform(0.25, 0.5)
            writer.execute([Op.put(self.name, f"{side}/{number:02}", str(self.committed), ttl=ttl) for side in SIDES])
            self.committed += 1


class StandbyTable(Table):
    seen = 0  # the standby has reached at least this state

    def load(self):
        super().load("--endpoints", write_endpoints)
        deadline = time.monotonic() + 120
        while sum(db.count(self.name, prefix=side) for side in SIDES + "m") != len(self.states[0]) + len(self.filler):
            assert time.monotonic() < deadline, "the mirror has not copied the records"
            time.sleep(0.1)

    def other_writes(self, rng):
        """The filler sorts between the two sides, so the mirror needs several batches for one transfer."""
        return [Op.put(self.name, key, FILLER_VALUE) for key in rng.sample(self.filler, min(len(self.filler), 500))]

    def shows_a_state(self, expectation, result, first):
        matches = expectation(self, result)
        self.seen = next((n for n in range(self.seen, len(self.states)) if matches(self.states[n])), None)
        return self.seen is not None


def accounts_of(records):
    return [(key, value) for key, value in records if not key.startswith("m/")]


# Each of the next six takes a result, and returns a function that tests whether the result shows a state.

def all_records(table, records):
    accounts = sorted(accounts_of(records))
    return lambda state: len(records) == len(state) + len(table.filler) and accounts == sorted(state.items())


def wanted_records(table, records):
    accounts = sorted(accounts_of(records))
    return lambda state: len(records) == len(state) + len(table.wanted_filler) and accounts == sorted(state.items())


def all_keys(table, keys):
    accounts = sorted(key for key in keys if not key.startswith("m/"))
    return lambda state: len(keys) == len(state) + len(table.filler) and accounts == sorted(state)


def count(table, number):
    return lambda state: number == len(state) + len(table.filler)


def differences(table, report):
    first = table.states[0]
    found = [report[field] for field in ("missing", "not_in_input", "other_values")]
    return lambda state: found == [len(first.keys() - state.keys()), len(state.keys() - first.keys()),
                                   sum(first.get(key, value) != value for key, value in state.items())]


def first_page(table, records):
    """A small table fits in one page. A page of a large one is full, and has some of the accounts."""
    if not table.filler:
        return all_records(table, records)
    accounts = set(accounts_of(records))
    return lambda state: len(records) == PAGE_SIZE and accounts <= state.items()


def run(*command, stdin="", accepted=(0,)):
    done = subprocess.run(command, input=stdin.encode(), capture_output=True, timeout=240)
    assert 0 <= done.returncode != 64, done
    if done.returncode not in accepted:
        raise ReadFailed(done.stderr.decode())
    return done.stdout


def verify(table):
    # It waits for a replica that is down, and the test restarts that server only after more reads.
    timeout = "10s" if with_faults else "60s"
    return json.loads(run("partc", "verify", table.name, "--deep", "--against", table.input, "--format", "tsv",
                          "--json", "--timeout", timeout, accepted=(0, 2)))


def pairs(objects):
    return [(item["key"], item["value"]) for item in objects if item.get("found", True)]


def json_lines(text):
    objects = json.loads(b"[" + b",".join(text.splitlines()) + b"]")
    if objects and objects[-1].get("type") == "error":
        raise ReadFailed(objects[-1])
    return pairs(objects)


def request(table, path, body=None, accept="*/*"):
    url = f"{os.environ['CANTLE_HTTP']}/v1/tables/{table.name}/{path}"
    data = None if body is None else json.dumps(body).encode()
    try:
        with opener.open(urllib.request.Request(url, data, {"Accept": accept}), timeout=240) as response:
            return response.read()
    except (OSError, http.client.HTTPException) as error:
        raise ReadFailed(error) from None


def http_pages(table):
    records, query = [], ""
    while query is not None:
        page = json.loads(request(table, "scan" + query, accept="application/json"))
        records += pairs(page["records"])
        query = "?cursor=" + urllib.parse.quote(page["next"]) if "next" in page else None
    return records


def ask_redis(table, *command):
    with redis.Redis.from_url(table.gateway, decode_responses=True, socket_timeout=240) as connection:
        return connection.execute_command(*command)


def redis_mget(table):
    return [(key, value) for key, value in zip(table.keys, ask_redis(table, "MGET", *table.keys)) if value is not None]


def redis_export(table):
    """The RDB file has only strings, each shorter than 16 KiB."""
    file = io.BytesIO(run("respgate", "export", "-", "--gateway", table.gateway))

    def string():
        [length] = file.read(1)
        return file.read(length if length < 0x40 else (length - 0x40) * 256 + file.read(1)[0]).decode()

    assert file.read(11).endswith(b"\xfe\x00")
    records = []
    while (kind := file.read(1)) in (b"\x00", b"\xfc"):
        if kind == b"\xfc":
            file.read(8)  # the expiry time of the next record
        else:
            records.append((string(), string()))
    assert kind == b"\xff", kind
    return records


def native(table, language, call, number=0, keys=()):
    print(language, call, table.name, number, *keys, file=table.reader.stdin, flush=True)
    lines = []
    while (line := table.reader.stdout.readline()) != "ok\n":
        assert line, "the C and C++ reader has crashed"
        if line.startswith("error "):
            raise ReadFailed(line)
        lines.append(tuple(line.split()))
    return lines


def native_reads(language):
    return {
        f"{language} scan": (all_records, lambda t: native(t, language, "scan")),
        f"{language} consistent scan with a limit": (all_records, lambda t: native(t, language, "scan", step(t))),
        f"{language} page": (first_page, lambda t: native(t, language, "page", PAGE_SIZE)),
        f"{language} count": (count, lambda t: int(native(t, language, "count")[0][1])),
        f"{language} get_many": (wanted_records, lambda t: native(t, language, "get_many", keys=t.keys)),
    }


def step(table):
    return 5000 if table.filler else 7


def texts(records):
    return [(record.name, record.text) for record in records if record]


async def collect(records):
    return [record async for record in records]


def python_reads(name, client, result_of, list_of):
    def scan_pages(table):
        records, cursor = [], None
        while cursor != b"":
            page = result_of(client.scan_page(table.name, cursor=cursor))
            records, cursor = records + page.records, page.cursor
        return texts(records)

    return {
        f"{name} scan": (all_records, lambda t: texts(list_of(client.scan(t.name)))),
        f"{name} scan with a limit": (all_records, lambda t: texts(list_of(
            client.scan(t.name, limit=2 * ACCOUNTS + len(t.filler))))),
        f"{name} scan_page": (all_records, scan_pages),
        f"{name} page": (first_page, lambda t: texts(result_of(client.page(t.name, size=PAGE_SIZE)).records)),
        f"{name} count": (count, lambda t: result_of(client.count(t.name))),
        f"{name} get_many": (wanted_records, lambda t: texts(result_of(client.get_many(t.name, t.keys)))),
    }


READS = {
    "partc scan": (all_records, lambda t: json_lines(run("partc", "scan", t.name, "--json"))),
    "partc count": (count, lambda t: int(run("partc", "count", t.name))),
    "partc dump": (all_records, lambda t: json_lines(run("partc", "dump", t.name))),
    "partc get": (wanted_records, lambda t: json_lines(
        run("partc", "get", t.name, "-", "--json", stdin="\n".join(t.keys) + "\n", accepted=(3,)))),
    "partc verify --against": (differences, verify),
    "HTTP stream": (all_records, lambda t: json_lines(request(t, "scan"))),
    "HTTP pages without a limit": (all_records, http_pages),
    "HTTP page": (first_page, lambda t: pairs(json.loads(request(t, f"page?size={PAGE_SIZE}"))["records"])),
    "HTTP count": (count, lambda t: json.loads(request(t, "count"))["count"]),
    "HTTP get": (wanted_records, lambda t: json_lines(request(t, "get", t.keys))),
    "Redis KEYS": (all_keys, lambda t: ask_redis(t, "KEYS", "*")),
    "Redis DBSIZE": (count, lambda t: ask_redis(t, "DBSIZE")),
    "Redis MGET": (wanted_records, redis_mget),
    "Redis export": (all_records, redis_export),
    "c scanner": (all_records, lambda t: native(t, "c", "scanner")),
    "read-only transaction": (wanted_records, lambda t: texts(
        db.execute([Op.get(t.name, key) for key in t.keys]).records)),
    **native_reads("c"),
    **native_reads("c++"),
    **python_reads("Python", db, lambda result: result, list),
    **python_reads("asyncio", async_db, asyncio.run, lambda records: asyncio.run(collect(records))),
}


def check_read(table, name):
    """Returns whether a transaction committed during the read."""
    expectation, read = READS[name]
    first = table.committed
    result = read(table)
    last = table.committed
    assert table.shows_a_state(expectation, result, first), \
        f"{name} of {table.name} returned none of the states that it had: {str(result)[:600]}"
    return last > first


def read_all(table):
    # The other interfaces would also see the gateways' own records in a Redis table.
    names = [name for name in READS if name.startswith("Redis") == bool(table.gateway)]
    rng, successes, overlaps = random.Random(table.name), collections.Counter(), 0
    rounds = sys.maxsize if with_faults else 1 if table.filler else 40 if table.gateway else 4

    def next_round():
        lacking = [name for name in names if not with_faults or successes[name] < SUCCESSES]
        return rng.sample(lacking or names, len(lacking or names))

    for name in (name for _ in range(rounds) for name in next_round()):
        if ended.is_set() or os.path.exists("stop"):
            break
        try:
            overlaps += check_read(table, name)
        except (ReadFailed, cantle.Error, redis.RedisError) as error:
            print(f"{name} of {table.name} failed: {error}", flush=True)
            if not with_faults:
                raise
            time.sleep(0.1)
            continue
        successes[name] += 1
        with open("reads", "ab") as file:
            file.write(b".")
        if all(successes[name] >= SUCCESSES for name in names):
            pathlib.Path("enough." + table.name).touch()
    table.reader.communicate(timeout=60)
    print(f"{table.name}: {successes.total()} reads, {overlaps} during a commit; {table.committed} transactions")
    assert ended.is_set() or getattr(table, "seen", 1) > 0, "no transaction has reached the standby"
    assert ended.is_set() or (overlaps > 0 and table.reader.returncode == 0)


def main():
    kind = ExpiringTable if expiring else StandbyTable if flags == ["--standby"] else Table
    tables = [kind(f"{keyspace}_{size}") for keyspace in ("range", "hash", "redis") for size in ("small", "large")]
    with concurrent.futures.ThreadPoolExecutor(2 * len(tables)) as pool:
        writers = [pool.submit(table.write) for table in tables]
        readers = {pool.submit(read_all, table) for table in tables}
        try:
            for future in concurrent.futures.as_completed([*readers, *writers]):
                future.result()
                readers.remove(future)
                if not readers:
                    break
        finally:
            ended.set()
    for writer in writers:
        writer.result()


main()
