"""Databases, blocking, publish/subscribe and statistics, on the two gateways $CANTLE_RESP and $RESP_URL.

The class AsInRedis also passes if both are one redis-server.
"""
import os
import random
import re
import socket
import subprocess
import time
import unittest
import urllib.request

import redis8
from resp import Connection, encode

A, B = os.environ["CANTLE_RESP"], os.environ["RESP_URL"]


def plain(reply):
    kind, content = reply
    if isinstance(content, list):
        return [plain(item) for item in content]
    if content is None or kind == "_":
        return None
    return int(content) if kind == ":" else content.decode()


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.005)


def shell(command):
    subprocess.run(["bash", "-ec", command], check=True)


def metric(name):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(os.environ["RESP_METRICS"]) as page:
        return float(re.search(rf"^cantle_gateway_{name} (.*)", page.read().decode(), re.MULTILINE)[1])


class Client(Connection):
    """A command is a list, or a string of words."""

    def send(self, *commands):
        self.socket.sendall(b"".join(encode(c.split() if isinstance(c, str) else c) for c in commands))

    def take(self, count):
        return [plain(self.read()) for _ in range(count)]

    def many(self, *commands):
        self.send(*commands)
        return self.take(len(commands))

    def __call__(self, command):
        return self.many(command)[0]

    def info(self, section):
        return dict(re.findall(r"^([\w|]+):(.*)\r", self("info " + section), re.MULTILINE))

    def close(self):
        self.input.close()
        self.socket.close()


class Case(unittest.TestCase):
    def setUp(self):
        self.a, self.b = self.connect(A), self.connect(B)
        for client in self.a, self.b:
            until(lambda: not re.search("flags=[Pb]", client("client list")))
        self.a("flushall")

    def connect(self, url=B):
        client = Client(url)
        self.addCleanup(client.close)
        client.id = client("client id")
        return client

    def blocked(self, *commands):
        client = self.connect()
        client.send(*commands)
        until(lambda: " flags=b" in self.b(f"client list id {client.id}"))
        return client

    def subscriber(self, *commands):
        client = self.connect()
        client.many(*commands)
        return client

    def expect(self, client, *replies):
        self.assertEqual(client.take(len(replies)), list(replies))


