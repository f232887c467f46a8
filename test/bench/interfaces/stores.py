"""Starts the servers, and loads and reads back their data outside the measurements."""
import base64
import http.client
import json
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.parse
from contextlib import ExitStack, suppress

import cantle.testing
import redis
from trial import chunks

SHARED = "records"


def program(*names):
    return next(filter(None, map(shutil.which, names)), None)


VALKEY, VALKEY_CLI, ETCD = program("valkey-server", "redis-server"), program("valkey-cli", "redis-cli"), program("etcd")


def free_ports(count):
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class Site(ExitStack):
    """New servers for one size. Each kind of store starts at its first use, and gets the records as table SHARED."""

    def __init__(self, records):
        super().__init__()
        self.records, self.stores, self.cluster = records, {}, None
        self.directory = self.enter_context(tempfile.TemporaryDirectory(prefix="cantle-interfaces-"))

    def store(self, kind):
        if kind not in self.stores:
            self.stores[kind] = kind(self)
            self.stores[kind].load(SHARED, self.records)
        return self.stores[kind]

    def cantle(self):
        self.cluster = self.cluster or self.enter_context(cantle.testing.Cluster("--http", "--resp"))
        return self.cluster

    def spawn(self, *command):
        process = subprocess.Popen(map(str, command), cwd=self.directory, stdout=subprocess.DEVNULL)
        self.callback(process.wait)
        self.callback(process.kill)


class Store:
    def create(self, table):
        pass

    def prepare(self, needs, table, records):
        pass

    def wait_until(self, condition):
        deadline = time.monotonic() + 120
        while time.monotonic() < deadline:
            with suppress(OSError, redis.ConnectionError):
                if result := condition():
                    return result
            time.sleep(0.02)
        raise TimeoutError(f"waited 120 s for {type(self).__name__}")


class Cantle(Store):
    def __init__(self, site):
        cluster = site.cantle()
        self.endpoints, self.environment = cluster.endpoints, cluster.environment
        self.address = urllib.parse.urlsplit(self.environment["CANTLE_HTTP"]).netloc
        self.db = site.enter_context(cluster.client(timeout=60))
        self.create, self.load, self.drop = self.db.create_table, self.db.put_many, self.db.drop_table
        self.create(SHARED)
        with self.db.watch(SHARED) as watch:
            self.cursor = watch.cursor.decode()

    def read(self, table, keys):
        return [record and record.value for record in self.db.get_many(table, keys)]


class Redis(Store):
    """The shared table is database 0, and any other is database 1."""

    def __init__(self, host, port):
        self.host, self.port, self.prepared = host, port, set()
        self.clients = [redis.Redis(host, port, db=n, socket_timeout=120) for n in range(2)]
        self.wait_until(self.clients[0].ping)

    def database(self, table):
        return int(table != SHARED)

    def client(self, table):
        return self.clients[self.database(table)]

    def load(self, table, records):
        for pairs in chunks(list(records.items()), 1000):
            self.client(table).mset(dict(pairs))

    def prepare(self, needs, table, records):
        """Adds a sorted set of the keys, or a stream of the records."""
        if not needs or (needs, table) in self.prepared:
            return
        self.prepared.add((needs, table))
        for pairs in chunks(list(records.items()), 1000):
            pipeline = self.client(table).pipeline()
            if needs == "index":
                pipeline.zadd(needs, {key: 0 for key, _ in pairs})
            else:
                for key, value in pairs:
                    pipeline.xadd(needs, {key: value})
            pipeline.execute()

    def read(self, table, keys):
        return self.client(table).mget(keys)

    def drop(self, table):
        self.client(table).flushdb()


class Respgate(Redis):
    def __init__(self, site):
        address = urllib.parse.urlsplit(site.cantle().environment["CANTLE_RESP"])
        super().__init__(address.hostname, address.port)


class Valkey(Redis):
    def __init__(self, site):
        [port] = free_ports(1)
        site.spawn(VALKEY, "--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "yes",
                   "--appendfsync", "always", "--auto-aof-rewrite-percentage", 0)
        super().__init__("127.0.0.1", port)


class Etcd(Store):
    """Three members, of which clients use the leader. A table is a key prefix."""

    def __init__(self, site):
        urls = [f"http://127.0.0.1:{port}" for port in free_ports(6)]
        for n in range(3):
            site.spawn(ETCD, f"--name=e{n}", f"--listen-client-urls={urls[n]}", f"--advertise-client-urls={urls[n]}",
                       f"--listen-peer-urls={urls[n + 3]}", f"--initial-advertise-peer-urls={urls[n + 3]}",
                       f"--initial-cluster=e0={urls[3]},e1={urls[4]},e2={urls[5]}", "--max-txn-ops=10000",
                       "--max-request-bytes=3000000", "--logger=zap", f"--log-outputs=e{n}.log")
        self.wait_until(lambda: any(map(self.use_if_leader, urls[:3])))

    def use_if_leader(self, url):
        self.address = url.removeprefix("http://")
        self.connection = http.client.HTTPConnection(self.address, timeout=120)
        status = self.call("maintenance/status")
        return status.get("leader") == status["header"]["member_id"]

    def call(self, path, **request):
        self.connection.request("POST", "/v3/" + path, json.dumps(request))
        response = self.connection.getresponse()
        answer = response.read()
        if response.status != 200:
            raise OSError(f"etcd's {path} failed: {answer[:200]}")
        return json.loads(answer)

    def key(self, table, key):
        return {"key": base64.b64encode(b"%s/%s" % (table.encode(), key)).decode()}

    def pair(self, table, key, value):
        return {**self.key(table, key), "value": base64.b64encode(value).decode()}

    def range(self, table, begin=b"", end=b"\xff"):
        return {**self.key(table, begin), "range_end": self.key(table, end)["key"]}

    def load(self, table, records, size=1000):
        for pairs in chunks(list(records.items()), size):
            self.call("kv/txn", success=[{"request_put": self.pair(table, *pair)} for pair in pairs])

    def read(self, table, keys):
        answer = self.call("kv/txn", success=[{"request_range": self.key(table, key)} for key in keys])
        found = (response["response_range"].get("kvs") for response in answer["responses"])
        return [kvs and base64.b64decode(kvs[0]["value"]) for kvs in found]

    def drop(self, table):
        return int(self.call("kv/deleterange", **self.range(table)).get("deleted", 0))
