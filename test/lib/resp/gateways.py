"""Discovery, notifications and tracking on three gateways, which it starts and stops on the cluster's table.

It uses TLS and a token if the cluster has them. usage: gateways.py [CLASS...]
"""
import os
import pathlib
import signal
import socket
import subprocess
import threading
import time
import unittest

import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.sentinel import Sentinel

from resp import Connection, encode

SECURITY = {}
if "CANTLE_TLS_CA" in os.environ:
    SECURITY = dict(ssl=True, ssl_ca_certs=os.environ["CANTLE_TLS_CA"],
                    password=pathlib.Path(os.environ["CANTLE_TOKEN_FILE"]).read_text().strip())


def until(condition):
    deadline = time.monotonic() + 120
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.02)
    return result


def shell(command):
    subprocess.run(["bash", "-ec", command], check=True)


GIVEN_PORTS = set()


def free_port():
    """The kernel may offer a port again before its gateway has bound it."""
    while True:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        if port not in GIVEN_PORTS:
            GIVEN_PORTS.add(port)
            return port


class Gateway:
    replica_flags = ("--no-cluster-replica",)

    def __init__(self, *flags, cluster_port=None):
        self.port, self.cluster_port, self.flags = free_port(), cluster_port or free_port(), flags
        self.log = pathlib.Path(f"gateway.{self.port}.log")
        self.start()

    def start(self):
        command = ["respgate", "run", "--listen", f"127.0.0.1:{self.port}", "--announce", "127.0.0.1",
                   "--cluster-listen", f"127.0.0.1:{self.cluster_port}", "--timeout", "60s",
                   *self.replica_flags, *self.flags]
        if SECURITY:
            own = f"{os.environ['CANTLE_LOCAL_DIR']}/tls/respgate"
            command += ["--tls-cert", own + ".pem", "--tls-key", own + ".key"]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        until(lambda: " ready" in self.log.read_text())

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        self.process.wait()

    def client(self, cluster=False, **options):
        return redis.Redis("127.0.0.1", self.cluster_port if cluster else self.port, decode_responses=True,
                           single_connection_client=True, **{**SECURITY, **options})

    def ask(self, *command, cluster=False):
        """Returns the reply as it was sent."""
        connection = self.client(cluster).connection
        connection.send_command(*command)
        return connection.read_response()

    def primary(self):
        return int((self.ask("sentinel", "get-master-addr-by-name", "any") or [0, 0])[1])

    def nodes(self):
        return {row[2][1] for row in self.ask("cluster", "slots", cluster=True)}


class SentinelGateway(Gateway):
    """It has the ports that a site gives it."""
    drain_delay = "0"
    replica_flags = ()

    def __init__(self, *flags, **options):
        self.sentinel_port, self.replica_port, self.cluster_replica_port = free_port(), free_port(), free_port()
        super().__init__("--drain-delay", self.drain_delay, "--sentinel-listen", f"127.0.0.1:{self.sentinel_port}",
                         "--cluster-replica-listen", f"127.0.0.1:{self.cluster_replica_port}",
                         "--replica-listen", f"127.0.0.1:{self.replica_port}", *flags, **options)

    def sentinel(self):
        return redis.Redis("127.0.0.1", self.sentinel_port, decode_responses=True, **SECURITY)

    def primary(self):
        return int((self.sentinel().execute_command("sentinel", "get-master-addr-by-name", "any") or [0, 0])[1])


