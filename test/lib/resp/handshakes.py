"""Replays what Jedis 7.5, Lettuce 6.8, Redisson 3.52 and StackExchange.Redis 2.8 send with their default settings.

Each function is one kind of connection, and checks what that client takes from the replies. They run against three
gateways, and again while the primary is down.
"""
import re
import unittest

from gateways import SiteGateways, until
from resp import Connection


def plain(reply):
    kind, content = reply
    if isinstance(content, list):
        items = list(map(plain, content))
        return dict(zip(items[::2], items[1::2])) if kind == "%" else items
    if kind == "-":
        return RuntimeError(content.decode())
    return int(content) if kind == ":" else content and content.decode().removeprefix("txt:")


def send(port, *lines):
    """Pipelines the commands on a new connection."""
    return list(map(plain, Connection(f"redis://127.0.0.1:{port}").pipeline([line.split() for line in lines])))


def fields(flat):
    return flat if isinstance(flat, dict) else dict(zip(flat[::2], flat[1::2]))


def info(text):
    return dict(re.findall(r"^(\w+):(.*)\r$", text, re.MULTILINE))


JEDIS = "CLIENT SETINFO LIB-NAME jedis", "CLIENT SETINFO LIB-VER 7.5.3"
LETTUCE = "HELLO 3", "CLIENT SETINFO lib-name Lettuce", "CLIENT SETINFO lib-ver 6.8.2.RELEASE"
STACK_EXCHANGE = ("CLIENT SETNAME host(SE.Redis-v2.8.58.0)", "CLIENT SETINFO lib-name SE.Redis",
                  "CLIENT SETINFO lib-ver 2.8.58.0", "CLIENT ID")
ADDRESS = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"