class AsInRedis(Case):
    def test_select_in_multi_applies_only_with_its_block(self):
        self.a.many("set k 0", "multi", "select 1", "set k 1", "select 2", "exec", "set k 2")
        self.a.many("watch k", "append k !", "multi", "select 1", "exec", "multi", "select 0", "discard")
        self.assertEqual(self.a.many("get k", "select 1", "get k", "reset", "get k")[::2], ["2!", "1", "0"])

    def test_each_blocking_command_wakes(self):
        self.a("xgroup create s g $ mkstream")
        for command, write, reply in [
                ("blpop x l 0", "rpush l v", ["l", "v"]), ("brpop l 100", "lpush l v", ["l", "v"]),
                ("blmove l m left left 0", "rpush l v", "v"), ("brpoplpush l n 0", "rename m l", "v"),
                ("blmpop 0 1 l left count 5", "rpush l v w", ["l", ["v", "w"]]),
                ("bzpopmin z 0", "zadd z 1 v", ["z", "v", "1"]), ("bzpopmax z 0", "zadd z 1 v", ["z", "v", "1"]),
                ("bzmpop 0 1 z min", "zadd z 1 v", ["z", [["v", "1"]]]),
                ("xreadgroup group g c block 0 streams s >", "xadd s 1 f v", [["s", [["1-0", ["f", "v"]]]]]),
                ("xread block 0 streams s $", "xadd s 2 f v", [["s", [["2-0", ["f", "v"]]]]])]:
            waiter = self.blocked(command)
            self.a(write)
            self.expect(waiter, reply)

    def test_waiters_are_served_in_arrival_order(self):
        for writer in self.a, self.b:
            waiters = [self.blocked("blpop q 0") for _ in range(12)]
            for batch in range(0, 1), range(1, 9), range(9, 12):
                writer(["rpush", "q", *batch])
                for n in batch:
                    self.expect(waiters[n], ["q", str(n)])

    def test_a_later_pop_does_not_overtake_a_waiter(self):
        self.b("xgroup create s g $ mkstream")
        read = "xreadgroup group g c {} streams s >".format
        for block, push, pops in [
                ("blpop q 0", "rpush q v", ["blpop x q 0.01", "lpop q", "rpoplpush q r", "lmpop 1 q left"]),
                ("bzpopmin z 0", "zadd z 1 v", ["bzpopmax z 0.01", "zpopmin z"]),
                (read("block 0"), "xadd s * f v", [read("block 10"), read("")])]:
            for pop in pops:
                waiter = self.blocked(block)
                self.assertFalse(self.b.many(push, pop)[1], pop)
                self.assertIn("'v'", str(waiter.take(1)))

    def test_a_later_pop_gets_what_the_waiters_leave(self):
        waiters = [self.blocked("blpop q 0") for _ in range(4)]
        self.assertEqual(self.b.many("rpush q 0 1 2 3 4 5", "lpop q", "blpop q 0"), [6, "4", ["q", "5"]])
        for n, waiter in enumerate(waiters):
            self.expect(waiter, ["q", str(n)])
        waiters = [self.blocked("blpop q 0") for _ in range(4)]
        self.assertEqual(self.b.many("rpush q v v v v v", "blpop q 0.001"), [5, ["q", "v"]])
        for waiter in waiters:  # if it closed first, its element could be pushed back during the next test
            self.expect(waiter, ["q", "v"])

    def test_a_semaphore_is_passed_round_in_order(self):
        ring = [self.b] + [self.blocked("blpop q 0") for _ in range(4)]
        for n in range(20):
            holder = ring[n % 5]
            holder.send(f"rpush q {n}", "blpop q 0")
            self.expect(holder, 1)
            self.expect(ring[(n + 1) % 5], ["q", str(n)])

    def test_every_reader_and_one_consumer_per_group_gets_an_entry(self):
        self.a.many("xgroup create s g $ mkstream", "xgroup create s h $")
        first, second, other = (self.blocked(f"xreadgroup group {g} c block 0 streams s >") for g in "ggh")
        readers = [self.blocked(f"xread block 0 streams s {after}") for after in ("9", "$", "$")]
        self.a("xadd s 1 f v")
        for client in first, other, *readers[1:]:
            self.expect(client, [["s", [["1-0", ["f", "v"]]]]])
        self.a("xgroup destroy s g")
        self.assertRegex(second.take(1)[0], "^NOGROUP")

    def test_later_commands_wait_for_a_blocked_one(self):
        waiter = self.blocked("select 3", "rpush q a", "blpop q 0", "blpop q 0", "incr n", "client setname late")
        self.expect(waiter, "OK", 1, ["q", "a"])
        self.assertEqual(self.b.many("rpush q wrong", "select 3", "get n"), [1, "OK", None])
        self.assertNotIn("name=late", self.b("client list"))
        for command in "set q string", "del q", "rpush q b":
            self.b(command)
        self.expect(waiter, ["q", "b"], 1, "OK")

    def test_a_wait_ends_by_timeout_unblock_or_disconnection(self):
        self.assertEqual(self.b.call("blmove", "q", "r", "left", "left", 0.01), ("*", None))
        quiet, loud, killed, gone, last = (self.blocked("blpop q 0", "incr n") for _ in range(5))
        self.assertEqual(self.b(f"client unblock {quiet.id}"), 1)
        self.expect(quiet, None, 1)
        self.assertEqual(self.b.many(f"client unblock {quiet.id}", f"client unblock {loud.id} error"), [0, 1])
        self.expect(loud, "UNBLOCKED client unblocked via CLIENT UNBLOCK", 2)
        self.assertEqual(self.b(f"client kill id {killed.id}"), 1)
        gone.socket.shutdown(socket.SHUT_WR)
        for client in killed, gone:
            self.assertRaises(EOFError, client.read)
        self.a("rpush q job")
        self.expect(last, ["q", "job"], 3)

    def test_messages_arrive_once_and_in_order(self):
        both, shard = self.subscriber("select 4", "subscribe c", "psubscribe [cd]"), self.subscriber("ssubscribe c")
        self.a.many("watch k", "incr k", "multi", "publish c aborted", "exec", "publish e other")
        self.a.many("multi", "publish c 0", "set k v", "spublish c s", "publish c 1", "exec",
                    ["eval", "redis.call('publish', 'c', 2)", 0], *(f"publish c {n}" for n in range(3, 600)))
        self.assertEqual(self.b.many("publish c 600", "pubsub numsub c d", "pubsub numpat", "pubsub shardchannels"),
                         [2, ["c", 1, "d", 0], 1, ["c"]])
        for n in range(601):
            self.expect(both, ["message", "c", str(n)], ["pmessage", "[cd]", "c", str(n)])
        self.expect(shard, ["smessage", "c", "s"])
        self.assertEqual(shard.many("reset", "spublish c s"), ["RESET", 0])

    def test_a_resp3_subscriber_gets_pushes_while_it_runs_commands(self):
        client = self.blocked("hello 3", "subscribe x y", "unsubscribe x y", "blpop q 0")
        self.assertEqual([client.read()[0] for _ in range(5)], list("%>>>>"))
        client = self.subscriber("hello 3", "subscribe pushed")
        client.send("blpop r 0")
        self.a("publish pushed m")
        self.assertEqual(client.read(), (">", [("$", b"message"), ("$", b"pushed"), ("$", b"m")]))
        self.a("rpush r v")
        self.expect(client, ["r", "v"])

    def test_far_expiry_times_read_back_exactly(self):
        self.a.many(f"set a 1 px {2**53 - 1}", f"set b 1 pxat {2**63 - 1}", "incr b", "rename b c",
                    "multi", "hset h f v", "expireat h 1800000000000", "exec")
        self.assertAlmostEqual(self.b("pttl a"), 2**53, delta=300_000)
        self.assertEqual(self.b.many("pexpiretime c", "expiretime h", "expireat h 1800000000001 gt"),
                         [2**63 - 1, 1800000000000, 1])
        self.assertRegex(self.b(f"pexpire a {2**63 - 1}"), "invalid expire time")

    def test_client_reply(self):
        self.b.send("client reply skip", "incr n", "incr n", "client reply off", "incr n", "client reply on", "incr n")
        self.expect(self.b, 2, "OK", 4)

    def test_info_counts(self):
        self.a.many("mset a 1 b 2", "set c 3 ex 9000", "select 5", ["rpush", "paged", *range(9000)], "publish z m")
        self.blocked("blpop q 0")
        self.b.many("config resetstat", "mget a b x", "lpush a 1", "lpush")
        info = self.b.info("all")
        self.assertRegex(info["db0"], "^keys=3,expires=1,")
        self.assertRegex(info["cmdstat_lpush"], "rejected_calls=1,failed_calls=1$")
        expected = {"db5": "keys=1,expires=0,avg_ttl=0", "keyspace_hits": "2", "keyspace_misses": "1", "role": "master",
                    "blocked_clients": "1", "errorstat_WRONGTYPE": "count=1", "total_error_replies": "2"}
        if redis8.is_at(B):
            expected["db5"] += redis8.NEW_KEYSPACE_FIELD
        self.assertEqual({name: info[name] for name in expected}, expected)
        self.assertIn(self.a("memory usage paged"), range(20_000, 200_000))
        self.assertIn("db5:keys=1", self.b.many("multi", "info", "exec")[2][0])