class ThreeGateways(unittest.TestCase):
    kind = Gateway

    def setUp(self):
        self.gateways = []
        self.addCleanup(self.stop_all)
        for _ in range(3):
            self.gateways.append(self.kind())
            self.settle()
        self.forget_others()
        self.a, self.b, self.c = (gateway.client() for gateway in self.gateways)
        self.a.flushall()

    def forget_others(self):
        """Removes the gateways of earlier tests."""

    def stop_all(self):
        for gateway in self.gateways:
            gateway.process.send_signal(signal.SIGCONT)
            gateway.process.terminate()
        for gateway in self.gateways:
            gateway.process.wait()

    def settle(self):
        ports = {gateway.cluster_port for gateway in self.gateways}
        until(lambda: all(gateway.nodes() >= ports for gateway in self.gateways))

    def primary(self):
        ports = until(lambda: len(found := {gateway.primary() for gateway in self.gateways}) == 1 and found)
        return next(gateway for gateway in self.gateways if gateway.port in ports)

    def cluster_client(self, **options):
        return RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", g.cluster_port) for g in self.gateways],
                            decode_responses=True, **SECURITY, **options)

    def listen(self, client, *patterns):
        self.addCleanup(client.close)  # keeps it alive: redis-py 6 disconnects a client that is garbage-collected
        listener = client.pubsub()
        listener.psubscribe(*patterns)
        for _ in patterns:
            self.assertEqual(listener.get_message(timeout=120)["type"], "psubscribe")
        return lambda count: [(m["channel"], m["data"]) for m in (listener.get_message(timeout=120)
                                                                  for _ in range(count))]

    def track(self):
        """Turns tracking on for the client `a`, and returns the connection that gets its invalidations."""
        self.redirect = self.gateways[0].client(socket_timeout=120)
        self.a.client_tracking_on(self.redirect.client_id())
        target = self.redirect.connection
        target.send_command("subscribe", "__redis__:invalidate")
        target.read_response()
        return target

    def enable_events(self, classes):
        self.a.config_set("notify-keyspace-events", classes)
        self.addCleanup(lambda: self.gateways[0].client().config_set("notify-keyspace-events", ""))


class Discovery(ThreeGateways):
    def test_all_gateways_announce_the_next_primary_and_keep_it(self):
        first = self.primary()
        others = [gateway for gateway in self.gateways if gateway is not first]
        self.assertEqual({int(row[5]) for row in first.ask("sentinel", "sentinels", "mymaster")},
                         {gateway.port for gateway in others})
        listeners = [self.listen(gateway.client(), "+switch-master", "[-+]sdown") for gateway in self.gateways]
        first.ask("ready")  # it then goes on serving for a while
        first.process.terminate()
        heard = [take(2) for take in listeners]
        old, new = (f"127.0.0.1 {gateway.port}" for gateway in (first, others[0]))
        events = [("+sdown", f"master mymaster {old}"), ("+switch-master", f"mymaster {old} {new}")]
        self.assertEqual(heard, [events] * 3)
        with self.assertRaises(redis.ConnectionError):
            while True:
                self.assertEqual(first.primary(), others[0].port)
                time.sleep(0.05)
        first.process.wait()
        first.start()
        self.settle()
        self.assertIsNot(self.primary(), first)

    def test_each_key_is_counted_once_and_served_anywhere(self):
        cluster = self.cluster_client()
        keys = [f"key{n}" for n in range(300)]
        parts = [gateway.client(cluster=True) for gateway in self.gateways]
        self.assertTrue(parts[0].mset(dict.fromkeys(keys, "v")))
        self.assertEqual(sorted(cluster.scan_iter()), sorted(keys))
        self.assertEqual(sorted(sum((part.keys() for part in parts), [])), sorted(keys))
        for part, gateway in zip(parts, self.gateways):
            self.assertEqual({cluster.get_node_from_key(key).port for key in part.keys()}, {gateway.cluster_port})
        self.assertEqual(sum(part.dbsize() for part in parts), len(keys))
        parts[1].flushdb()
        self.assertEqual(self.a.dbsize(), 0)

    def test_only_connections_that_may_not_know_a_new_gateway_are_moved(self):
        old = self.gateways[0].client(cluster=True)
        self.gateways.append(Gateway())
        self.settle()
        key = next(k for k in map(str, range(1000))
                   if self.cluster_client().get_node_from_key(k).port == self.gateways[3].cluster_port)
        with self.assertRaises(redis.ResponseError) as caught:
            old.get(key)
        self.assertRegex(repr(caught.exception),
                         rf"(MOVED |MovedError\(')\d+ 127.0.0.1:{self.gateways[3].cluster_port}")
        self.assertIsNone(self.gateways[0].client(cluster=True).get(key))
        old.execute_command("cluster", "slots")
        self.assertIsNone(old.get(key))


class SiteGateways(ThreeGateways):
    kind = SentinelGateway

    def forget_others(self):
        until(lambda: self.gateways[0].sentinel().execute_command("sentinel", "reset", "*")
              and all(len(self.listed(gateway)) == 6 for gateway in self.gateways))

    def listed(self, gateway):
        lines = gateway.ask("cluster", "nodes", cluster=True).splitlines()
        return {line.split()[0]: line.split()[2:] for line in lines}


