"""One observer watches Redis and then gateways through a kill, a return, a drain, an addition and a removal.

cantle-redis(7) lists the differences that it ignores. usage: topologies.py Sentinels|Clusters
"""
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

import redis
from redis.crc import key_slot

from gateways import SentinelGateway, free_port, until

HOSTS, WATCHED = 4, 2  # The last host is added and removed. The observer's host never fails.
FAILURE_MS = 5000      # long enough for a loaded machine


def ask(port, *command):
    """Returns the reply as it was sent, or the text of its error."""
    connection = redis.Connection("127.0.0.1", port, decode_responses=True)
    try:
        connection.send_command(*command)
        return connection.read_response()
    except (redis.ResponseError, redis.ConnectionError) as error:
        return f"error {error}"
    finally:
        connection.disconnect()


def fields(flat):
    return dict(zip(flat[::2], flat[1::2]))


class Gateways:
    """Their cluster ports grow with the host's number, so each has the replica of the one before."""

    def __init__(self, test):
        self.hosts = []
        self.cluster_ports = sorted(until(lambda: len(p := {free_port() for _ in range(HOSTS)}) == HOSTS and p))
        test.addCleanup(lambda: [gateway.stop(signal.SIGKILL) for gateway in self.hosts])
        for _ in range(HOSTS - 1):
            self.add()

    def add(self):
        self.hosts.append(SentinelGateway(cluster_port=self.cluster_ports[len(self.hosts)]))
        until(lambda: self.hosts[-1].cluster_port in self.hosts[0].nodes())

    def stop(self, host, how):
        self.hosts[host].stop(how)

    def restart(self, host):
        self.hosts[host].start()

    def ports(self, host):
        each = self.hosts[host]
        return dict(data=[each.port, each.replica_port], sentinel=[each.sentinel_port], home=[each.cluster_port],
                    spare=[each.cluster_replica_port])

    def remove(self):
        node = ask(self.hosts[-1].cluster_port, "cluster", "myid")
        self.stop(-1, signal.SIGTERM)
        until(lambda: ask(self.hosts[WATCHED].cluster_port, "cluster", "forget", node) == "OK")


class RedisHosts:
    """Each host runs one process of each of two kinds."""

    def __init__(self, test, *kinds):
        self.dir = pathlib.Path(tempfile.mkdtemp(dir="."))
        self.hosts, self.kinds, self.processes = [], kinds, {}
        test.addCleanup(lambda: [self.stop(host, signal.SIGKILL) for host in range(len(self.hosts))])

    def create(self, *settings):
        self.hosts.append({kind: free_port() for kind in self.kinds})
        for port, text in zip(self.hosts[-1].values(), settings):
            (self.dir / str(port)).mkdir()
            (self.dir / str(port) / "conf").write_text(f"port {port}\nbind 127.0.0.1\nlogfile log\n{text}\n")

    def start(self, host, *data_flags):
        for kind, port in self.hosts[host].items():
            flags = ["--save", "", "--repl-diskless-sync-delay", "0", *data_flags]
            flags = ["--sentinel"] if kind == "sentinel" else flags
            self.processes[port] = subprocess.Popen(["redis-server", "conf", *flags], cwd=self.dir / str(port))
            until(lambda: ask(port, "ping") == "PONG")

    def stop(self, host, how):
        for port in self.hosts[host].values():
            self.processes[port].send_signal(how)
        for port in self.hosts[host].values():
            self.processes[port].wait()

    def ports(self, host):
        return {kind: [port] for kind, port in self.hosts[host].items()}


class RedisSentinels(RedisHosts):
    """As with gateways, the replica that has run longest is promoted. Only the observed Sentinel starts failovers."""

    def __init__(self, test):
        super().__init__(test, "data", "sentinel")
        self.primary, self.starts = None, 0
        for _ in range(HOSTS - 1):
            self.add()

    def add(self):
        host = len(self.hosts)
        self.create("", "")
        self.primary = self.primary or self.hosts[0]["data"]
        with (self.dir / str(self.hosts[host]["sentinel"]) / "conf").open("a") as conf:
            conf.write(f"sentinel monitor mymaster 127.0.0.1 {self.current_primary()} 1\n"
                       f"sentinel down-after-milliseconds mymaster {FAILURE_MS if host == WATCHED else 600000}\n")
        self.restart(host)

    def current_primary(self):
        if self.starts < HOSTS - 1:
            return self.primary
        return int(ask(self.hosts[WATCHED]["sentinel"], "sentinel", "get-master-addr-by-name", "mymaster")[1])

    def restart(self, host):
        primary, own = self.current_primary(), self.hosts[host]["data"]
        self.starts += 1
        self.start(host, "--replica-priority", str(self.starts),
                   *([] if primary == own else ["--replicaof", "127.0.0.1", str(primary)]))
        until(lambda: primary == own or "master_link_status:up" in ask(own, "info", "replication"))

    def remove(self):
        self.stop(-1, signal.SIGTERM)
        until(lambda: "connected_slaves:2" in ask(self.current_primary(), "info", "replication"))
        ask(self.hosts[WATCHED]["sentinel"], "sentinel", "reset", "*")