class Gateway(Case):
    def test_a_pop_is_answered_or_undone_whenever_the_client_stops_sending(self):
        start = time.monotonic()
        self.b("incr n")
        commit_time, before = time.monotonic() - start, metric("push_backs_total")

        def attempt():
            self.b.many("del q", "rpush q a b c")
            client = Client(B)
            client.send("blpop q 0", "blpop q 0")
            time.sleep(commit_time * 2 ** random.uniform(-6, 1))
            client.socket.shutdown(socket.SHUT_WR)
            answered = re.findall("[abc]", client.input.read().decode())
            client.close()
            self.assertEqual(answered + self.b("lrange q 0 -1"), list("abc"))
            return metric("push_backs_total") >= before + 6
        until(attempt)
        self.assertEqual(metric("push_back_errors_total"), 0)

    def test_pipelined_blocking_pops_share_a_commit(self):
        self.b(["rpush", "q", *range(101)])
        with subprocess.Popen("partc watch resp --prefix q --json".split(), stdout=subprocess.PIPE, text=True) as watch:
            try:
                until(lambda: "synced" in watch.stdout.readline())
                self.assertEqual(self.b.many(*["blpop q 0"] * 100), [["q", str(n)] for n in range(100)])
                self.b("del q")
                commits = 0
                while '"delete"' not in (event := next(watch.stdout)):
                    commits += '"put"' in event
                self.assertEqual(commits, 1)
            finally:
                watch.kill()

    def test_the_slow_log_has_no_values_and_no_blocked_time(self):
        self.b.many("slowlog reset", "client setname me", ["eval", "for i = 1, 5e6 do end", 1, "key", "secret"])
        entries = self.b("slowlog get -1")
        self.assertIn((["eval", "key", "... (3 more arguments)"], "me"), [(entry[3], entry[5]) for entry in entries])
        self.assertEqual(self.b("latency latest")[0][0], "command")
        self.b("blpop q 0.05")
        self.assertNotIn("blpop", str(self.b("slowlog get -1")))

    def test_a_block_that_fails_leaves_no_database_selected(self):
        replies = self.b.many("multi", "select 1", ["set", "k" * 70000, 1], "exec", "flushdb")
        self.assertRegex(replies[4], "no database")