class Ports(SiteGateways):
    def test_each_port_has_one_role(self):
        primary = self.primary()
        sentinel, data = primary.sentinel(), primary.client()
        self.assertEqual(sentinel.info()["redis_mode"], "sentinel")
        self.assertEqual(sentinel.info()["master0"], dict(name="mymaster", status="ok", slaves=2, sentinels=3,
                                                          address=f"127.0.0.1:{primary.port}"))
        self.assertEqual(sentinel.execute_command("role"), ["sentinel", ["mymaster"]])
        self.assertEqual(data.info()["redis_mode"], "standalone")
        self.assertRaisesRegex(redis.ResponseError, f"unknown command.*port {primary.port}", sentinel.get, "k")
        self.assertRaisesRegex(redis.ResponseError, f"unknown command.*port {primary.sentinel_port}",
                               data.sentinel_masters)
        self.assertRaisesRegex(redis.ResponseError, "no keys", sentinel.client_tracking_on, bcast=True)

        heard_by_watcher = self.listen(sentinel, "*")
        self.assertEqual(data.publish("chat", "private"), 0)
        heard_by_application = self.listen(data, "*")
        next(gateway for gateway in self.gateways if gateway is not primary).stop()
        self.assertEqual(heard_by_watcher(1)[0][0], "+sdown")
        data.publish("chat", "public")
        self.assertEqual(heard_by_application(1), [("chat", "public")])

    def test_the_other_gateways_are_replicas(self):
        primary = self.primary()
        others = [gateway for gateway in self.gateways if gateway is not primary]
        finder = Sentinel([("127.0.0.1", primary.sentinel_port)], sentinel_kwargs=SECURITY, **SECURITY)
        self.assertCountEqual(finder.discover_slaves("mymaster"), [("127.0.0.1", g.replica_port) for g in others])
        finder.master_for("mymaster").set("k", "v")
        reader = finder.slave_for("mymaster")
        self.assertEqual(reader.get("k"), b"v")
        self.assertEqual(reader.execute_command("role")[:3], [b"slave", b"127.0.0.1", primary.port])
        self.assertEqual(reader.info("replication")["role"], "slave")
        self.assertEqual(others[0].client().info("replication")["role"], "master")
        others[0].stop()
        until(lambda: finder.discover_slaves("mymaster") == [("127.0.0.1", others[1].replica_port)])
        self.assertEqual(len(primary.sentinel().sentinel_slaves("mymaster")), 2)

    def test_a_name_that_only_the_lost_gateway_answered_gets_its_events(self):
        primary = self.primary()
        watcher = next(gateway for gateway in self.gateways if gateway is not primary)
        self.assertEqual(primary.sentinel().sentinel_get_master_addr_by_name("orders")[1], primary.port)
        self.assertIsNone(primary.sentinel().sentinel_get_master_addr_by_name("two words"))
        take = self.listen(watcher.sentinel(), "+switch-master")
        primary.stop(signal.SIGKILL)
        self.assertEqual([data.split()[0] for _, data in take(3)], ["mymaster", "any", "orders"])

    def test_a_name_is_answered_and_gets_its_events_after_many_others(self):
        primary = self.primary()
        watcher = next(gateway for gateway in self.gateways if gateway is not primary)
        sentinel = primary.sentinel()
        for name in [*map(str, range(70)), "orders"]:
            self.assertEqual(sentinel.sentinel_get_master_addr_by_name(name)[1], primary.port)
        take = self.listen(watcher.sentinel(), "+switch-master")
        primary.stop()
        self.assertEqual(take(65)[-1][1].split()[0], "orders")

    def test_a_node_stays_listed_until_it_is_forgotten(self):
        first, second, third = self.gateways
        node = third.ask("cluster", "myid", cluster=True)
        self.assertRaisesRegex(redis.ResponseError, "is running", first.ask, "cluster", "forget", node, cluster=True)
        for how in signal.SIGTERM, signal.SIGKILL:
            third.stop(how)
            until(lambda: self.listed(first)[node] == "master,fail - 0 0 0 disconnected".split())
            second.stop()
            second.start()
            self.assertIn(node, self.listed(second))
            self.assertIn("cluster_known_nodes:6", second.ask("cluster", "info", cluster=True))
            third.start()
            self.settle()
            self.assertEqual(self.listed(first)[node][0], "master")
        third.stop()
        until(lambda: "fail" in self.listed(first)[node][0])
        first.ask("cluster", "forget", node, cluster=True)
        self.assertNotIn(node, self.listed(first))
        until(lambda: node not in self.listed(second))

    def test_each_node_accepts_a_change_of_functions_once(self):
        def on_each(*command):
            replies = [gateway.ask("function", *command, cluster=True) for gateway in self.gateways]
            for gateway in self.gateways:
                self.assertRaises(redis.ResponseError, gateway.ask, "function", *command, cluster=True)
            return replies

        code = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)"
        for _ in range(2):
            self.assertEqual(on_each("load", code), ["shop"] * 3)
            self.assertEqual(self.a.fcall("answer", 0), 42)
            payload = redis.Redis("127.0.0.1", self.gateways[0].port, **SECURITY).function_dump()
            self.assertEqual(on_each("delete", "shop"), ["OK"] * 3)
        self.assertEqual(on_each("restore", payload), ["OK"] * 3)
        self.gateways[0].ask("function", "delete", "shop", cluster=True)
        self.gateways[0].ask("function", "load", code, cluster=True)
        self.a.function_load(code + " -- another version", replace=True)
        self.assertRaisesRegex(redis.ResponseError, "already exists", self.gateways[1].ask, "function", "load", code,
                               cluster=True)
        self.a.function_flush()


