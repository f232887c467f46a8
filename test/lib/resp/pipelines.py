"""Checks pipelines of GETs and SETs, which a gateway merges across connections.

usage: pipelines.py CHECK PID ARG...

PID is the process of the gateway at $RESP_URL.
"""
import os
import re
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

from resp import Connection, encode

URL, PID = os.environ["RESP_URL"], int(sys.argv[2])
OK = ("+", b"OK")


def together(*pipelines):
    """Sends each pipeline on its own connection while the gateway is stopped, so that it receives all at once."""
    connections = [Connection(URL) for _ in pipelines]
    for c in connections:
        assert c.call("ping") == ("+", b"PONG")
    os.kill(PID, signal.SIGSTOP)
    try:
        for c, commands in zip(connections, pipelines):
            c.socket.sendall(b"".join(map(encode, commands)))
    finally:
        os.kill(PID, signal.SIGCONT)
    return [[c.read() for _ in commands] for c, commands in zip(connections, pipelines)]


def gets(*keys):
    return [["get", key] for key in keys]


def order(name="%d:%d"):
    """Writers set their keys from first to last, and readers on two gateways get them from last to first."""
    urls, writers, keys, rounds = [URL, os.environ["CANTLE_RESP"]], 8, 12, 40
    acknowledged = [0] * writers

    def write(w):
        c = Connection(urls[w % 2])
        for n in range(1, rounds + 1):
            commands = [["set", name % (w, k), n] for k in range(keys)] + [["set", f"shared{n % 5}", w]]
            assert set(replies := c.pipeline(commands)) == {OK}, replies
            acknowledged[w] = n

    def read(url, w, writer):
        c, least, last = Connection(url), 0, False
        while not last:
            last, least = writer.done(), max(least, acknowledged[w])
            replies = c.pipeline(gets(*[name % (w, k) for k in reversed(range(keys))]))
            seen = [least] + [int(value or 0) for _, value in replies]
            assert seen == sorted(seen), seen
            least = seen[1]

    with ThreadPoolExecutor(3 * writers) as pool:
        tasks = [pool.submit(write, w) for w in range(writers)]
        tasks += [pool.submit(read, url, w, tasks[w]) for w in range(writers) for url in urls]
    for task in tasks:
        task.result()


def replies():
    c, escaped = Connection(URL), b"\xff\xfeRESPl\x01x"
    c.pipeline([["rpush", "list", "x"], ["set", "escaped", escaped], ["set", "a", 0, "ex", 100]])
    *valid, invalid = together(
        [["set", "a", 0, "ex", 100], ["set", "a", 1], ["setex", "b", 9000, 2], ["psetex", "c", 7000000, ""]],
        [["select", 1], ["set", "a", 3], ["set", "", 4]],
        [["set", "d", 5, "PX", 5000000], ["set", "e", 6, "EX", 3000]],
        [["set", "f", 7, "ex", 0], ["set", "g", 8], ["setex", "f", "x", 7]])
    assert set(sum(valid, [])) == {OK}, valid
    assert [kind for kind, _ in invalid] == list("-+-"), invalid
    ttls = [int(c.call("ttl", key)[1]) for key in "abcde"]
    assert ttls[0] == -1 and [round(ttl, -3) for ttl in ttls[1:]] == [9000, 7000, 5000, 3000], ttls
    got = together(gets(*"abcafg"), gets("a", "escaped", "list", "b"), [["select", 1], *gets("a", "", "b")])
    assert [[value[:9] if kind == "-" else value for kind, value in each] for each in got] == [
        [b"1", b"2", b"", b"1", None, b"8"], [b"1", escaped, b"WRONGTYPE", b"2"], [b"OK", b"3", b"4", None]], got


def large():
    values = {f"large{n}": b"%d" % n * 900000 for n in range(6)} | {"small": b"1"}
    assert set(Connection(URL).pipeline([["set", *pair] for pair in values.items()])) == {OK}
    for keys in list(values), ["large0"] * 8:
        got = together(gets(*keys), gets("small", "absent"))
        assert got == [[("$", values[key]) for key in keys], [("$", b"1"), ("$", None)]]


def outage(command):
    """Some partitions are down. The first pipeline starts with a key that is up, the second with one that is down."""
    keys = [f"key{n}" for n in range(60)]
    down = [key for key, [(kind, _)] in zip(keys, together(*map(gets, keys))) if kind == "-"]
    up = [key for key in keys if key not in down]
    key_lists = [[up[0], down[0], up[1]], [down[1], up[2]]] + [up[n::3] for n in range(3, 6)]
    pipelines = [[[command, key, *["value"] * (command == "set")] for key in each] for each in key_lists]
    for each, got in zip(key_lists, together(*pipelines)):
        for key, (kind, text) in zip(each, got):
            assert text.startswith(b"TRYAGAIN") if key in down else kind != "-", (key, text)


def behind(pipeline, commands):
    """Sends `commands` behind copies of `pipeline`, and returns the replies of one copy and of `commands`.

    The gateway may read the last connection first, so that one is a copy too.
    """
    first, _, replies, _ = together(pipeline, pipeline, commands, pipeline)
    return first, replies


def refused_writes():
    """The table is full. Each pipeline ends with a pop, so the elements show the order of completion.

    A push is longer than all elements, because it would be accepted in one commit with a pop that frees as much.
    """
    pop = ["lpop", "queue"]
    (*pushes, _), popped = behind([["rpush", "queue", "job" * 20]] * 80 + [pop], [pop])
    assert all(kind == "-" and text.startswith(b"OOM") for kind, text in pushes), pushes
    assert popped == [("$", b"first")], popped


def refused_reads():
    """WATCH keeps INFO from running before SCARD has its reply."""
    assert Connection(URL).call("sadd", "set", "member") == (":", b"1")
    oversized, (size, _, (_, stats)) = behind([["srandmember", "set", -10**8]] * 80,
                                              [["scard", "set"], ["watch", "set"], ["info", "errorstats"]])
    assert all(kind == "-" for kind, _ in oversized) and size == (":", b"1"), (oversized, size)
    assert int(re.search(rb"ERR:count=(\d+)", stats)[1]) < len(oversized), stats


globals()[sys.argv[1]](*sys.argv[3:])
