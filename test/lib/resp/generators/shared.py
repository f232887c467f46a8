"""State that several connections share: scripts, messages, subscriber counts, client names and invalidations."""
import re
import select
import time

from resp import Connection, encode

CHANNELS, PATTERNS = ["room:1", "room:2", "other"], ["room:*", "*2"]
CACHED = [f"cached:{n}" for n in range(4)]


class Pair:
    """A RESP3 connection to each server. It keeps the pushes that arrive before a reply."""

    def __init__(self, run):
        self.connections = [Connection(url) for url in run.urls]
        self.pushes = [[], []]
        self.each("hello", 3)

    def each(self, *command):
        """Returns both replies, or the confirmations of a command that has none."""
        replies = []
        for connection, pushes in zip(self.connections, self.pushes):
            connection.socket.sendall(encode(command))
            while (reply := connection.read())[0] == ">" and not reply[1][0][1].endswith(b"subscribe"):
                pushes.append(reply[1])
            replies.append(reply)
        return replies

    def same(self, *command, normalise=lambda reply: reply):
        ours, theirs = map(normalise, self.each(*command))
        assert ours == theirs, f"{command}\n  respgate: {ours}\n  redis:    {theirs}"

    def take_pushes(self, complete):
        """Waits until complete(ours, theirs)."""
        deadline = time.monotonic() + 60
        while self.each("ping") and not complete(*self.pushes):
            assert time.monotonic() < deadline, "pushes\n  respgate: {}\n  redis:    {}".format(*self.pushes)
            select.select([self.connections[0].socket], [], [], 0.01)
        taken, self.pushes = self.pushes, [[], []]
        return taken


def check_scripts(run, clients):
    pick = run.random.choice
    digests = {}
    for _ in range(30):
        source = f"return {run.random.randrange(6)} -- {run.protocol}"
        if run.random.random() < 0.3:
            digests[source] = pick(clients).each("script", "load", source)[0][1]
        elif run.random.random() < 0.2:
            pick(clients).same("eval", source, 0)
        else:
            pick(clients).same("script", "exists", *digests.values(), "0" * 40)
            pick(clients).same("evalsha", digests.get(source, "0" * 40), 0)
    pick(clients).same("script", "flush")
    for client in clients:
        client.same("script", "exists", *digests.values(), "0" * 40)


def check_messages(run, clients):
    pick = run.random.choice
    # A new subscription can get messages that its gateway has not read yet, so each client waits for all.
    for client in clients:
        client.same("psubscribe", "[ro]*")
    for step in range(25):
        kind, names = pick([("", CHANNELS), ("p", PATTERNS), ("s", CHANNELS)])
        pick(clients).same(kind + pick(["subscribe", "subscribe", "unsubscribe"]), pick(names))
        pick(clients).same("pubsub", pick(["numsub", "shardnumsub"]), *CHANNELS)
        pick(clients).same("pubsub", "numpat")
        pick(clients).same("pubsub", pick(["channels", "shardchannels"]), normalise=lambda reply: sorted(reply[1]))
        for n in range(3):
            pick(clients).same("publish", pick(CHANNELS), f"{step}.{n}")
        for client in clients:
            ours, theirs = client.take_pushes(lambda a, b: len(a) >= len(b))
            # Redis does not define the order of the copies of one message.
            assert [push[-1] for push in ours] == [push[-1] for push in theirs] and sorted(ours) == sorted(theirs), \
                f"messages\n  respgate: {ours}\n  redis:    {theirs}"
    for channel in CHANNELS:
        pick(clients).same("spublish", channel, "last")
    for client in clients:
        ours, theirs = client.take_pushes(lambda a, b: len(a) >= len(b))
        assert sorted(ours) == sorted(theirs), f"shard messages\n  respgate: {ours}\n  redis:    {theirs}"
        for kind, names in ("", CHANNELS), ("p", PATTERNS + ["[ro]*"]), ("s", CHANNELS):
            for name in names:
                client.same(kind + "unsubscribe", name)


def check_names(run, clients):
    def names(reply):
        return sorted(re.findall(rb" name=(worker\S+)", reply[1]))
    for _ in range(10):
        run.random.choice(clients).same("client", "setname", run.random.choice(["", "worker1", "worker2"]))
        run.random.choice(clients).same("client", "list", normalise=names)
    for client in clients:
        client.same("client", "setname", "")


def check_tracking(run, clients):
    pick = run.random.choice
    reader = clients[0]
    # At any time, the sweep of an earlier large value may delete its key again, which BCAST reports.
    broadcast = ["bcast", "prefix", "cached:"] if run.large else ["bcast"]
    options = pick([[], ["optin"], ["optout"], ["noloop"], broadcast, [*broadcast, "noloop"],
                    ["bcast", "prefix", "cached:1"]])
    for command in (["tracking", "on", "optin", "optout"], ["tracking", "on", "prefix", "a"], ["caching", "yes"],
                    ["tracking", "on", "bcast", "prefix", "ab", "prefix", "a"],
                    ["tracking", "on", *options], ["trackinginfo"], ["getredir"]):
        reader.same("client", *command)

    def keys(pushes):
        return {key for push in pushes for key in push[1][1]}
    early = set()  # The gateway may invalidate a key sooner, because it can learn of a write after a later read.
    for step in range(30):
        if run.random.random() < 0.5:
            reader.same("client", "caching", "no" if "optout" in options else "yes")
        key = pick(CACHED)
        reader.same(*pick([["get", key], ["mget", key, "cached:none"], ["strlen", key],
                           ["eval", "return redis.call('get', ARGV[1])", 0, key]]))
        pick(clients).same(*pick([["set", pick(CACHED), step], ["append", pick(CACHED), "x"], ["del", pick(CACHED)]]))
        ours, theirs = reader.take_pushes(lambda a, b: keys(b) <= keys(a) | early)
        assert keys(ours) <= {("$", name.encode()) for name in CACHED}, f"invalidations: {ours}"
        early = (early | keys(ours)) - keys(theirs)
    reader.same("client", "tracking", "off")
    reader.same("del", *CACHED)


def check(run):
    clients = [Pair(run) for _ in range(4)]
    for part in check_messages, check_names, check_scripts, check_tracking:
        part(run, clients)
