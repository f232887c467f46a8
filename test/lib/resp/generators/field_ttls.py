"""TTLs of hash fields, and the other commands that Redis 7.0 lacks. The reference is Valkey 9."""
import time

from replies import Near

VALKEY = True
TEMPLATES = """
hset H M V [M,V] [M,V]; hsetnx H M V; hdel H M; hincrby H M 1; hincrbyfloat H M 0.5; hget H M; hlen H; hgetall H
hexpire H TTL [IF] [IF] FIELDS; hpexpire H PTTL [IF] FIELDS; hexpireat H AT [IF] FIELDS; hpexpireat H PAT [IF] FIELDS
httl H FIELDS; hpttl H FIELDS; hexpiretime H FIELDS; hpexpiretime H FIELDS; hpersist H FIELDS; hgetdel H FIELDS
hgetex H [ex,TTL|px,PTTL|exat,AT|pxat,PAT|persist] FIELDS; hgetex H ex,TTL|persist px,PTTL|keepttl FIELDS
hsetex H [nx|xx] [fnx|fxx] [ex,TTL|px,PTTL|exat,AT|pxat,PAT|keepttl] PAIRS; hsetex H ex TTL PAIRS
hsetex H fnx|nx|keepttl fxx|xx|persist PAIRS; copy H H replace; rename H H; exists H; type H; expire H 500000
set S V; set S V ifeq V [get] [ex,TTL|keepttl|nx]; set S x ifeq x; set S x; delifeq S V|x
msetex 1,S,V|2,S,V,K,V|2,S,V|0,S,V [nx|xx] [ex,TTL|px,PTTL|exat,4102444800|keepttl]; msetex 1 S V nx|keepttl xx|ex,TTL
xadd stream 0-* a V; xtrim stream maxlen 0|1; xread [count,5] streams stream|missing +; zadd z1 1 M
zrank z1 M withscore
""".replace("FIELDS", "fields,1,M|fields,2,M,M|fields,3,M,M,M").replace("PAIRS", "fields,1,M,V|fields,2,M,V,M,V")
TOP_LEVEL = """
waitaof 0|2|x 0|-1 0|-1; client no-touch on|off|x; client kill maxage 0|x|999999
eval SCRIPT 0
"""
WORDS = {
    "IF": ["nx", "xx", "gt", "lt"],
    "SCRIPT": ["return type(os.clock())", "return redis.call('blpop', 'missing', 0)"],
}
# These are older commands, whose errors Valkey words differently.
EXACT = {"copy", "rename", "exists", "type", "expire", "xadd", "xtrim", "xread", "zadd", "zrank"}
ELSEWHERE = dict.fromkeys("""delifeq hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat
    hpexpiretime hpttl hsetex httl msetex waitaof""".split(), "test/bats/redis/field_ttls.bats")


def field_times(command, reply):
    """Times that follow from a relative TTL depend on when each server ran the command."""
    unit = 1000 if command[0].startswith("hp") else 1
    limit = float("inf") if command[0].endswith("ttl") else 4 * 10**9 * unit
    if reply[0] != "*":
        return reply
    return [Near(int(n), 600 * unit) if 0 <= int(n) < limit else n for _, n in reply[1]]


NORMALISE = {
    **dict.fromkeys(["httl", "hpttl", "hexpiretime", "hpexpiretime"], field_times),
    # The first number says whether the server has a log.
    "waitaof": lambda _, reply: reply[1][1:] if reply[0] == "*" else reply,
}


def fill(run):
    commands = []
    for key in "h1", "h2":
        names = run.random.sample(run.members, len(run.members) * 2 // 3)
        commands += [["del", key], ["hset", key, *(word for name in names for word in (name, run.word("V")))]]
        for _ in range(3):
            commands.append(["hexpire", key, run.ttls.pop(), "fields", 100, *run.random.sample(names, 100)])
    return commands


def check(run):
    """Compares the TTLs of all fields, then lets half of the fields expire, and then the rest."""
    for key in "h1", "h2":
        if run.compare([["type", key]]) != [("+", b"hash")]:
            continue
        names = sorted(name for _, name in run.servers[0].call("hkeys", key)[1])
        run.compare([["hpexpiretime", key, "fields", len(names), *names]])
        for part, left in (names[::2], len(names) // 2), (names, 0):
            for server in run.servers:
                server.call("hpexpire", key, 20, "fields", len(part), *part)
            deadline = time.monotonic() + 60
            while any(int(server.call("hlen", key)[1]) != left for server in run.servers):
                assert time.monotonic() < deadline, f"the fields of {key} do not expire"
                time.sleep(0.01)
            pages = [sorted(each.call("hscan", key, 0, "count", 10**5, "novalues")[1][1][1]) for each in run.servers]
            assert pages[0] == pages[1], f"HSCAN {key}: {pages}"
            run.compare([["hgetall", key], ["exists", key], ["keys", key], ["httl", key, "fields", len(names), *names]])
