"""Sends the same random commands to respgate and to redis-server, and compares the replies and the final data.

Odd seeds use RESP2 and even seeds RESP3. The modes are:
  small    small values in several databases
  large    values that span many pages, in several databases
  events   as small, and it also compares the keyspace notifications
Modes small and large must send every command in each protocol. Nothing depends on timing: an expiry time is in the past
or hours away, and no two TTLs are close to each other. redis8.py has the exceptions for Redis 8.

Every module in generators/ is loaded. It defines any of these names:
  TEMPLATES    commands, separated by newlines or semicolons, which are also sent in MULTI, in scripts and with wrong
               arguments. a|b is a choice, [x] is optional, and a comma joins words into one unit.
  TOP_LEVEL    commands that are only sent as they are
  EXACT        the commands or keys of TEMPLATES that never get wrong arguments
  KEYS         {WORD: [key]}. Other commands also get these keys: as K, and sometimes in place of their own.
  WORDS        {WORD: [choice] or function(run)}, private to the module. The WORDS below are shared.
  SEQUENCES    [function(run)], each returning a list of commands
  SETUP        commands that reset the servers before each seed
  fill(run)    returns commands that make keys large; mode large calls it regularly
  check(run)   runs at the end of each seed, for commands that depend on replies; see Run.compare and Run.servers
  NORMALISE    {command: function(command, reply)}; see replies.py
  READ         {type: [command, arguments after the key]}, which reads a whole value
  VALKEY       True if the module needs Valkey 9 as the reference, and so runs only if --only names it
  REDIS8       likewise for Redis 8.8
  ELSEWHERE    {command: the test file that covers it}, for commands whose replies cannot be compared
"""
import argparse
import collections
import importlib
import pathlib
import random
import re
import sys

import redis8
from resp import Connection

MODULES = {path.stem: importlib.import_module(f"generators.{path.stem}")
           for path in sorted(pathlib.Path(__file__).with_name("generators").glob("*.py"))}
STANDARD = [name for name, module in MODULES.items() if not {"VALKEY", "REDIS8"} & vars(module).keys()]
WRAPPERS = [f"redis.setresp({v}) return redis.{f}(unpack(ARGV))" for v in (2, 3) for f in ("call", "pcall")]
LARGE = 400  # elements of a large collection
FILL_EVERY = 200  # commands


def member(run):
    if run.large and run.random.random() < 0.7:
        return run.random.choice(run.members)
    return run.random.choice(["a", "b", "c", "d", "ab", "10", "9", b"\xfe"])


def index(run):
    if run.large and run.random.random() < 0.4:
        return run.random.randint(-LARGE, LARGE)
    return run.random.choice([0, 0, 1, 1, 2, 3, 5, 20, -1, -1, -2, -3, -20])