class Limits(Case):
    def test_a_subscriber_that_does_not_read_is_closed(self):
        stalled, reader = self.subscriber("subscribe big", "psubscribe b*", "psubscribe *g"), self.connect()
        reader("subscribe big")

        def publish():
            self.a(["publish", "big", "x" * 10**6])
            self.expect(reader, ["message", "big", "x" * 10**6])
            return not self.b(f"client list id {stalled.id}")
        until(publish)
        self.assertEqual(metric("subscribers_dropped_total"), 1)

    def test_a_message_may_be_as_large_as_a_request_and_keeps_its_place(self):
        reader = self.subscriber("subscribe large")
        numbers = "".join(f"{n:08}" for n in range(2**21))
        for size in 2**20, 3 * 2**20 + 1, 2**24 - 1000:
            payloads = ["before", numbers[:size], "after"]
            for payload in payloads:
                self.a(["publish", "large", payload])
            for payload in payloads:
                self.expect(reader, ["message", "large", payload])
        payloads = [numbers[:700_000], numbers[1:700_001], "last"]
        self.a.many("multi", *(["publish", "large", payload] for payload in payloads), "exec")
        for payload in payloads:
            self.expect(reader, ["message", "large", payload])
        shard_reader = self.subscriber("ssubscribe large")
        self.a(["spublish", "large", numbers[:2**21]])
        self.expect(shard_reader, ["smessage", "large", numbers[:2**21]])

    def test_sizes(self):
        script = "for i = 1, ARGV[1] do redis.call('publish', 'c', string.rep('x', ARGV[2])) end"
        for command, error in [(["eval", script, 0, 1, 2**24 + 1], "16 MiB"), (["subscribe", "c" * 4097], "4096"),
                               (["eval", script, 0, 2000, 1000], "too many messages"),
                               (["psubscribe", *range(10001)], "10000"), (["subscribe", *range(130000)], "32 MiB")]:
            self.assertIn(error, self.b(command))

    def test_awaited_keys(self):
        command = ["blpop", *range(1000), 0]
        for _ in range(100):
            self.blocked(command)
        self.assertRegex(self.b("blpop q 0"), "^TRYAGAIN .* 100000 keys")

    def test_info_estimates_a_large_table(self):
        for start in range(0, 40000, 2000):
            self.a(["mset", *(n // 2 for n in range(2 * start, 2 * start + 4000))])
        until(lambda: float(self.b.info("default")["keyspace_sampled_ratio"]) < 0.6)
        self.assertIn(int(re.match(r"keys=(\d+)", self.b.info("keyspace")["db0"])[1]), range(38000, 42000))


class Faults(Case):
    def test_waiters_and_subscribers_outlast_each_fault(self):
        faults = os.environ["FAULTS"].strip().splitlines()
        subscriber = self.subscriber("subscribe c")
        waiters = [self.blocked("blpop q 0") for _ in faults]
        self.assertEqual(self.a("pubsub numsub c"), ["c", 1])
        for fault, waiter in zip(faults, waiters):
            with subprocess.Popen(["bash", "-ec", fault]) as process:
                sent = 0
                while process.poll() is None or sent == 0:
                    self.assertEqual(self.a(f"publish c {sent}"), 1)
                    sent += 1
            self.assertEqual(process.returncode, 0)
            self.a(["rpush", "q", fault])
            self.expect(waiter, ["q", fault])
            self.expect(subscriber, *(["message", "c", str(n)] for n in range(sent)))

    def test_a_client_that_gives_up_during_an_outage_takes_no_job(self):
        self.assertEqual(self.b.many("rpush q job", "wait 2 0"), [1, 1])
        client = self.connect()
        shell("cantle-local --dir $CLUSTER_DIR kill p1 p2 p3 --signal STOP")
        try:
            client.send("blmove q taken left left 1")
            self.b("ping")
            client.socket.shutdown(socket.SHUT_WR)
            self.b("ping")
        finally:
            shell("cantle-local --dir $CLUSTER_DIR kill p1 p2 p3 --signal CONT")
        self.assertRaises(EOFError, client.read)
        self.assertEqual(self.a("lrange q 0 -1"), ["job"])


if __name__ == "__main__":
    unittest.main()
