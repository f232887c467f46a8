"""Hashes, lists, sets and sorted sets, and SORT."""
from replies import scan_page, shape, unordered, unordered_pairs

TEMPLATES = """
hset H M V [M,V]; hmset H M N [M,V]; hsetnx H M V; hget H M; hmget H M [M]; hdel H M [M]; hlen H; hstrlen H M
hexists H M; hkeys H; hvals H; hgetall H; hincrby H M N; hincrbyfloat H M F; hrandfield H [I] [withvalues]
hscan H 0 count ALL [match,GLOB]
lpush L M [M] [M]; rpush L M [M] [M] [M]; lpushx L M; rpushx L M [M]; lpop L [I]; rpop L [I]; llen L; lindex L I
lset L I M; lrange L I I; lrange L 0 -1; ltrim L I I; lrem L I M; linsert L before|after M M; rpoplpush L L
lpos L M [rank,I] [count,I] [maxlen,I]; lmove L L left|right left|right; lmpop 1,L|2,L,L|0,L left|right [count,I]
blpop L [L] WAIT; brpop L [L] WAIT; brpoplpush L L WAIT; blmove L L left|right left|right WAIT
blmpop WAIT 1,L|2,L,L|0,L left|right [count,I]
sadd E M [M] [M]; sadd E M M M M; srem E M [M]; sismember E M; smismember E M [M]; scard E; smembers E; smove E E M
spop E ALL; spop missing; srandmember E [I]; sscan E 0 count ALL [match,GLOB]; sunion E [E]; sinter E [E] [E]
sdiff E [E]; sunionstore E E [E]; sinterstore E E [E]; sdiffstore E E [E]; sintercard 1,E|2,E,E|3,E [limit,I]
zadd Z [nx|xx] [gt|lt] [ch] [incr] F M [F,M]; zadd Z F M F M F M; zincrby Z F M; zrem Z M [M]; zscore Z M; zcard Z
zmscore Z M [M]; zrank Z M; zrevrank Z M; zcount Z B B; zpopmin Z [I]; zpopmax Z [I]; zrandmember Z [I] [withscores]
zmpop 1,Z|2,Z,Z min|max [count,I]; zrange Z I I [rev] [withscores]; zrevrange Z I I [withscores]
bzpopmin Z [Z] WAIT; bzpopmax Z [Z] WAIT; bzmpop WAIT 1,Z|2,Z,Z min|max [count,I]; zscan Z 0 count ALL [match,GLOB]
zrange Z B B byscore [rev] [limit,I,I] [withscores]; zrange Z I I limit I I; zrangestore Z Z I,I|B,B,byscore [rev]
zrangebyscore Z B B [withscores] [limit,I,I]; zrevrangebyscore Z B B [withscores] [limit,I,I]
zremrangebyrank Z I I; zremrangebyscore Z B B; zadd lex 0 M 0 M 0 M; zlexcount lex X X; zremrangebylex lex X X
zrangebylex lex X X [limit,I,I]; zrevrangebylex lex X X [limit,I,I]; zrange lex X X bylex [rev] [withscores]
zunion 2 Z Z|E [weights,W,W] [aggregate,min|aggregate,max] [withscores]; zdiff 1,Z|2,Z,Z|2,Z,E [withscores]
zinter 2 Z Z|E [weights,W,W] [aggregate,min|aggregate,sum] [withscores]; zintercard 0,Z|2,Z,Z [limit,I]
zunionstore Z 2 Z Z|E [weights,W,W]; zinterstore Z 2 Z Z [aggregate,max]; zdiffstore Z 2 Z Z
zunion 3 Z Z E weights W W W withscores; zinter 3 Z Z E weights W W W withscores
rpush ids 1 2 3 ID ID; sort L|E|Z [alpha] [asc|desc] [limit,I,I] [store,L]; sort_ro L|E|Z alpha [desc] [store,L]
sort ids [by,PATTERN] [desc] [limit,I,I] [get,PATTERN] [get,#] [store,sorted]
hset name1|name2 a M; sort_ro ids by name*->a alpha [desc] get name*->a
sort ids|lex by nosort [desc] [limit,I,I] [get,#]; sort E by nosort [desc] [limit,I,I] store L
"""
# ZRANK and ZREVRANK take WITHSCORE, so their arity is that of Redis 7.2.
EXACT = {"zrank", "zrevrank", "spop", "lex", "name*->a"}
KEYS = {"H": ["h1", "h2"], "L": ["l1", "l2"], "E": ["e1", "e2", "e3"], "Z": ["z1", "z2", "z3"]}
WORDS = {
    "W": [1, 2, 0.5, "inf"],
    "B": ["-inf", "-inf", "+inf", "+inf", 0, 1, "(1", 2, "(2", -3, "(0.5"],
    "X": ["-", "-", "+", "+", "[a", "(a", "[b", "(c", "[d", "[", "[2", "(45"],
    "ALL": [10**5, 10**5, 10**5, 0, -1],
    "WAIT": [0.002] * 10 + [-1, "nan"],
    "ID": [1, 2, "1.0", " 2", "", -3.5, "1e2", "inf", "0x10"],
    "PATTERN": ["s*", "h*->a", "h*->b", "h*->", "l*", "s1", "#"],
}
READ = {"hash": ["hgetall"], "list": ["lrange", 0, -1], "set": ["smembers"], "zset": ["zrange", 0, -1, "withscores"]}
NORMALISE = {
    **dict.fromkeys(["smembers", "sunion", "sinter", "sdiff", "spop", "hkeys", "hvals"], unordered),
    **dict.fromkeys(["srandmember", "hrandfield", "zrandmember"], shape),
    "hgetall": unordered_pairs,
    "hscan": scan_page(unordered_pairs),
    "sscan": scan_page(unordered),
    "zscan": scan_page(unordered_pairs),
}