class Counts(ThreeGateways):
    def test_a_crashed_gateway_is_no_longer_counted(self):
        self.b.client_setname("worker")
        take = self.listen(self.b, "news")
        self.assertEqual((self.a.publish("news", "m"), take(1)), (1, [("news", "m")]))
        worker = next(client for client in self.c.client_list() if client["name"] == "worker")
        with self.assertRaisesRegex(redis.ResponseError, "another gateway"):
            self.c.client_kill_filter(_id=worker["id"])
        self.gateways[1].stop(signal.SIGKILL)
        until(lambda: self.a.publish("news", "m") == 0)
        self.assertNotIn("worker", [client["name"] for client in self.c.client_list()])

    def test_a_paused_gateway_is_counted_again(self):
        take = self.listen(self.b, "news")
        self.gateways[1].process.send_signal(signal.SIGSTOP)
        until(lambda: len(self.gateways[0].nodes()) == 2)
        self.listen(self.c, "other")(0)  # rewrites the record of the patterns
        self.gateways[1].process.send_signal(signal.SIGCONT)
        until(lambda: self.a.publish("news", "m") == 1)
        self.assertEqual(take(1), [("news", "m")])


class Restarts:
    """Tests of a gateway's restart, for gateways with a cluster replica port."""

    def test_a_shard_channel_is_unsubscribed_when_its_slot_returns(self):
        self.gateways[2].stop()
        until(lambda: all(self.gateways[2].cluster_port not in gateway.nodes() for gateway in self.gateways[:2]))
        old = RedisCluster("127.0.0.1", self.gateways[0].cluster_port)
        subscribers = {}
        for channel in (f"room{n}" for n in range(30)):
            subscribers[channel] = Connection(f"redis://127.0.0.1:{old.get_node_from_key(channel).port}")
            self.assertEqual(subscribers[channel].call("ssubscribe", channel)[1][2], (":", b"1"))
        self.gateways[2].start()
        self.settle()
        new = self.cluster_client()
        moved = {c for c in subscribers if new.get_node_from_key(c).port == self.gateways[2].cluster_port}
        self.assertTrue(0 < len(moved) < len(subscribers))
        for channel, subscriber in subscribers.items():
            self.a.execute_command("spublish", channel, "m")
            kind, name, last = (value for _, value in subscriber.read()[1])
            self.assertEqual((kind, name.decode(), last),
                             (b"sunsubscribe", channel, b"0") if channel in moved else (b"smessage", channel, b"m"))
        for channel in moved:
            self.assertEqual(subscribers[channel].call("ping"), ("+", b"PONG"))

    def test_a_client_that_started_during_a_restart_covers_every_key_once(self):
        self.enable_events("E$")
        self.gateways[2].stop()
        until(lambda: all(self.gateways[2].cluster_port not in gateway.nodes() for gateway in self.gateways[:2]))
        old = RedisCluster("127.0.0.1", self.gateways[0].cluster_port, decode_responses=True)
        primaries = [node.redis_connection for node in old.get_primaries()]
        listeners = [self.listen(primary, "__keyevent@*", "end") for primary in primaries]
        self.gateways[2].start()
        self.settle()
        keys = {f"key{n}" for n in range(200)}
        self.a.mset(dict.fromkeys(keys, 1))
        self.a.publish("end", "")
        heard = [key for primary, take in zip(primaries, listeners) for _, key in take(primary.dbsize() + 1)]
        self.assertCountEqual(heard, [*keys, "", "", ""])
        self.assertCountEqual(old.scan_iter(), keys)
        old.flushall()
        self.assertEqual(self.a.dbsize(), 0)

    def test_a_client_that_started_while_two_gateways_were_down_misses_no_key(self):
        first, others = self.gateways[0], self.gateways[1:]
        for gateway in others:
            gateway.stop()
        until(lambda: first.ask("cluster", "nodes", cluster=True).count(",fail") == 4)
        old_ports = first.nodes()
        kept = Connection(f"redis://127.0.0.1:{first.cluster_port}")
        kept.call("cluster", "slots")
        old = RedisCluster("127.0.0.1", first.cluster_port, decode_responses=True)
        for gateway in others:
            gateway.start()
        self.settle()
        keys = {f"key{n}" for n in range(200)}
        self.a.mset(dict.fromkeys(keys, 1))

        self.assertRegex(repr(kept.call("scan", 0)), "CLUSTERDOWN")
        self.assertEqual(kept.call("scan", 0)[0], "*")
        opened_later = [Connection(f"redis://127.0.0.1:{port}") for port in old_ports]
        self.assertRegex(repr([node.call("dbsize") for node in opened_later]), "CLUSTERDOWN")
        self.assertEqual(set(old.scan_iter()), keys)  # it reloads the slots by itself
        self.assertCountEqual(self.cluster_client().scan_iter(), keys)
        self.assertEqual([node.call("flushall") for node in opened_later], [("+", b"OK")] * 2)
        self.assertEqual(self.a.dbsize(), 0)


