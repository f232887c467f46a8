"""Mixes seeded random partc, RPC, HTTP and Redis operations on the table resp, and compares them with a model.

usage: interfaces.py run REDIS_URL MODEL_FILE SEED ROUNDS HTTP_URL PARTD_ADDRESS
       interfaces.py check REDIS_URL MODEL_FILE

A round tries each operation through each interface on each kind of value, in random order. An operation must have the
model's result, or be refused where lib/design/redis.md says so. `run` saves what the acknowledged operations imply,
and `check` compares a gateway's keys with that.
"""
import base64
import http.client
import itertools
import json
import pickle
import random
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote, urlsplit

import msgpack

import rpc
from resp import Connection

PREFIX = b"\xff\xfeRESP"
FLAT_EDIT_MAX = 32 << 10
KINDS = ["absent", "number", "text", "long", "edited", "prefixed", "half_prefix", "list", "long_list", "hash"]
OPERATIONS = ["get", "scan", "put", "forge", "delete", "touch", "append", "incr", "cas",
              "txn_get", "txn_append", "txn_forge", "reserved"]


class Refused(Exception):
    pass


def json_value(record):
    if "value_b64" in record:
        return base64.b64decode(record["value_b64"])
    return record["value"].encode() if "value" in record else None


def json_txn(ops):
    def fields(key, value):
        named = {"key_b64": key, "value_b64": value}
        return {"table": "resp", **{n: base64.b64encode(v).decode() for n, v in named.items() if v is not None}}
    return json.dumps([{name: fields(key, value)} for name, key, value in ops]).encode()


class Partc:
    def run(self, *args, data=None):
        flags = ["--timeout", "60s"] + ([] if args[0] == "txn" else ["--escaped"])
        done = subprocess.run(["partc", *args, *flags], input=data, capture_output=True, check=False)
        if done.returncode != 0 and (b"INVALID" in done.stderr or b"CONFLICT" in done.stderr):
            raise Refused(done.stderr)
        assert done.returncode in (0, 3), done.stderr
        return done.stdout if done.returncode == 0 else None

    def get(self, key):
        return self.run("get", "resp", quote(key))

    def scan(self, key):
        lines = self.run("scan", "resp", "--prefix", quote(key), "--json").splitlines()
        return [json_value(json.loads(line)) for line in lines]

    def write(self, name, key, value=None):
        more = ["--ttl", "24h"] if name == "touch" else [] if value is None else ["-"]
        self.run(name, "resp", quote(key), *more, data=value)

    def cas(self, key, old, new):
        self.run("cas", "resp", quote(key), "-", "--expect-value", old, data=new)

    def txn(self, ops):
        return [json_value(r) for r in json.loads(self.run("txn", "-", "--json", data=json_txn(ops)))["records"]]


class Http:
    def __init__(self, url):
        self.address = urlsplit(url).netloc

    def run(self, method, path, body=None):
        connection = http.client.HTTPConnection(self.address, timeout=120)
        connection.request(method, path + ("&" if "?" in path else "?") + "timeout=30s", body)
        response = connection.getresponse()
        try:
            data = response.read()
        except http.client.IncompleteRead as cut:  # a stream that ends with an error line
            assert json.loads(cut.partial.splitlines()[-1])["code"] == "INVALID", cut.partial
            raise Refused(cut.partial) from cut
        finally:
            connection.close()
        if response.status == 400:
            raise Refused(data)
        assert response.status in (200, 404), (response.status, data[:300])
        return data if response.status == 200 else None

    def get(self, key):
        return self.run("GET", "/v1/tables/resp/records/" + quote(key))

    def scan(self, key):
        lines = self.run("GET", "/v1/tables/resp/scan?prefix=" + quote(key)).splitlines()
        return [json_value(json.loads(line)) for line in lines]

    def write(self, name, key, value=None):
        method, route = (name.upper(), "records") if name in ("put", "delete") else ("POST", name)
        self.run(method, f"/v1/tables/resp/{route}/{quote(key, '')}" + ("?ttl=24h" if name == "touch" else ""), value)

    def cas(self, key, old, new):
        self.txn([("check", key, old), ("put", key, new)])

    def txn(self, ops):
        return [json_value(r) for r in json.loads(self.run("POST", "/v1/txn", json_txn(ops)))["records"]]