class Handshakes(SiteGateways):
    def jedis(self, gateway):
        self.assertEqual(send(gateway.sentinel_port, *JEDIS, ADDRESS, "SUBSCRIBE +switch-master"),
                         ["OK", "OK", self.address, ["subscribe", "+switch-master", 1]])
        self.assertEqual(send(self.address[1], *JEDIS, "SET key value"), ["OK"] * 3)
        runs = send(gateway.cluster_port, *JEDIS, "CLUSTER SLOTS")[2]
        self.assertEqual([slot for run in runs for slot in range(run[0], run[1] + 1)], list(range(16384)))
        self.assertLessEqual({node[1] for run in runs for node in run[2:]}, set(self.cluster_ports))

    def lettuce_connection(self, port, mode, *lines):
        hello, *replies = send(port, *LETTUCE, *lines)
        self.assertEqual((hello["mode"], type(hello["id"]), replies[:2]), (mode, int, ["OK", "OK"]))
        return replies[2:]

    def lettuce(self, gateway):
        self.assertEqual(self.lettuce_connection(gateway.sentinel_port, "sentinel", ADDRESS.lower(), "PSUBSCRIBE *"),
                         [self.address, ["psubscribe", "*", 1]])
        primary, replicas = self.lettuce_connection(gateway.sentinel_port, "sentinel", "SENTINEL master mymaster",
                                                    "SENTINEL REPLICAS mymaster")
        usable = [node["port"] for node in [primary, *replicas] if not re.search("down|disconnected", node["flags"])]
        self.assertEqual(len(usable), len(self.live))
        for port in usable:
            replies = self.lettuce_connection(port, "standalone", "CLIENT SETNAME lettuce#Refresh", "PING NODES")
            self.assertEqual(replies, ["OK", "NODES"])
        for port in gateway.cluster_port, gateway.cluster_replica_port:
            nodes, text, own = self.lettuce_connection(port, "cluster", "CLUSTER NODES", "INFO", "CLUSTER MYID")
            self.assertRegex(nodes, rf"(?m)^{own} 127.0.0.1:{port}@\d+ myself,")
            self.assertEqual(len(nodes.splitlines()), 6)  # it follows MOVED only to these
            self.assertIn("connected_clients", info(text))

    def redisson(self, gateway):
        pong, address, replicas, sentinels = send(gateway.sentinel_port, "PING", ADDRESS, "SENTINEL SLAVES mymaster",
                                                  "SENTINEL SENTINELS mymaster")
        self.assertEqual((pong, address), ("PONG", self.address))
        for replica in map(fields, replicas):
            self.assertEqual([replica["master-host"], replica["master-port"]], self.address)
            if replica["flags"] == "slave":
                self.assertEqual((replica["master-link-status"], send(replica["port"], "PING")), ("ok", ["PONG"]))
        self.assertCountEqual([int(each["port"]) for each in map(fields, sentinels) if each["flags"] == "sentinel"],
                              [other.sentinel_port for other in self.live if other is not gateway])
        replies = send(gateway.cluster_port, "PING", "PUBSUB SHARDNUMSUB 0", "PUBSUB NUMPAT", "CLUSTER NODES")
        self.assertEqual(replies[:3], ["PONG", ["0", 0], 0])
        served = [run.split("-") for line in replies[3].splitlines() if "fail" not in line for run in line.split()[8:]]
        self.assertEqual(sum(int(run[-1]) - int(run[0]) + 1 for run in served), 16384)
        self.assertEqual(send(gateway.cluster_replica_port, "PING", "READONLY"), ["PONG", "OK"])

    def stack_exchange_connection(self, port, mode, role):
        *labels, client, read_only, databases, masters, replication, server, nodes, echo = send(
            port, *STACK_EXCHANGE, "CONFIG GET replica-read-only", "CONFIG GET databases", "SENTINEL MASTERS",
            "INFO replication", "INFO server", "CLUSTER NODES", "ECHO 0123456789abcdef")
        self.assertEqual((labels, type(client), echo), (["OK"] * 3, int, "0123456789abcdef"))
        self.assertEqual((read_only[0], databases), ("replica-read-only", ["databases", "16"]))
        self.assertIsInstance(masters, RuntimeError)  # a list would make it a Sentinel
        self.assertEqual((info(server)["redis_mode"], info(replication)["role"]), (mode, role))
        self.assertIsInstance(nodes, str if mode == "cluster" else RuntimeError)
        self.assertEqual(send(port, *STACK_EXCHANGE, "SUBSCRIBE __Booksleeve_MasterChanged")[4][0], "subscribe")

    def stack_exchange(self, gateway):
        masters, _, server, pong, address = send(gateway.sentinel_port, "SENTINEL MASTERS", "INFO replication",
                                                 "INFO server", "PING", ADDRESS)
        self.assertEqual((len(masters), info(server)["redis_mode"], pong, address),
                         (1, "sentinel", "PONG", self.address))
        confirmations = send(gateway.sentinel_port, "SUBSCRIBE __Booksleeve_MasterChanged", "SUBSCRIBE +sentinel")
        self.assertEqual([reply[2] for reply in confirmations], [1, 2])
        self.assertEqual(send(self.address[1], "ROLE"), [["master", 0, []]])
        self.stack_exchange_connection(self.address[1], "standalone", "master")
        self.stack_exchange_connection(gateway.replica_port, "standalone", "slave")
        for port in gateway.cluster_port, gateway.cluster_replica_port:
            self.stack_exchange_connection(port, "cluster", "master")

    def replay(self):
        self.address = ["127.0.0.1", str(self.live[0].port)]
        self.cluster_ports = [port for each in self.live for port in (each.cluster_port, each.cluster_replica_port)]
        for gateway in self.live:
            until(lambda: gateway.primary() == self.live[0].port)
            for client in self.jedis, self.lettuce, self.redisson, self.stack_exchange:
                with self.subTest(client=client.__name__, live=len(self.live)):
                    client(gateway)

    def test_before_and_during_a_restart(self):
        self.live = self.gateways
        self.replay()
        self.gateways[0].stop()
        self.live = self.gateways[1:]
        self.replay()


if __name__ == "__main__":
    unittest.main()