class Shards(Restarts, SiteGateways):
    def test_a_replica_redirects_all_but_the_reads_that_it_is_asked_to_serve(self):
        replica = redis.Redis("127.0.0.1", self.gateways[0].cluster_replica_port, single_connection_client=True)
        role, _, port = replica.execute_command("role")[:3]
        self.assertEqual((role, replica.info("replication")["role"]), (b"slave", "master"))
        cluster = self.cluster_client()
        key = next(k for k in map(str, range(1000)) if cluster.get_node_from_key(k).port == port)

        def is_moved(*command):
            try:
                replica.execute_command(*command)
            except redis.ResponseError as error:
                return str(error).endswith(f"127.0.0.1:{port}")

        until(lambda: is_moved("get", key))
        cluster.set(key, "v")
        replica.execute_command("readonly")
        self.assertEqual(replica.get(key), b"v")
        until(lambda: is_moved("set", key, "w"))


class DefaultGateway(Gateway):
    replica_flags = ()

    def __init__(self, *flags, **options):
        super().__init__("--drain-delay", "0", *flags, **options)


class DefaultShards(Restarts, ThreeGateways):
    kind = DefaultGateway

    def forget_others(self):
        until(lambda: self.gateways[0].ask("sentinel", "reset", "*") and all(
            len(gateway.ask("cluster", "nodes", cluster=True).splitlines()) == 6 for gateway in self.gateways))

    def test_a_gateway_starts_although_its_usual_replica_port_is_taken(self):
        port = until(lambda: (port := free_port()) < 60000 and port)
        with socket.socket() as taken:
            try:
                taken.bind(("127.0.0.1", port + 2000))
                taken.listen()
            except OSError:
                pass  # by another program
            self.gateways.append(DefaultGateway(cluster_port=port))
        self.assertIn("cluster_replica_port_unavailable", self.gateways[3].log.read_text())
        until(lambda: len(self.gateways[0].ask("cluster", "nodes", cluster=True).splitlines()) == 8)


class ForgetfulGateway(SentinelGateway):
    def __init__(self):
        super().__init__("--forget-after", "2s")


class Forgetting(SiteGateways):
    kind = ForgetfulGateway

    def test_a_stopped_gateway_and_an_unused_name_are_forgotten(self):
        first, second, third = self.gateways
        take = self.listen(second.sentinel(), "+switch-master")
        for gateway, name in (second, "heard"), (third, "typo"):
            gateway.sentinel().sentinel_get_master_addr_by_name(name)
        third.stop()
        until(lambda: len(self.listed(first)) == 4)
        self.assertEqual(len(first.sentinel().sentinel_sentinels("mymaster")), 1)
        roster = ["partc", "scan", "resp", "--stored", "-o", "tsv"]
        until(lambda: b"typo" not in subprocess.run(roster, check=True, capture_output=True).stdout)
        first.stop()
        self.assertEqual([data.split()[0] for _, data in take(2)], ["mymaster", "heard"])