class Rpc:
    def __init__(self, address):
        self.socket = rpc.connect(address)
        self.socket.settimeout(120)
        self.answers = rpc.answers(self.socket)

    def run(self, method, **params):
        self.socket.sendall(msgpack.packb([0, 1, method, [{"deadline_ms": 30000, **params}]]))
        _, _, error, result = next(self.answers)
        if error and error[b"code"] == b"INVALID":
            raise Refused(error)
        assert not error or error[b"code"] == b"NOT_FOUND", error
        return result or {}

    def get(self, key):
        return self.run("get", table="resp", key=key, level=4).get(b"value")

    def scan(self, key):
        values, cursor = [], b""
        while True:
            page = self.run("scan", table="resp", begin=key, end=key + b"\0", cursor=cursor, level=4)
            values += [record[b"value"] for record in page[b"records"]]
            if not (cursor := page[b"cursor"]):
                return values

    def write(self, name, key, value=None):
        more = {"ttl_ms": 86400000} if name == "touch" else {} if value is None else {"value": value}
        self.run(name, table="resp", key=key, **more)

    def cas(self, key, old, new):
        self.run("cas", table="resp", key=key, value=new, expect={"value": old})

    def txn(self, ops):
        codes = {"put": 2, "append": 5, "get": 6}
        reply = self.run("txn", ops=[{"op": codes[n], "table": "resp", "key": k, "value": v or b""} for n, k, v in ops])
        return [value[b"value"] if value[b"found"] else None for value in reply[b"values"]]


class Model:
    def __init__(self, url):
        self.gateway = Connection(url)
        self.values = {}  # bytes, a list or a dict
        self.expiring = set()

    def redis(self, *args):
        kind, content = self.gateway.call(*args)
        assert kind != "-", (args[:2], content)
        return [item for _, item in content] if kind == "*" else content

    def check(self):
        assert sorted(self.redis("keys", "*")) == sorted(self.values)
        for key, value in self.values.items():
            if isinstance(value, dict):
                flat = self.redis("hgetall", key)
                found = dict(zip(flat[::2], flat[1::2]))
            else:
                found = self.redis("lrange", key, 0, -1) if isinstance(value, list) else self.redis("get", key)
            assert found == value, f"{key} has length {len(found)}, and differs from the model's of {len(value)}"
            assert (int(self.redis("ttl", key)) > 0) == (key in self.expiring), key