class RedisCluster(RedisHosts):
    """It does by hand what gateways do by themselves: failing back, moving slots and assigning replicas."""

    def __init__(self, test):
        super().__init__(test, "home", "spare")
        for _ in range(HOSTS - 1):
            self.join()
        for host, (first, last) in enumerate([(0, 5000), (5001, 10000), (10001, 16383)]):
            ask(self.hosts[host]["home"], "cluster", "addslotsrange", first, last)
        self.pair(HOSTS - 1)

    def nodes(self):
        return [port for host in self.hosts for port in host.values() if self.processes[port].poll() is None]

    def join(self):
        self.create(*(f"cluster-enabled yes\ncluster-port {free_port()}\ncluster-node-timeout {FAILURE_MS}\n"
                      "cluster-replica-validity-factor 0\ncluster-allow-replica-migration no\n"
                      "repl-ping-replica-period 1" for _ in range(2)))
        self.start(-1)
        first = self.hosts[0]["home"]
        for port in self.hosts[-1].values():
            ask(port, "cluster", "meet", "127.0.0.1", first, ask(first, "config", "get", "cluster-port")[1])
        ids = [ask(port, "cluster", "myid") for port in self.nodes()]
        until(lambda: all(each in ask(port, "cluster", "nodes") for port in self.nodes() for each in ids))

    def pair(self, count):
        for host in range(count):
            primary = ask(self.hosts[(host - 1) % count]["home"], "cluster", "myid")
            until(lambda: ask(self.hosts[host]["spare"], "cluster", "replicate", primary) == "OK")

    def move_last_slot(self, host):
        owner = ask(self.hosts[host]["home"], "cluster", "myid")
        ask(self.hosts[host]["home"], "cluster", "setslot", 16383, "importing",
            ask(self.hosts[5 - host]["home"], "cluster", "myid"))
        for each in [self.hosts[host], *self.hosts]:
            ask(each["home"], "cluster", "setslot", 16383, "node", owner)

    def restart(self, host):
        self.start(host)
        home = self.hosts[host]["home"]
        until(lambda: "master_link_status:up" in ask(home, "info", "replication"))
        until(lambda: not any("fail" in ask(port, "cluster", "nodes") for port in self.nodes()))
        until(lambda: ask(home, "cluster", "failover") != "OK")

    def add(self):
        self.join()
        self.move_last_slot(3)
        self.pair(HOSTS)

    def remove(self):
        self.move_last_slot(2)
        self.pair(HOSTS - 1)
        ids = [ask(port, "cluster", "myid") for port in self.hosts[-1].values()]
        self.stop(-1, signal.SIGTERM)
        for port in self.nodes():
            for each in ids:
                until(lambda: ask(port, "cluster", "forget", each) == "OK")


def steps(site):
    """Yields each step's name, the number of hosts, those that are down, and the one with the Sentinel primary."""
    yield "start", 3, set(), 0
    site.stop(0, signal.SIGKILL)
    yield "kill", 3, {0}, 1
    site.restart(0)
    yield "return", 3, set(), 1
    site.stop(1, signal.SIGTERM)
    yield "drain", 3, {1}, 2
    site.restart(1)
    yield "second return", 3, set(), 2
    site.add()
    yield "addition", 4, set(), 2
    site.remove()
    yield "removal", 3, set(), 2


def label(site, port):
    return next(f"{kind}{host}" for host in range(len(site.hosts)) for kind, ports in site.ports(host).items()
                if int(port) in ports)