class SlowlyStopping(SentinelGateway):
    drain_delay = "20s"


class Moving(SiteGateways):
    kind = SlowlyStopping

    def stop_all(self):
        for gateway in self.gateways:
            gateway.stop(signal.SIGKILL)

    def test_clients_are_sent_away_before_a_gateway_stops(self):
        primary = self.primary()
        cluster = self.cluster_client()
        key = next(k for k in map(str, range(1000)) if cluster.get_node_from_key(k).port == primary.cluster_port)
        take = self.listen(primary.sentinel(), "+switch-master")
        primary.process.terminate()
        announced = int(take(1)[0][1].split()[-1])
        self.assertEqual([gateway.primary() for gateway in self.gateways], [announced] * 3)
        connection = Connection(f"redis://127.0.0.1:{primary.cluster_port}")
        moved = until(lambda: connection.call("get", key)[1])
        self.assertIn(int(moved.split(b":")[1]), [gateway.cluster_replica_port for gateway in self.gateways])


class Failover(SiteGateways):
    """Only the clients' timeouts are set. As applications do, the writer goes on after an error."""

    def write_through_faults(self, client, victim):
        acknowledged, done = [], threading.Event()

        def write():
            for n in range(10**9):
                try:
                    client.set(f"key{n}", n)
                    acknowledged.append(n)
                except (redis.RedisError, redis.exceptions.RedisClusterException):
                    time.sleep(0.05)
                if done.is_set():
                    return

        def resumes():
            start, count = time.monotonic(), len(acknowledged)
            until(lambda: len(acknowledged) > count + 100)
            return round(time.monotonic() - start, 1)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            for gateway, how in [(gateway, signal.SIGTERM) for gateway in self.gateways] + [(None, signal.SIGKILL)]:
                resumes()
                gateway = gateway or victim()
                gateway.stop(how)
                print(how.name, resumes(), "s")
                gateway.start()
                self.settle()
            silent = victim()
            silent.process.send_signal(signal.SIGSTOP)
            print("SIGSTOP", resumes(), "s")
            silent.process.send_signal(signal.SIGCONT)
            resumes()
        finally:
            done.set()
            writer.join()
        reader = self.gateways[0].client()
        self.assertEqual(reader.mget([f"key{n}" for n in acknowledged]), list(map(str, acknowledged)))

    def test_sentinel(self):
        options = dict(SECURITY, socket_timeout=1)
        sentinel = Sentinel([("127.0.0.1", each.sentinel_port) for each in self.gateways], sentinel_kwargs=options)
        self.write_through_faults(sentinel.master_for("mymaster", **options), self.primary)

    def test_cluster(self):
        client = self.cluster_client(socket_timeout=1)
        if redis.VERSION < (4, 4):  # it cannot open a connection while it reloads the slots
            options = dict(SECURITY, socket_timeout=1, decode_responses=True)
            nodes = [ClusterNode("127.0.0.1", port, redis_connection=redis.Redis("127.0.0.1", port, **options))
                     for port in (gateway.cluster_port for gateway in self.gateways)]
            client = RedisCluster(startup_nodes=nodes, dynamic_startup_nodes=False, **options)
        self.write_through_faults(client, lambda: self.gateways[0])


