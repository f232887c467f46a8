"""Fills a server with test data, or compares two servers with ordinary commands.

  dataset.py small URL           a few kilobytes in every encoding; needs a real Redis or Valkey server
  dataset.py sizes URL           elements at the size boundaries of the encodings, and unusual keys
  dataset.py large URL COUNT PAD each type with COUNT elements of about PAD bytes
  dataset.py random URL COUNT SEED   the commands of the differential test
  dataset.py newer URL COUNT SEED    the commands and options that Redis 8 and Valkey have added
  dataset.py compare URL URL [FIELD...]   ignores the named fields of XINFO STREAM; with "sketch",
                                          it compares HyperLogLogs by their counts; "replayed" says
                                          that both servers have loaded an append-only file
"""
import random
import sys

import differential
import redis8
from resp import Connection

LIBRARY = "#!lua name=greetings\nredis.register_function('greet', function(_, args) return 'hello ' .. args[1] end)"
NUMBERS = [0, 12, 13, -1] + [n for bits in (7, 12, 15, 23, 31, 63) for n in (2**bits - 1, 2**bits, -2**bits)]
TEXTS = ["", "007", "-0", b"\0\r\n\xff"]
SCORES = [0, "-0", 1, -2.5, 0.1, 1e300, 5e-324, 2**53, "inf", "-inf"]
LONG = "long " * 60  # too long for the compact encodings
FUTURE_MS = 4102444800123
MAX = 2**64 - 1


def pairs(left, right):
    return [x for pair in zip(left, right) for x in pair]


def small(server):
    modern = server.call("function", "list")[0] == "*"
    for name, value in (("stream-node-max-entries", 4), ("list-max-ziplist-size", 10), ("list-compress-depth", 1),
                        ("maxmemory-policy", "allkeys-lfu" if modern else "allkeys-lru")):
        yield "config", "set", name, value
    if modern:
        yield "function", "load", LIBRARY
        yield "debug", "quicklist-packed-threshold", 400
    for i, value in enumerate([*TEXTS, LONG, -5, -300, 2**31 - 1, 2**40]):
        yield "set", f"string{i}", value
    yield "rpush", "list", LONG, *NUMBERS, LONG * 2, *TEXTS
    for bits in (15, 31, 63):
        yield "sadd", f"intset{bits}", 1, -2**bits
    for suffix, members in (("", TEXTS + NUMBERS[:6]), ("-table", [LONG, 7, ""])):
        yield "sadd", "set" + suffix, *members
        yield "hset", "hash" + suffix, *pairs(members, reversed(members))
        yield "zadd", "zset" + suffix, *pairs(reversed(SCORES), members)
    yield "pfadd", "visitors", *range(20)
    for i in range(1, 11):
        yield "xadd", "stream", f"{i**5}-{10 - i}", *(["n", i] if i % 3 else ["a", "", "a", -i])
    for group, position in (("workers", 0), ("new", 0), ("first", "1-9"), ("done", "$")):
        yield "xgroup", "create", "stream", group, position
    yield "xreadgroup", "group", "workers", "ann", "count", 3, "streams", "stream", ">"
    for consumer, entry in (("ann", "1-9"), ("bob", "32-8"), ("ann", "243-7")):
        yield "xclaim", "stream", "workers", consumer, 0, entry, "time", 1600000000000, "retrycount", 70
    yield "xgroup", "createconsumer", "stream", "workers", "idle"
    yield "xdel", "stream", "32-8"  # it stays pending
    yield "xgroup", "create", "empty-stream", "g", "$", "mkstream"
    for entry in (f"0-{MAX}", f"{MAX}-0"):
        yield "xadd", "wide-stream", entry, "a", 1
    yield "pexpireat", "hash", FUTURE_MS
    for db in (1, 15):
        yield "select", db
        yield "set", "string0", db, "pxat", FUTURE_MS + db


def sizes(_):
    rng = random.Random(1)
    for i, size in enumerate([63, 64, 125, 126, 253, 254, 4095, 4096, 16377, 16378, 16379, 16383, 16384, 70000]):
        yield "rpush", "sizes-list", rng.randbytes(size)
        yield "xadd", "sizes-stream", i + 1, "f", rng.randbytes(size)
    yield "pfadd", "dense", *range(5000)
    for key in ("", "k" * 5000, b"\xff\xfeRESPp", b"\x1b[2J\n"):
        yield "set", key, b"\xff\xfeRESPl\x01a"
    yield "mset", *pairs(range(600), range(600))


def large(_, count, pad):
    rng = random.Random(2)
    yield "xgroup", "create", "big-stream", "g", 0, "mkstream"
    for start in range(0, count, 500):
        members = [f"{i}:".encode() + rng.randbytes(pad) for i in range(start, min(start + 500, count))]
        yield "rpush", "big-list", *members
        yield "sadd", "big-set", *members
        yield "hset", "big-hash", *pairs(members, range(500))
        yield "zadd", "big-zset", *pairs([rng.random() for _ in members], members)
        yield "append", "big-string", b"".join(member * 2 for member in members)  # compressible
        for member in members:
            yield "xadd", "big-stream", "*", "f", member
        yield "xreadgroup", "group", "g", str(start % 3).ljust(pad), "streams", "big-stream", ">"
    yield "pexpireat", "big-hash", FUTURE_MS