class Run(Model):
    def __init__(self, url, seed, clients):
        super().__init__(url)
        self.random = random.Random(seed)
        self.clients = clients
        self.trees = set()  # the strings that have pages
        self.keys = []

    def text(self, size):
        return b"t" + self.random.randbytes(size // 2).hex().encode()

    def replace(self, key, value):
        self.values[key] = value
        if value is None:
            del self.values[key]
        self.trees.discard(key)
        self.expiring.discard(key)

    def create(self, kind):
        key = b"%06d" % len(self.keys)
        self.keys.append(key)
        strings = {"number": b"41", "text": self.text(20), "long": self.text(40000), "edited": self.text(40000),
                   "prefixed": PREFIX + b"l\1x", "half_prefix": PREFIX[:3]}
        if kind in strings:
            self.values[key] = strings[kind]
            self.redis("set", key, strings[kind])
        elif kind != "absent":
            self.values[key] = {} if kind == "hash" else []
        if kind in ("edited", "list", "long_list", "hash"):
            self.grow(key, 40 if kind == "long_list" else 1)
        return key

    def grow(self, key, count):
        value, items = self.values.get(key, b""), [self.text(300) for _ in range(count)]
        if isinstance(value, list):
            value += items
            assert int(self.redis("rpush", key, *items)) == len(value)
        elif isinstance(value, dict):
            value.update((item[:20], item) for item in items)
            assert int(self.redis("hset", key, *(part for item in items for part in (item[:20], item)))) == count
        else:
            value = self.values[key] = value + b"".join(items)
            assert int(self.redis("append", key, b"".join(items))) == len(value)
            if len(value) > FLAT_EDIT_MAX:
                self.trees.add(key)

    def reserved_key(self):
        prefix = PREFIX + self.random.choice([b"p", b"o"])
        found = Partc().run("scan", "resp", "--prefix", quote(prefix), "--keys-only", "--limit", "1", "--json")
        return base64.b64decode(json.loads(found)["key_b64"]) if found else prefix

    def operate(self, client, operation, key):
        old = self.values.get(key)
        is_string = isinstance(old, bytes)
        encoded = old is not None and (not is_string or key in self.trees or old.startswith(PREFIX))
        plain = b"" if encoded or old is None else old
        new = PREFIX[3:] + b"l\1x" if old == PREFIX[:3] else self.text(10)
        # A second write, usually to another partition, shows whether a refused transaction applied anything.
        witness = b"witness%d" % self.random.randrange(16)

        def transact(name, value):
            ops = [(name, key, value), ("put", witness, new)]
            self.random.shuffle(ops)
            values = client.txn(ops)
            self.replace(witness, new)
            return values

        refuse = False
        try:
            if operation in ("get", "txn_get"):
                refuse = encoded
                assert ([client.get(key)] if operation == "get" else transact("get", None)) == [old], "misread"
            elif operation == "scan":
                refuse = encoded and is_string
                found = client.scan(key)
                assert found == [old] if is_string else len(found) == (old is not None), "misread"
            elif operation in ("put", "delete"):
                value = new if operation == "put" else None
                client.write(operation, key, value)
                self.replace(key, value)
            elif operation in ("forge", "txn_forge"):
                refuse, value = True, PREFIX + b"l\1x"
                client.write("put", key, value) if operation == "forge" else transact("put", value)
            elif operation in ("append", "txn_append"):
                refuse = encoded or (plain + new).startswith(PREFIX)
                client.write("append", key, new) if operation == "append" else transact("append", new)
                self.values[key] = plain + new
            elif operation == "incr":
                refuse = old is not None and not plain.isdigit()
                client.write("incr", key)
                self.values[key] = b"%d" % (int(plain or 0) + 1)
            elif operation == "touch" and old is not None:
                client.write("touch", key)
                self.expiring.add(key)
            elif operation == "cas" and old is not None:
                refuse = encoded
                client.cas(key, old if is_string else b"x", new)
                self.replace(key, new)
            elif operation == "reserved":
                refuse, name = True, self.random.choice(["put", "append", "delete", "touch", "incr"])
                client.write(name, self.reserved_key(), new if name in ("put", "append") else None)
        except Refused:
            if not refuse:
                raise
        else:
            assert not refuse, "it was not refused"

    def step(self, client, operation, key):
        try:
            self.operate(client, operation, key)
        except Exception:
            print(f"{type(client).__name__} {operation} of {key}: {repr(self.values.get(key))[:80]}", file=sys.stderr)
            raise

    def round(self):
        cases = list(itertools.product(self.clients, OPERATIONS, KINDS))
        self.random.shuffle(cases)
        for client, operation, kind in cases:
            self.step(client, operation, self.create(kind))
            # Recent keys get a longer history, while the gateway still caches them.
            self.grow(self.random.choice(self.keys[-8:]), self.random.choice([1, 20]))
            self.step(*map(self.random.choice, (self.clients, OPERATIONS, self.keys[-8:])))


def main(action, url, file, *more):
    if action == "run":
        seed, rounds, http_url, address = more
        model = Run(url, int(seed), [Partc(), Http(http_url), Rpc(address)])
        for _ in range(int(rounds)):
            model.round()
        Path(file).write_bytes(pickle.dumps((model.values, model.expiring)))
    else:
        model = Model(url)
        model.values, model.expiring = pickle.loads(Path(file).read_bytes())
    model.check()


if __name__ == "__main__":
    main(*sys.argv[1:])