class Changes(ThreeGateways):
    def test_events_start_on_every_gateway_and_include_expiry(self):
        self.b.set("before", 1)
        take = self.listen(self.c, "__keyevent@0__:*")
        self.enable_events("EA")
        self.b.set("short", 1, px=100)
        self.assertEqual(take(3), [(f"__keyevent@0__:{name}", "short") for name in ("set", "expire", "expired")])
        self.b.set("short", 1, px=1)
        time.sleep(0.02)
        self.b.set("short", 2)
        heard = [channel[15:] for channel, _ in take(4)]
        self.assertEqual((sorted(heard[:3]), heard[3]), (["expire", "expired", "set"], "set"))
        self.assertIn("keyspace_events_off", self.gateways[2].log.read_text())

    def test_a_key_that_is_written_again_still_reports_its_expiry(self):
        take = self.listen(self.c, "__keyevent@0__:expired")
        self.enable_events("Ex")
        keys = [f"online:{n}" for n in range(40)]  # enough for the gateway to start predicting them
        for key in keys:
            self.b.set(key, 1, px=1)
            self.b.set("hits", 1, px=1)
            time.sleep(0.01)
            self.b.set(key, 1)
            self.assertEqual(self.b.incr("hits"), 1)
        self.assertCountEqual([key for _, key in take(2 * len(keys))], keys + ["hits"] * len(keys))

    def test_each_expiry_precedes_the_next_write(self):
        take = self.listen(self.c, "__keyevent@0__:expired", "__keyevent@0__:mset", "__keyevent@0__:set")
        self.enable_events("E$x")
        for n in range(30):
            keys = [f"{n}:a", f"{n}:b", f"{n}:c"]
            self.b.eval("for _, key in ipairs(KEYS) do redis.call('incr', key); redis.call('pexpire', key, 1) end",
                        3, *keys)
            time.sleep(0.003)
            self.b.mset(dict.fromkeys(keys, 1))
            heard = take(6)
            for key in keys:
                self.assertEqual([channel[15:] for channel, name in heard if name == key], ["expired", "set"])

    def test_a_write_without_an_event_does_not_move_an_expiry_at_a_paused_gateway(self):
        self.enable_events("E$x")
        take = self.listen(self.c, "__keyevent@0__:*")
        keys = [f"key{n}" for n in range(10)]
        self.gateways[2].process.send_signal(signal.SIGSTOP)
        for key in keys:
            self.b.set(key, 1, px=1)
            until(lambda: not self.b.exists(key))
            self.b.rpush(key, "the class l is off")
            self.b.set(key, 2)
        self.gateways[2].process.send_signal(signal.SIGCONT)
        heard = take(3 * len(keys))
        for key in keys:
            self.assertEqual([channel[15:] for channel, name in heard if name == key], ["set", "expired", "set"])

    def test_config_set_accepts_a_value_that_is_in_effect(self):
        self.assertTrue(self.a.config_set("maxmemory-policy", "NoEviction"))
        self.assertRaisesRegex(redis.ResponseError, "cannot be changed from 'noeviction'",
                               self.a.config_set, "maxmemory-policy", "allkeys-lru")

    def test_cluster_subscribers_get_each_event_once(self):
        self.enable_events("E$")
        parts = [gateway.client(cluster=True) for gateway in self.gateways]
        listeners = [self.listen(part, "__keyevent@*", "end") for part in parts]
        self.a.mset({f"key{n}": 1 for n in range(60)})
        self.a.publish("end", "")
        for part, take in zip(parts, listeners):
            self.assertCountEqual([key for _, key in take(part.dbsize() + 1)], part.keys() + [""])

    def test_a_redirected_client_hears_of_any_writer_and_of_expiry(self):
        target = self.track()
        self.b.set("short", 1, px=1500)
        self.a.get("native")
        shell("partc put resp native 1")
        self.assertEqual(target.read_response()[2], ["native"])
        while self.a.get("short"):
            self.assertEqual(target.read_response()[2], ["short"])


