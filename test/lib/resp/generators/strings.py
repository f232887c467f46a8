"""Strings, counters and bits."""
TEMPLATES = """
append S V; decr S; decrby S N; get S; getdel S; getrange S J J; getset S V
getex S [ex,TTL|px,PTTL|exat,AT|pxat,PAT|persist]; incr S; incrby S N; incrbyfloat S F; mget S [K] [K]; strlen S
mset S V [S,V]; msetnx S V [S,V]; psetex S PTTL V; setex S TTL V; setnx S V; setrange S J V; substr S J J
set S V [nx|xx] [get] [ex,TTL|px,PTTL|exat,AT|pxat,PAT|keepttl]; set S N; set S V nx|keepttl xx|ex,TTL
getbit S U; setbit S U 0|1|2; bitcount S [J,J] [bit|byte]; bitpos S 0|1|0|1|2 [J] [J] [bit|byte]
bitop and|or|xor|not S S [S] [S]; bitop not S S; bitfield_ro S [get,TYPE,O] [get,TYPE,O|set,TYPE,O,1|overflow,sat]
bitfield S [overflow,HOW] [get,TYPE,O] [set,TYPE,O,BITS] [overflow,HOW] [incrby,TYPE,O,BITS] [get,TYPE,O]
bitfield S overflow HOW set|incrby TYPE O BITS incrby TYPE O BITS
mset text1 TEXT text2 TEXT; lcs text1 text2|text2|missing|lex [len] [idx] [minmatchlen,I] [withmatchlen]
"""
KEYS = {"S": ["s1", "s2", "s3"]}
READ = {"string": ["get"]}
LONG = 2**20 + 20000  # more than fits in one record


def offset(small, scale):
    """In mode large, often an offset near a chunk boundary or the size limit of a record."""
    def choose(run):
        if run.large and run.random.random() < 0.4:
            return scale * run.random.choice([4096, 65536, 2**20, LONG]) + run.random.randint(-20, 20)
        return run.random.choice(small)
    return choose


WORDS = {
    "J": offset([0, 0, 1, 1, 2, 3, 5, 20, -1, -1, -2, -3, -20], 1),
    "U": offset([0, 1, 7, 8, 30, -1, 2**32], 8),
    "O": offset([0, 0, 1, 7, 8, 30, "#0", "#1", "#3"] * 4 + [-1, "#", 2**32], 8),
    "TYPE": ["u1", "i1", "u4", "i5", "u8", "i8", "i32", "u63", "i63", "i64"] * 5 + ["u64", "i0", "U8", "x8"],
    "HOW": ["wrap", "sat", "fail"],
    "BITS": [0, 1, -1, 15, 16, -16, 127, 128, -129, 255, 2**62, -2**62, 2**63 - 1],
    "TEXT": lambda run: "".join(run.random.choices("abc", k=run.random.randrange(200 if run.large else 20))),
}


def fill(run):
    content = run.random.choice([run.random.randbytes(LONG), b"\xff" * LONG, bytes(LONG - 9) + b"\x10"])
    return [["set", run.random.choice(KEYS["S"]), content]]