def ttl(run):
    return run.ttls.pop() if run.random.random() < 0.9 else run.random.choice([0, -5, 2**63 // 1000])


WORDS = {
    "K": lambda run: run.random.choice(run.all_keys),
    "DB": lambda run: run.random.choice(run.databases),
    "V": ["", "x", "hello world", "7", "-3", "007", "1.5", " 1", b"\0\r\n\xff", b"\xff\xfeRESPl\x01a", "v" * 200],
    "M": member,
    "I": index,
    "N": [0, 1, 5, -7, 2**63 - 1, -2**63, 2**63, "+1", "-0"],
    "F": [0, 1, 1, 2, -3, 0.5, 0.1, -2.25, "1e3", "3.0e-5", "inf", "-inf", "nan"],
    "TTL": ttl,
    "PTTL": lambda run: ttl(run) * 1000,
    "AT": [4102444800, 4102444801, 4200000000, 1, 0],
    "PAT": [4102444800000, 4102444800499, 4102444800500, 1000, -1],
    "GLOB": ["*", "?", "a*", "*1", "[a-h]*", "[^s]?", "\\a", "*[12]", "[", "**b"],
}


def merged(name):
    return {key: value for module in MODULES.values() for key, value in getattr(module, name, {}).items()}


KEYS, NORMALISE, READ = merged("KEYS"), merged("NORMALISE"), merged("READ")


def unwrapped(command):
    return command[3:] if command[0] == "eval" and command[1] in WRAPPERS else command


def first_difference(ours, theirs):
    """The smallest parts of two replies that differ."""
    if isinstance(ours, (list, tuple)) and isinstance(theirs, (list, tuple)) and len(str(ours) + str(theirs)) > 600:
        for pair in zip(ours, theirs):
            if pair[0] != pair[1]:
                return first_difference(*pair)
        return f"{len(ours)} elements", f"{len(theirs)} elements"
    return ours, theirs


def accepted_by_redis8(commands, replies):
    """The commands and their replies, without those that Redis 8 may have refused because it is stricter than 7.0."""
    replies, queued, refused = list(replies), [], set()
    for at, (command, reply) in enumerate(zip(commands, replies)):
        if reply == ("+", b"QUEUED"):
            queued.append(at)
        elif redis8.refuses(unwrapped(command), reply):
            refused.add(at)
        elif command == ["exec"] and reply[0] == "*" and reply[1]:
            results = dict(zip(queued, reply[1], strict=True))
            refused.update(n for n, result in results.items() if redis8.refuses(unwrapped(commands[n]), result))
            replies[at] = "*", [result for n, result in results.items() if n not in refused]
        if command in (["exec"], ["discard"], ["reset"]):
            queued = []
    return ([item for at, item in enumerate(items) if at not in refused] for items in (commands, replies))


def as_in_valkey(reply):
    """Valkey's errors from scripts name neither the script nor Redis."""
    return ("-", re.sub(rb"(?<=script: )\w{40}, |(?<=calling )Redis ", b"", reply[1])) if reply[0] == "-" else reply


def assert_same(commands, our_replies, their_replies, is_redis8, is_valkey):
    queued = []
    for command, ours, theirs in zip(commands, our_replies, their_replies):
        if theirs == ("+", b"QUEUED"):
            queued.append(command)
        if command == ["exec"] and ours[0] == theirs[0] == "*" and ours[1] and len(ours[1]) == len(theirs[1] or []):
            assert_same(queued, ours[1], theirs[1], is_redis8, is_valkey)
        elif ours != theirs:
            inner = unwrapped(command)
            if is_redis8:
                theirs = redis8.as_redis7(inner, theirs)
            if inner[0] == "xinfo" and not is_valkey:
                ignored = redis8.NEW_XINFO_FIELDS | redis8.ESTIMATED_XINFO_FIELDS
                ours, theirs = (redis8.without_fields(reply, ignored) for reply in (ours, theirs))
            if inner[0] in NORMALISE:
                ours, theirs = (NORMALISE[inner[0]](inner, reply) for reply in (ours, theirs))
            assert ours == theirs, "{!s:.800}\n  respgate: {!s:.600}\n  redis:    {!s:.600}".format(
                command, *first_difference(ours, theirs))
        if command in (["exec"], ["discard"]):
            queued = []


class Run:
    """One seed. `servers` are the connections to respgate and to Redis, and `urls` their addresses."""

    def __init__(self, urls, modules, mode, seed):
        random.seed(seed)  # chooses the gateways
        self.urls, self.servers = urls, [Connection(url) for url in urls]
        self.is_redis8 = bool(urls) and redis8.is_at(urls[1])
        self.is_valkey = any(getattr(module, "VALKEY", False) for module in modules)
        self.is_ahead = bool(urls) and [redis8.version_at(url) for url in urls] == ["7.4", "7.0"]
        self.large, self.protocol = mode == "large", 3 - seed % 2
        self.modules = modules
        self.random = random.Random(f"{mode} {seed}")
        self.databases = [0, 1, 15]
        self.all_keys = sum(KEYS.values(), [])
        self.ttls = self.random.sample(range(10**4, 3 * 10**8, 10**4), 20000)
        # A few members are longer than a page.
        self.members = [f"{n}:".ljust(6000 if n % 200 == 7 else 60 + n % 120, "m") for n in range(LARGE * 3 // 2)]
        self.data, self.top_level = self.templates("TEMPLATES"), self.templates("TOP_LEVEL")
        self.sequences = self.gather("SEQUENCES")
        self.used = set()
        self.listeners, self.markers = ([Connection(url) for url in urls if mode == "events"] for _ in range(2))

    def gather(self, name):
        return [item for module in self.modules for item in getattr(module, name, [])]

    def templates(self, name):
        return [(module, text) for module in self.modules
                for text in getattr(module, name, "").replace("\n", ";").split(";") if text.strip()]

    def word(self, name, module=None):
        choices = getattr(module, "WORDS", {}).get(name)
        keys = getattr(module, "KEYS", {}).get(name, KEYS.get(name))
        if choices is None and keys:
            return self.random.choice(keys if self.random.random() < 0.93 else self.all_keys)
        choices = choices or WORDS.get(name, [name])
        return choices(self) if callable(choices) else self.random.choice(choices)

    def expand(self, module, template):
        args = []
        for part in template.split():
            if not part.startswith("[") or self.random.random() < 0.5:
                args += [self.word(name, module) for name in self.random.choice(part.strip("[]").split("|")).split(",")]
        return args

    def data_command(self):
        module, template = self.random.choice(self.data)
        args = self.expand(module, template)
        damage = self.random.random()
        if any(arg in getattr(module, "EXACT", ()) for arg in args):
            return args
        if damage < 0.03:
            args.pop()
        elif damage < 0.06:
            args.append("junk")
        elif damage < 0.1 and len(args) > 2:
            args[self.random.randrange(2, len(args))] = "junk"
        return args or ["ping"]

    def group(self):
        kind = self.random.random()
        if kind < 0.02 and self.sequences:
            return self.random.choice(self.sequences)(self)
        if self.top_level and (kind < 0.12 or not self.data):
            return [self.expand(*self.random.choice(self.top_level))]
        if kind < 0.9:
            return [self.data_command()]
        if kind < 0.97:
            return [["eval", self.random.choice(WRAPPERS), 0, *self.data_command()]]
        body = [self.data_command() for _ in range(self.random.randrange(6))]
        extra = self.random.choice([[], [], [], [], [["multi"]], [["watch", "s1"]], [["client", "getname"]]])
        if self.is_valkey:  # it aborts a block that has MULTI or WATCH
            extra = []
        return [["multi"], *body, *extra, [self.random.choice(["exec"] * 5 + ["discard"])]]

    def compare(self, commands):
        """Sends a pipeline to both servers, asserts that the replies match, and returns those of respgate."""
        self.used.update(command[0] for command in commands)
        if self.is_redis8:
            commands = [each for command in commands for each in redis8.with_same_effect(command, unwrapped(command))]
        if self.is_ahead:
            commands = [command for command in commands if not redis8.depends_on_version(command, unwrapped(command))]
            commands = [each for command in commands for each in redis8.with_consumer(command, unwrapped(command))]
        theirs = self.servers[1].pipeline(commands)
        if self.is_redis8:
            commands, theirs = accepted_by_redis8(commands, theirs)
        ours = self.servers[0].pipeline(commands)
        assert_same(commands, [as_in_valkey(r) for r in ours] if self.is_valkey else ours, theirs, self.is_redis8,
                    self.is_valkey)
        if self.listeners:
            self.compare_events(commands)
        return ours

    def take_events(self):
        """Returns the notifications of each server since the last call."""
        for server in self.markers:
            server.call("publish", "__keyend", "")
        return [list(iter(lambda: [text for _, text in listener.read()[1][2:]], [b"__keyend", b""]))
                for listener in self.listeners]

    def compare_events(self, commands):
        ours, theirs = self.take_events()
        only = [[e for e in a if a.count(e) > b.count(e)] for a, b in ((ours, theirs), (theirs, ours))]
        assert ours == theirs, "{!s:.1500}\n  events of respgate: {!s:.600}\n  events of redis:    {!s:.600}".format(
            commands, *(only if any(only) else (ours, theirs)))

    def compare_data(self):
        keys = [key for _, key in self.compare([["keys", "*"]])[0][1]]
        reads = [READ[name.decode()] for _, name in self.compare([["type", key] for key in keys])]
        self.compare([[read[0], key, *read[1:]] for key, read in zip(keys, reads)] + [["ttl", key] for key in keys])

    def start_round(self):
        self.compare([["select", self.word("DB")]])
        for module in self.modules:
            if self.large and hasattr(module, "fill"):
                self.compare(module.fill(self))

    def play(self, count):
        for server in self.servers:
            server.pipeline([["hello", self.protocol], ["flushall"], *self.gather("SETUP")])
        for listener in self.listeners:
            listener.pipeline([["config", "set", "notify-keyspace-events", "KEg$lshzt"], ["psubscribe", "__key*"]])
        # Every template and sequence runs at least once, so coverage does not depend on the seed.
        groups = [[self.expand(*template)] for template in self.data + self.top_level]
        groups += [sequence(self) for sequence in self.sequences]
        groups += [self.group() for _ in range(count - len(groups))]
        self.random.shuffle(groups)
        for start in range(0, len(groups), FILL_EVERY):
            self.start_round()
            rest = groups[start:start + FILL_EVERY]
            while rest:
                size = self.random.choice([1, 1, 5, 30])
                self.compare(sum(rest[:size], []))
                del rest[:size]
            self.compare_data()
        for listener, marker in zip(self.listeners, self.markers):
            listener.call("punsubscribe")
            marker.call("config", "set", "notify-keyspace-events", "")
        self.listeners = []
        for module in self.modules:
            if hasattr(module, "check"):
                module.check(self)
        for database in self.databases:
            self.compare([["select", database]])
            self.compare_data()
        self.compare([["multi"], ["reset"], ["exec"], ["get", "missing"], ["flushdb"], ["flushall"], ["quit"]])


def check_coverage(url, used):
    names = {name.decode() for _, name in Connection(url).call("command", "list")[1] if b"|" not in name}
    for (mode, protocol), sent in used.items():
        missing = names - sent - set(merged("ELSEWHERE"))
        assert not missing, f"never sent in mode {mode}, RESP{protocol}: {sorted(missing)}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("urls", nargs=2, metavar="URL",
                        help="of the gateways, with commas, then of Redis; both are flushed")
    parser.add_argument("--modes", nargs="+", choices=["small", "large", "events"], default=["small", "large"])
    parser.add_argument("--only", nargs="+", choices=MODULES, help="use only these generators")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=2)
    parser.add_argument("--commands", type=int, default=1000, help="per seed and mode")
    args = parser.parse_args()
    modules = [MODULES[name] for name in args.only or STANDARD]
    used, failed = collections.defaultdict(set), False
    for mode in args.modes:
        for seed in range(args.seed, args.seed + args.seeds):
            run = Run(args.urls, modules, mode, seed)
            try:
                run.play(args.commands)
            except AssertionError as error:
                if not error.args:
                    raise
                print(f"mode {mode}, seed {seed}: {error}")
                failed = True
            used[mode, run.protocol] |= run.used
    if failed:
        sys.exit(1)
    if not args.only:
        check_coverage(args.urls[0], used)


if __name__ == "__main__":
    main()