class Tracking(ThreeGateways):
    """A write of the key `end` by another client shows that no further invalidation is on its way."""

    def start(self, *options):
        self.reader = Connection(f"redis://127.0.0.1:{self.gateways[0].port}")
        self.reader.call("hello", 3)
        self.assertEqual(self.reader.call("client", "tracking", "on", *options), ("+", b"OK"))

    def pushes_of(self, *command):
        """Returns the lists of keys that are invalidated after the command's reply and before that of the next."""
        self.assertNotIn(self.reader.call(*command)[0], ">-")
        self.reader.socket.sendall(encode(["get", "{t}end"]))
        pushes = []
        while (reply := self.reader.read())[0] == ">":
            pushes.append([key.decode() for _, key in reply[1][1][1]])
        return pushes

    def assert_quiet(self):
        self.b.set("{t}end", 1)
        self.assertEqual(self.reader.read()[1][1], ("*", [("$", b"{t}end")]))

    def test_a_client_is_told_once_of_its_own_write(self):
        self.start()
        for n in range(30):
            self.pushes_of("get", "{t}k")
            self.assertEqual(self.pushes_of(*(["set", "{t}k", n] if n % 2 == 0 else ["del", "{t}k"])), [["{t}k"]])
            self.assertEqual(self.pushes_of("get", "{t}k"), [])
            self.assert_quiet()

    def test_a_write_through_the_same_gateway_is_told_before_the_next_reply(self):
        self.start()
        for n in range(30):
            self.pushes_of("get", "k")
            self.a.incr("k")
            self.assertEqual((self.reader.call("ping")[1][1], self.reader.read()[1]), (("*", [("$", b"k")]), b"PONG"))
        self.a.flushall()
        while self.reader.read()[1][1][0] != "_":
            pass

    def test_a_redirection_is_broken_as_soon_as_its_target_quits(self):
        target = Connection(f"redis://127.0.0.1:{self.gateways[0].port}")
        self.start("redirect", target.call("client", "id")[1])
        self.pushes_of("get", "k")
        target.call("quit")
        self.a.incr("k")
        self.assertEqual(self.reader.call("ping")[1][0], ("$", b"tracking-redir-broken"))

    def test_the_keys_of_a_prefix_share_a_message(self):
        self.start("bcast", "prefix", "a", "prefix", "b", "prefix", "{t}")
        for n in range(10):
            self.assertEqual(self.pushes_of("mset", "a1", n, "b1", n, "a2", n, "c", n), [["a1", "a2"], ["b1"]])
            self.assertEqual(self.pushes_of("set", "{t}own", n), [["{t}own"]])
            self.assert_quiet()
            self.b.mset({"{t}1": n, "{t}2": n})
            self.assertEqual(self.reader.read()[1][1], ("*", [("$", b"{t}1"), ("$", b"{t}2")]))

    def test_noloop_hides_only_the_clients_own_writes(self):
        for options in ["noloop"], ["bcast", "noloop"]:
            self.start(*options)
            for n in range(10):
                self.pushes_of("get", "{t}k")
                self.assertEqual(self.pushes_of("set", "{t}k", n), [])
                self.assert_quiet()

    def test_noloop_reports_a_write_that_races_with_its_own(self):
        self.start("bcast", "noloop")
        other = Connection(f"redis://127.0.0.1:{self.gateways[0].port}")
        for n in range(40):
            other.socket.sendall(encode(["incr", "{t}k"]))
            self.reader.socket.sendall(encode(["incr", "{t}k"]))
            self.assertCountEqual([self.reader.read()[0] for _ in range(2)], ":>")
            other.read()
            self.b.set("{t}end", n)
            while self.reader.read()[1][1] != ("*", [("$", b"{t}end")]):
                pass


class Large(ThreeGateways):
    def test_a_large_command_has_all_its_events(self):
        self.enable_events("KE$")
        take = self.listen(self.c, "__keyevent@*")
        keys = [f"{n}:".ljust(100, "k") for n in range(12000)]
        self.b.mset(dict.fromkeys(keys, 1))
        self.assertEqual(sorted(key for _, key in take(len(keys))), sorted(keys))

    def test_a_script_flushes_a_group_of_a_busy_table(self):
        for part in range(12):
            self.a.eval("for i = 1, 1e4 do redis.call('set', (i % 500 == 0 and 'menu:' or 'post:') .. ARGV[1] .. ':' "
                        ".. i, i) end", 0, part)
        done = threading.Event()
        writer = threading.Thread(target=lambda: [self.b.incr("busy") for _ in iter(done.is_set, True)])
        writer.start()
        try:
            deleted = self.a.eval("""
                local page, count = {'0'}, 0
                repeat
                  page = redis.call('scan', page[1], 'match', 'menu:*')
                  for _, key in ipairs(page[2]) do count = count + redis.call('del', key) end
                until page[1] == '0'
                return count""", 0)
        finally:
            done.set()
            writer.join()
        self.assertEqual((deleted, self.c.keys("menu:*")), (240, []))


class Faults(ThreeGateways):
    def test_no_change_is_missed(self):
        self.a.config_set("notify-keyspace-events", "E$")
        take, target = self.listen(self.c, "__keyevent@*"), self.track()
        tool = f"cantle-local --dir {os.environ['CANTLE_LOCAL_DIR']}"
        for step, fault in enumerate([f"{tool} kill p1", f"{tool} start p1; {tool} kill p2",
                                      f"{tool} start p2; splitter split resp key:3:0"]):
            keys = [f"{step + 1}:{n}" for n in range(40)]
            self.a.mget(keys)
            with subprocess.Popen(["bash", "-ec", fault]) as process:
                for key in keys:
                    self.b.set(key, 1)
                    time.sleep(0.02)
            self.assertEqual(process.returncode, 0)
            self.assertEqual([key for _, key in take(len(keys))], keys)
            self.assertCountEqual([target.read_response()[2][0] for _ in keys], keys)
        shell("zkctl table drop resp --accept-loss")
        self.assertRaises(redis.ConnectionError, target.read_response)


if __name__ == "__main__":
    unittest.main()
