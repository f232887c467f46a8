"""Commands for keys of any type, databases and transactions."""
from replies import Near, shape, unordered

TEMPLATES = """
copy K K [replace] [db,DB]; del K [K]; unlink K; exists K [K] [K]; touch K [K]; type K; rename K K; renamenx K K
expire K TTL [nx|xx|gt|lt] [xx|gt]; pexpire K PTTL [gt|lt]; expireat K AT [nx|xx|gt|lt]; pexpireat K PAT [gt|lt]
ttl K; pttl K; expiretime K; pexpiretime K; persist K; move K DB|DB|16; object encoding|refcount K
set ODD V; rename K ODD; renamenx ODD K; copy ODD K replace
"""
TOP_LEVEL = """
keys GLOB; scan x|0,count,0|0,match; randomkey; watch missing; unwatch; exec; discard
swapdb DB DB|DB|16
"""
EXACT = {"object"}
FAR_SECONDS = 4 * 10**9  # absolute expiry times are later, and every TTL ends earlier


def odd_key(run):
    return run.random.choice(["k" * 479, "k" * 2000, b"\xff\xfeRESPd\x01s1"])


def watch(run):
    # Not a stream: unlike in Redis, a change to its consumer groups aborts EXEC.
    key = run.random.choice([key for key in run.all_keys if not key.startswith("x")])
    return [run.random.choice([["setnx", key, 1], ["exists", key]]), ["watch", key]]


def flush(run):
    return [[run.random.choice(["flushdb", "flushall"] + ["ping"] * 8)]]


def count_keys(run):
    # Redis counts an expired key until something reads it.
    return [["exists", *run.all_keys], ["dbsize"], ["multi"], ["dbsize"], ["keys", "*"], ["exec"]]


def select(run):
    # Unlike Redis, the gateway refuses data commands after a failed SELECT.
    return [["select", run.random.choice([0, 16, -1, "x"])], ["select", run.word("DB")]]


def select_in_transaction(run):
    return [["unwatch"], ["multi"], run.data_command(), ["select", run.word("DB")], run.data_command(), ["exec"]]


def scan_all(server, options):
    cursor, keys = 0, []
    while cursor != b"0":
        (_, cursor), (_, page) = server.call("scan", cursor, "count", 1000, *options)[1]
        keys += page
    return sorted(keys)


def check(run):
    for _ in range(2 if run.large else 20):
        options = run.expand(None, "[match,GLOB] [type,string|type,zset|type,hash]")
        ours, theirs = (scan_all(server, options) for server in run.servers)
        assert ours == theirs, f"scan {options}: {ours}, {theirs}"


def expiry(command, reply):
    if reply[0] != ":" or int(reply[1]) <= 0:
        return reply
    seconds = int(reply[1]) // (1000 if command[0][0] == "p" else 1)
    return reply if command[0].endswith("time") and seconds > FAR_SECONDS else Near(seconds, 3599)


WORDS = {"ODD": odd_key}
SEQUENCES = [watch, watch, watch, flush, count_keys, select, select_in_transaction]
NORMALISE = {"keys": unordered, "randomkey": shape, "object": shape,
             **dict.fromkeys(["ttl", "pttl", "expiretime", "pexpiretime"], expiry)}