def fill(run):
    def each(make):
        return [word for name in run.random.sample(run.members, len(run.members) * 2 // 3) for word in make(name)]

    commands = [["hset", key, *each(lambda name: [name, run.word("V")])] for key in KEYS["H"]]
    commands += [["rpush", key, *each(lambda _: [run.word("M")])] for key in KEYS["L"]]
    commands += [["sadd", key, *each(lambda name: [name])] for key in KEYS["E"]]
    commands += [["zadd", key, *each(lambda name: [run.random.randint(-20, 20) / 4, name])] for key in KEYS["Z"]]
    commands += [["zadd", "lex", *each(lambda name: [0, name])]]
    return [["del", *(command[1] for command in commands)], *commands]


def check_random_members(run):
    ours, theirs = run.servers
    for name, key, lookup in (("srandmember", "e1", "smismember"), ("hrandfield", "h1", "hmget"),
                              ("zrandmember", "z1", "zmscore"), ("spop", "e1", "smismember")):
        chosen = [member for _, member in ours.call(name, key, 50)[1]]
        assert len(set(chosen)) == 50, f"{name} repeated a member"
        assert not {(":", b"0"), ("$", None), ("_", b"")} & set(theirs.call(lookup, key, *chosen)[1]), name
    theirs.call("srem", "e1", *chosen)


def check_cursor(run, prefix, key):
    """A scan returns each lasting member once, in small pages, while other members come and go."""
    add = {"h": lambda m: ["hset", key, m, 1], "s": lambda m: ["sadd", key, m], "z": lambda m: ["zadd", key, 1, m]}
    step = 1 if prefix == "s" else 2
    lasting = {name for _, name in run.compare([[prefix + "scan", key, 0, "count", 10**5]])[0][1][1][1][::step]}
    cursor, seen = 0, []
    while cursor != b"0":
        (_, cursor), (_, page) = run.servers[0].call(prefix + "scan", key, cursor, "count", 40)[1]
        assert len(page) <= 41 * step, f"{prefix}scan ignored COUNT"
        seen += [name for _, name in page[::step]]
        gone = [name.encode() for name in run.random.sample(run.members, 10)]
        lasting -= set(gone)
        run.compare([["hdel" if prefix == "h" else prefix + "rem", key, *gone],
                     *map(add[prefix], run.random.sample(run.members, 10))])
    assert sorted(name for name in seen if name in lasting) == sorted(lasting), f"{prefix}scan missed or repeated"


def check(run):
    if run.large:
        run.compare(fill(run))
        check_random_members(run)
        for prefix, key in (("h", "h1"), ("s", "e1"), ("z", "z1")):
            check_cursor(run, prefix, key)
