"""Streams and consumer groups. An entry has been idle either for moments or for days."""
import time

from replies import Near, shape

TEMPLATES = """
xadd XS [nomkstream] NEW M V [M,V]; xadd XS NEW M V; xadd XS NEW a b; xadd XS ID M V; xlen XS; xdel XS ID [ID] [ID]
xadd XS maxlen,LENGTH|maxlen,=,LENGTH|minid,ID NEW M V; xtrim XS maxlen,LENGTH|minid,=,ID|limit,I [limit,I|minid,0]
xrange XS FROM TO [count,I]; xrevrange XS TO FROM [count,I]; xsetid XS ID [entriesadded,LENGTH] [maxdeletedid,ID]
xread [count,I] streams XS,AFTER|XS,XS,AFTER,AFTER; xread noack|group,a,b streams XS 0
xgroup create XS G ID|0|$ [mkstream] [entriesread,I]; xgroup create XS G 0 mkstream
xgroup setid XS G ID|0|-|$ [entriesread,I]; xgroup createconsumer|delconsumer XS G C
xreadgroup group G C [count,I] [noack] streams XS,>|XS,XS,>,>|XS,XS,>,AFTER; xreadgroup group G C count 3 streams XS >
xreadgroup group G C [count,I] streams XS AFTER; xack XS G ID [ID] [ID]; xpending XS G
xpending XS G [idle,IDLE] FROM TO I [C]; xautoclaim XS G C IDLE FROM [count,I] [justid]
xclaim XS G C IDLE ID [ID] [ID] [idle,900000000|idle,-5|time,PAT] [retrycount,I] [force] [justid] [lastid,ID]
xinfo stream XS [full|full,count,I]; xinfo groups XS; xinfo consumers XS G
"""
TOP_LEVEL = """
xread block 1|-1|x [count,I] streams XS AFTER; xreadgroup group G C block 1 streams XS >; xgroup destroy XS G
xgroup create|setid|destroy|junk XS [G,0,junk]; xinfo stream|groups|consumers|junk [XS] [junk|full,count]
command getkeys xread,streams,a,b,0,0|xreadgroup,group,streams,c,streams,a,>|xinfo,stream,a|xgroup,destroy,a,g
"""
# In MULTI, Redis checks the arity of a subcommand while queueing it.
EXACT = {"xgroup", "xinfo"}
KEYS = {"XS": ["x1", "x2"]}
READ = {"stream": ["xrange", "-", "+"]}
GROUPS, CONSUMERS = ["g", b"g\xff"], ["", "c", "c" * 150, b"\xff"]
MAX = 2**64 - 1


def newest(run, step=0):
    run.stream_ms = getattr(run, "stream_ms", 0) + step
    return run.stream_ms


def new_id(run):
    return str(newest(run, run.random.choice([0, 1, 1]))) + run.random.choice(["", "-0", "-1", "-*", "-*"])


def old_id(run):
    ms = max(0, newest(run) - run.random.randrange(400 if run.large else 12))
    return str(ms) + run.random.choice(["", "", "-0", "-0", "-1", "-9"])


def bound(usual):
    odd = ["-", "+", "(-", "(", "(0-0", f"({MAX}-{MAX}", f"(1-{MAX}", "1-", "1-*", "1-2-3", "007", MAX + 1]
    return lambda run: run.random.choice([usual, usual, old_id(run), "(" + old_id(run)] * 3 + [run.random.choice(odd)])


WORDS = {
    "NEW": new_id,
    "ID": old_id,
    "FROM": bound("-"),
    "TO": bound("+"),
    "AFTER": lambda run: run.random.choice([0, 0, old_id(run), old_id(run), "$", ">"]),
    "LENGTH": lambda run: run.random.randint(200, 600) if run.large else run.random.randint(-1, 20),
    "IDLE": [0, 0, -1, 86400000],
    "G": GROUPS,
    "C": CONSUMERS,
}


def fill(run):
    commands = []
    for key in KEYS["XS"]:
        commands += [["del", key]] + [["xgroup", "create", key, group, 0, "mkstream"] for group in GROUPS]
        commands += [["xadd", key, newest(run) + n + 1, "field", run.members[n]] for n in range(400)]
        commands += [["xreadgroup", "group", group, consumer, "count", 40, "streams", key, ">"]
                     for group in GROUPS for consumer in CONSUMERS * 2]
    newest(run, 400)
    return commands


def generated_ids(run):
    start = run.random.choice([f"{2**63}-{MAX - 1}", f"{MAX}-{MAX - 1}"])
    adds = [["xadd", "generated", entry_id, "a", "b"] for entry_id in (start, "*", "*", f"{2**63}-*", "*")]
    return adds + [["xinfo", "stream", "generated"], ["del", "generated"]]


def approximate_trims(run):
    """Redis also removes batches of 100, provided that the entries are small and none was deleted."""
    commands = [["xadd", "capped", "maxlen", "~", 230, n, "a", "b"] for n in range(1, 421)]
    for threshold in run.random.sample([0, 10, 150, 250, 301, 500], 3):
        limit = run.random.choice([[], ["limit", 0], ["limit", 150]])
        commands.append(["xtrim", "capped", run.random.choice(["maxlen", "minid"]), "~", threshold, *limit])
    return commands + [["xinfo", "stream", "capped"], ["del", "capped"]]


SEQUENCES = [generated_ids, approximate_trims]


def check(run):
    run.compare([["xinfo", "stream", key, "full", "count", 0] for key in KEYS["XS"]])


def roughly(reply):
    return Near(int(reply[1]), 3600000)


def xpending(command, reply):
    if len(command) == 3 or reply[0] != "*":
        return reply
    return [(entry_id, owner, roughly(idle), count) for _, (entry_id, owner, idle, count) in reply[1]]


def xinfo(command, reply, name=None):
    kind, content = reply
    if name in (b"radix-tree-keys", b"radix-tree-nodes"):
        return shape(command, reply)
    if kind == ":" and (name in (b"idle", b"inactive") and content != b"-1" or int(content) > time.time() * 900):
        return roughly(reply)
    if not isinstance(content, list):
        return reply
    items = [xinfo(command, item, before) for (_, before), item in zip([(None, None)] + content, content)]
    # A script returns the fields of a map in any order.
    named = content[::2] and all(item[0] == "$" for item in content[::2]) and len(content) % 2 == 0
    if named and {b"name", b"length"} & {text for _, text in content[::2]}:
        return kind, sorted(zip(items[::2], items[1::2]), key=lambda pair: pair[0])
    return kind, items


NORMALISE = {"xpending": xpending, "xinfo": xinfo}
