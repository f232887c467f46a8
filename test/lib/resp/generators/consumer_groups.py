"""The lag of consumer groups and the times of their consumers, after deletes and trims. The reference is Valkey 9."""
from generators.streams import CONSUMERS, GROUPS, new_id, old_id

VALKEY = True
TEMPLATES = """
xadd XS NEW a b; xadd XS NEW a b; xadd XS NEW a b; xadd XS maxlen LENGTH NEW a b; xtrim XS maxlen LENGTH; xdel XS ID
xgroup create XS G 0|$ mkstream; xgroup createconsumer|delconsumer XS G C; xack XS G ID
xreadgroup group G C [count,1|count,3] [noack] streams XS >; xreadgroup group G C streams XS 0
xclaim XS G C 0|86400000 ID; xautoclaim XS G C 0|86400000 0 count 1; xinfo consumers XS G
"""
EXACT = {"xadd", "xtrim", "xdel", "xgroup", "xack", "xreadgroup", "xclaim", "xautoclaim", "xinfo"}
WORDS = {"XS": ["x1", "x2"], "NEW": new_id, "ID": old_id, "LENGTH": [0, 2, 5, 9], "G": GROUPS, "C": CONSUMERS}


def id_of(reply):
    return [int(part) for part in reply[1].split(b"-")]


def fields(reply):
    return {name: value for (_, name), value in zip(reply[1][::2], reply[1][1::2])}


def positions(server, key):
    """Valkey 9.1.0 counts trimmed entries in the lag of a group that is before the first entry; 9.2 does not."""
    reply = server.call("xinfo", "stream", key, "full")
    if reply[0] == "-":
        return
    stream = fields(reply)
    for group in map(fields, stream[b"groups"][1]):
        trimmed = (stream[b"length"][1] == b"0"
                   or id_of(group[b"last-delivered-id"]) < id_of(stream[b"recorded-first-entry-id"]))
        yield group[b"last-delivered-id"], group[b"entries-read"], group[b"lag"][0] if trimmed else group[b"lag"]


def check(run):
    run.compare([["del", "x1", "x2"]])
    for _ in range(500):
        command = run.data_command()
        run.compare([command])
        for key in WORDS["XS"]:
            ours, theirs = (list(positions(server, key)) for server in run.servers)
            assert ours == theirs, f"groups of {key} after {command}\n  respgate: {ours}\n  valkey:   {theirs}"