def random_commands(_, count, seed):
    modules = [differential.MODULES[name] for name in differential.STANDARD if name != "connections"]
    run = differential.Run([], modules, "large" if seed % 2 else "small", seed)
    for i in range(count):
        if i % differential.FILL_EVERY == 0:
            yield "select", run.word("DB")
            for module in modules:
                if run.large and hasattr(module, "fill"):
                    yield from module.fill(run)
        yield from (command for command in run.group() if not str(command[0]).startswith("flush"))


def newer(_, count, seed):
    """Each round has its own keys, so that later commands do not hide a wrong result."""
    rng = random.Random(seed)
    for n in range(count):
        policy = ("keepref", "delref", "acked")[n % 3]
        script = [f"xadd x{n} {i} f v" for i in range(1, 10)] + f"""
            mset a{n} 1 b{n} text c{n} 1 d{n} 1; set a{n} 2 ifeq 1; set a{n} 37 ifne 1
            delex c{n}; delifeq d{n} 1; increx e{n} byint 5; msetex 2 f{n} one g{n} 2 nx pxat {FUTURE_MS}
            bitop {("diff", "diff1", "andor", "one")[n % 4]} bits{n} a{n} b{n} f{n}
            hsetex h{n} fnx fields 2 ex 1 b 2; hincrbyfloat h{n} ex 0.5; hgetdel h{n} fields 1 b
            xgroup create x{n} g 0; xreadgroup group g ann count 6 streams x{n} >
            xgroup create x{n} h 3|5; xreadgroup group h bob count 2 streams x{n} >
            xackdel x{n} g {policy} ids 3 2|3 4|6 9; xdelex x{n} {policy} ids 2 4|5 7|8; xack x{n} g 2|3
            xnack x{n} g silent|fail|fatal ids 2 5 6; xnack x{n} h silent|fail|fatal ids 1 7|9 force
            xclaim x{n} g bob 0 5|6; xtrim x{n} maxlen|minid 4|6 {policy}
            xcfgset x{n} idmp-duration 80000; xadd x{n} {policy} idmp p i maxlen ~|= 5|7 * f v
            """.strip().replace("\n", ";").split(";")
        for line in script:
            yield [rng.choice(word.split("|")) for word in line.split()]


def plain(reply, ignored=()):
    kind, content = reply
    assert kind != "-", content
    if not isinstance(content, list):
        return float(content) if kind == "," else content
    items = [plain(item, ignored) for item in content]
    if kind == "%":
        return {name: value for name, value in zip(items[::2], items[1::2]) if name not in ignored}
    return sorted(items) if kind == "~" else items


def contents(url, ignored):
    server = Connection(url)
    server.call("hello", 3)
    yield "libraries", sorted(each[b"library_code"] for each in plain(server.call("function", "list", "withcode")))
    for db in range(16):
        plain(server.call("select", db))
        keys = sorted(plain(server.call("keys", "*")))
        yield f"the keys of database {db}", keys
        yield f"the expiry times of database {db}", server.pipeline([["pexpiretime", key] for key in keys])
        for key, (_, kind) in zip(keys, server.pipeline([["type", key] for key in keys])):
            read = {b"string": ["get", key], b"list": ["lrange", key, 0, -1], b"set": ["smembers", key],
                    b"hash": ["hgetall", key], b"zset": ["zrange", key, 0, -1, "withscores"],
                    b"stream": ["xinfo", "stream", key, "full", "count", 0]}[kind]
            if b"sketch" in ignored and server.call("pfcount", key)[0] == ":":
                read = ["pfcount", key]
            yield key, (kind, plain(server.call(*read), ignored))


def main(action, url, *rest):
    if action == "compare":
        ignored = [name.encode() for name in ("radix-tree-keys", "radix-tree-nodes", *rest[1:])]
        ignored += redis8.NEW_XINFO_FIELDS
        for (name, left), (_, right) in zip(contents(url, ignored), contents(rest[0], ignored), strict=True):
            if left[:1] == right[:1] == (b"stream",):
                redis8.align_streams(right[1], left[1], b"replayed" in ignored)
            assert left == right, f"difference in {name}:\n{left!s:.3000}\n{right!s:.3000}"
        return
    server = Connection(url)
    actions = {"small": small, "sizes": sizes, "large": large, "random": random_commands, "newer": newer}
    commands = actions[action](server, *map(int, rest))
    while batch := [command for _, command in zip(range(500), commands)]:
        for reply in server.pipeline(batch):
            assert reply[0] != "-" or action in ("random", "newer"), reply


if __name__ == "__main__":
    main(*sys.argv[1:])