class Sentinels(unittest.TestCase):
    maxDiff = None
    CHANNELS = ["+sdown", "-sdown", "+odown", "+switch-master", "+slave", "+sentinel"]

    def observe(self, site):
        port = site.ports(WATCHED)["sentinel"][0]
        listener = redis.Redis("127.0.0.1", port, decode_responses=True).pubsub(ignore_subscribe_messages=True)
        listener.subscribe(*self.CHANNELS)

        def instances():
            rows = [ask(port, "sentinel", "master", "mymaster"), *ask(port, "sentinel", "replicas", "mymaster"),
                    *ask(port, "sentinel", "sentinels", "mymaster")]
            return {label(site, row["port"]): row for row in map(fields, rows)}

        def flags():
            return {name: set(row["flags"].split(",")) for name, row in instances().items()}

        def events():
            listener.ping()
            while (message := listener.get_message(timeout=120) or {"type": "subscribe"})["type"] != "pong":
                if message["type"] == "message":
                    text = re.sub(r"127.0.0.1[ :](\d+)", lambda found: label(site, found[1]), message["data"])
                    yield message["channel"], re.sub(r"[0-9a-f]{40}", "ID", text).split(" #")[0]

        for step, count, down, primary in steps(site):
            expected = {}
            for host in range(count):
                failed = {"s_down", "disconnected"} if host in down else set()
                expected[f"data{host}"] = {"master" if host == primary else "slave"} | failed
                if host != WATCHED:
                    expected[f"sentinel{host}"] = {"sentinel"} | failed
            until(lambda: flags() == expected)
            by_instance = {}
            for channel, text in events():
                # Redis names the old or the new primary here, depending on what it notices first.
                text = re.sub(r"^(sentinel .*) data\d$", r"\1", text)
                of_primary = channel == "+switch-master" or text.startswith("master")
                by_instance.setdefault("primary" if of_primary else text, []).append((channel, text))
            names = {name: set(row) for name, row in instances().items()}
            yield step, {} if step in ("start", "removal") else by_instance, names

    def test_replies_and_events(self):
        real = list(self.observe(RedisSentinels(self)))
        for (step, theirs, their_fields), (_, ours, our_fields) in zip(real, self.observe(Gateways(self)), strict=True):
            self.assertEqual(ours, theirs, step)
            for name, names in our_fields.items():
                self.assertLessEqual(names, their_fields[name], step)


class Clusters(unittest.TestCase):
    maxDiff = None
    KEYS = {key_slot(str(n).encode()): str(n) for n in range(200000)}

    def describe(self, site, port):
        """What one node says of the cluster. Slot numbers differ, so it notes only who has any."""
        lines = [line.split() for line in ask(port, "cluster", "nodes").splitlines()]
        names = {line[0]: label(site, re.search(r":(\d+)@", line[1])[1]) for line in lines}
        nodes = {names[line[0]]: (line[2].replace("myself,", ""), names.get(line[3]), line[7], len(line) > 8)
                 for line in lines}
        runs = {tuple(label(site, node[1]) for node in run[2:]): run[0] for run in ask(port, "cluster", "slots")}
        # A node may have joined since the first reply. The caller then sees a difference, and asks again.
        shards = {names.get(node["id"]): (node["role"], node["health"] == "fail")
                  for shard in map(fields, ask(port, "cluster", "shards")) for node in map(fields, shard["nodes"])}
        info = dict(line.split(":") for line in ask(port, "cluster", "info").split())
        counts = [info[f"cluster_{name}"] for name in ("state", "known_nodes", "size", "slots_ok")]
        return dict(nodes=nodes, slots=sorted(runs), shards=shards, info=counts), runs

    def snapshot(self, site, count, down):
        """None while the live nodes disagree."""
        live = [site.ports(host)[kind][0] for host in range(count) if host not in down for kind in ("home", "spare")]
        views = [self.describe(site, port) for port in live]
        if any(view != views[0][0] for view, _ in views):
            return None
        state, runs = views[0]

        def answer(port, slot):
            reply = ask(port, "get", self.KEYS[slot])
            return reply and re.sub(r".* 127.0.0.1:(\d+)$", lambda found: "MOVED " + label(site, found[1]), reply)

        state["gets"] = {(label(site, port), shard[0]): answer(port, slot)
                         for port in live for shard, slot in runs.items()}
        state["roles"] = {label(site, port): ask(port, "role")[0] for port in live}
        return state

    def settled(self, site, count, down):
        state = self.snapshot(site, count, down)
        if not state or state["info"][:3] != ["ok", str(2 * count), str(count)]:
            return None
        failed = {name for name, node in state["nodes"].items() if node[0].endswith(",fail")}
        listed = {name for run in state["slots"] for name in run}
        primaries = {run[0] for run in state["slots"]}
        return (failed == {f"{kind}{host}" for host in down for kind in ("home", "spare")} and
                listed == set(state["nodes"]) - failed and
                all(f"home{host}" in primaries for host in range(count) if host not in down) and
                all(int(run[1][-1]) == (int(run[0][-1]) + 1) % count for run in state["slots"] if len(run) > 1) and
                state)

    def test_nodes_and_redirections(self):
        real = RedisCluster(self)
        expected = [until(lambda: self.settled(real, count, down)) for _, count, down, _ in steps(real)]
        site = Gateways(self)
        for (step, count, down, _), theirs in zip(steps(site), expected, strict=True):
            try:
                until(lambda: self.snapshot(site, count, down) == theirs)
            except AssertionError:
                self.assertEqual(self.snapshot(site, count, down), theirs, step)


if __name__ == "__main__":
    unittest.main()
