"""Sends the same random commands to respgate and to redis-server, and compares the replies.

usage: resp_differential.py GATEWAY_URL REDIS_URL FIRST_SEED SEEDS COMMANDS_PER_SEED

Odd seeds use RESP2 and even seeds RESP3. Nothing depends on timing: an expiry time is in the past or hours away, and
no two TTLs are close to each other.
"""
import random
import sys

from resp import Connection

# A word in capitals is drawn from WORDS. a|b is a choice, [x] is optional, and a comma joins words into one unit.
TEMPLATES = """
append S V; bitcount S [I,I] [bit|byte]; decr S; decrby S N; get S; getbit S U; getdel S; getrange S I I; getset S V
getex S [ex,TTL|px,PTTL|exat,AT|pxat,PAT|persist]; incr S; incrby S N; incrbyfloat S F; mget S [K] [K]; strlen S
mset S V [S,V]; msetnx S V [S,V]; psetex S PTTL V; setex S TTL V; setnx S V; setbit S U 0|1|2; setrange S I V
set S V [nx|xx] [get] [ex,TTL|px,PTTL|exat,AT|pxat,PAT|keepttl]; set S N; set S V nx|keepttl xx|ex,TTL; substr S I I
copy K K [replace] [db,0]; del K [K]; unlink K; exists K [K] [K]; touch K [K]; type K; rename K K; renamenx K K
expire K TTL [nx|xx|gt|lt] [xx|gt]; pexpire K PTTL [gt|lt]; expireat K AT [nx|xx|gt|lt]; pexpireat K PAT [gt|lt]
ttl K; pttl K; expiretime K; pexpiretime K; persist K
hset H M V [M,V]; hmset H M N [M,V]; hsetnx H M V; hget H M; hmget H M [M]; hdel H M [M]; hlen H; hstrlen H M
hexists H M; hkeys H; hvals H; hgetall H; hincrby H M N; hincrbyfloat H M F; hrandfield H [I] [withvalues]
hscan H 0 [match,GLOB] [count,I]
lpush L M [M] [M]; rpush L M [M] [M] [M]; lpushx L M; rpushx L M [M]; lpop L [I]; rpop L [I]; llen L; lindex L I
lset L I M; lrange L I I; lrange L 0 -1; ltrim L I I; lrem L I M; linsert L before|after M M; rpoplpush L L
lpos L M [rank,I] [count,I] [maxlen,I]; lmove L L left|right left|right; lmpop 1,L|2,L,L|0,L left|right [count,I]
sadd E M [M] [M]; sadd E M M M M; srem E M [M]; sismember E M; smismember E M [M]; scard E; smembers E; smove E E M
spop E 0|100|-1; spop missing; srandmember E [I]; sscan E 0 [match,GLOB]; sunion E [E]; sinter E [E] [E]; sdiff E [E]
sunionstore E E [E]; sinterstore E E [E]; sdiffstore E E [E]; sintercard 1,E|2,E,E|3,E [limit,I]
zadd Z [nx|xx] [gt|lt] [ch] [incr] F M [F,M]; zadd Z F M F M F M; zincrby Z F M; zrem Z M [M]; zscore Z M; zcard Z
zmscore Z M [M]; zrank Z M; zrevrank Z M; zcount Z B B; zpopmin Z [I]; zpopmax Z [I]; zrandmember Z [I] [withscores]
zmpop 1,Z|2,Z,Z min|max [count,I]; zscan Z 0 [match,GLOB]; zrange Z I I [rev] [withscores]; zrevrange Z I I [withscores]
zrange Z B B byscore [rev] [limit,I,I] [withscores]; zrange Z I I limit I I; zrangestore Z Z I,I|B,B,byscore [rev]
zrangebyscore Z B B [withscores] [limit,I,I]; zrevrangebyscore Z B B [withscores] [limit,I,I]
zremrangebyrank Z I I; zremrangebyscore Z B B; zadd lex 0 M 0 M 0 M; zlexcount lex X X; zremrangebylex lex X X
zrangebylex lex X X [limit,I,I]; zrevrangebylex lex X X [limit,I,I]; zrange lex X X bylex [rev] [withscores]
zunion 2 Z Z|E [weights,W,W] [aggregate,min|aggregate,max] [withscores]; zdiff 1,Z|2,Z,Z|2,Z,E [withscores]
zinter 2 Z Z|E [weights,W,W] [aggregate,min|aggregate,sum] [withscores]; zintercard 0,Z|2,Z,Z [limit,I]
zunionstore Z 2 Z Z|E [weights,W,W]; zinterstore Z 2 Z Z [aggregate,max]; zdiffstore Z 2 Z Z; ping [V]; echo V; time
"""
# These are not allowed in scripts or transactions, or have other replies there.
TOP_LEVEL = """
keys GLOB; scan 0 count 1000 [match,GLOB] [type,string|type,zset]; randomkey; select 0|1; watch missing; unwatch
exec; discard; script load SCRIPT; script exists SHA; script flush [sync]; eval SCRIPT 1 K V; eval_ro SCRIPT 1 K V
evalsha SHA 0; evalsha_ro SHA 0; client setname M; client getname; config get databases; info cluster; nonsense [M]
command getkeys mset,a,b,c,d|eval,x,1,k,v|zunionstore,d,2,a,b|ping,x; hello 4|x; auth a b c
"""
SCRIPTS = """
return 1
return {1, 2.9, 'x', {true, false, 3}, nil, 4}
return {KEYS[1], ARGV[1], #ARGV}
return {ok = 'fine'}
return {err = 'CUSTOM failure'}
return redis.error_reply('MY error')
return redis.error_reply('word')
return redis.status_reply('done')
return {double = 3.5}
return {map = {a = 1}}
return {set = {a = true}}
return {big_number = '123456789012345678901234567890'}
return {verbatim_string = {format = 'txt', string = 'text'}}
redis.setresp(3) return {true, false, redis.call('get', 'missing') == nil}
redis.call('set', KEYS[1], ARGV[1]) error('after the write')
redis.call('set', KEYS[1], 1.5) return redis.call('incrbyfloat', KEYS[1], 1e3)
return redis.call('get', redis.call('type', KEYS[1]).ok)
return {pcall(redis.call, 'incr', KEYS[1])}
return {xpcall(function() error('x', 0) end, function(e) return e .. '!' end)}
return redis.call()
return redis.call('nonsense')
return redis.call('get')
return redis.call('get', {})
return redis.call('multi')
return redis.sha1hex(ARGV[1])
return cjson.encode(cjson.decode('[1,"a",null,{"b":true}]'))
return {bit.band(12, 10), string.match('a:b', '(.-):'), table.concat({1, 2}, '-'), math.floor(2.5), unpack({7})}
for word in string.gmatch('a b', '%a') do return word end
local t = {} for k, v in ('a=1,b=2'):gmatch('(%w)=(%w)') do t[#t + 1] = v .. k end table.sort(t) return t
return {('a.b.c'):find('.', -3, true)}
return {string.find(1234, 3), ('ab'):find('c') == nil, ('ab'):find('', 9), ('a b'):gsub('%a', '%0%0', 1)}
return undefined
defined = 1
return loadstring('return ...')(5)
local t = {} for i = 1, 7999 do t[i] = 'missing' end return redis.call('exists', 'missing', unpack(t, 2))
redis.call = nil
setmetatable(_G, {})
return {bit.tohex(65535, -2^31), bit.tohex(255, 2), (''):rep(9)}
return (
""".strip().split("\n") + ["#!lua flags=no-writes\nreturn redis.call('del', KEYS[1])"]
KEYS = {"S": ["s1", "s2", "s3"], "H": ["h1", "h2"], "L": ["l1", "l2"], "E": ["e1", "e2", "e3"], "Z": ["z1", "z2", "z3"]}
WORDS = {
    "K": sum(KEYS.values(), []),
    "V": ["", "x", "hello world", "7", "-3", "007", "1.5", " 1", b"\0\r\n\xff", b"\xff\xfeRESPl\x01a", "v" * 200],
    "M": ["a", "b", "c", "d", "ab", "10", "9", b"\xfe"],
    "I": [0, 0, 1, 1, 2, 3, 5, 20, -1, -1, -2, -3, -20],
    "U": [0, 1, 7, 8, 30, -1],
    "N": [0, 1, 5, -7, 2**63 - 1, -2**63, 2**63, "+1", "-0"],
    "F": [0, 1, 1, 2, -3, 0.5, 0.1, -2.25, "1e3", "3.0e-5", "inf", "-inf", "nan"],
    "W": [1, 2, 0.5, "inf"],
    "B": ["-inf", "-inf", "+inf", "+inf", 0, 1, "(1", 2, "(2", -3, "(0.5"],
    "X": ["-", "-", "+", "+", "[a", "(a", "[b", "(c", "[d", "["],
    "AT": [4102444800, 4102444801, 4200000000, 1, 0],
    "PAT": [4102444800000, 4102444800499, 4102444800500, 1000, -1],
    "GLOB": ["*", "?", "a*", "*1", "[a-h]*", "[^s]?", "\\a", "*[12]", "[", "**b"],
    "SCRIPT": SCRIPTS,
    "SHA": ["e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "E0E1F9FABFC9D4800C877A703B823AC0578FF8DB", "0" * 40],
}
UNORDERED = {"smembers", "sunion", "sinter", "sdiff", "spop", "hkeys", "hvals", "keys"}
RANDOM = {"srandmember", "hrandfield", "zrandmember", "randomkey", "time"}
LATER_OPTIONS = {"zrank", "zrevrank"}  # they take WITHSCORE, so their arity is that of Redis 7.2
WRAPPERS = [f"redis.setresp({v}) return redis.{f}(unpack(ARGV))" for v in (2, 3) for f in ("call", "pcall")]
FAR_SECONDS = 4 * 10**9  # absolute expiry times are later, and every TTL ends earlier


def templates(text):
    return [t.split() for t in text.replace("\n", ";").split(";") if t.strip()]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.ttls = self.random.sample(range(10**4, 3 * 10**8, 10**4), 20000)
        self.data, self.top_level = templates(TEMPLATES), templates(TOP_LEVEL)

    def word(self, name):
        if name in ("TTL", "PTTL"):
            seconds = self.ttls.pop() if self.random.random() < 0.9 else self.random.choice([0, -5, 2**63 // 1000])
            return seconds * 1000 if name == "PTTL" else seconds
        if name in KEYS:
            return self.random.choice(KEYS[name] if self.random.random() < 0.93 else WORDS["K"])
        return self.random.choice(WORDS.get(name, [name]))

    def command(self, choices):
        args = []
        for part in self.random.choice(choices):
            if not part.startswith("[") or self.random.random() < 0.5:
                args += map(self.word, self.random.choice(part.strip("[]").split("|")).split(","))
        damage = self.random.random()
        if choices is self.top_level or args[0] in LATER_OPTIONS | {"spop"} or "lex" in args:
            return args
        if damage < 0.03:
            args.pop(-1 if len(args) > 1 else 0)
        elif damage < 0.06:
            args.append("junk")
        elif damage < 0.1 and len(args) > 2:
            args[self.random.randrange(2, len(args))] = "junk"
        return args or ["ping"]

    def group(self):
        kind = self.random.random()
        if kind < 0.03:
            body = [self.command(self.data) for _ in range(self.random.randrange(6))]
            extra = self.random.choice([[], [], [], [], [["multi"]], [["watch", "s1"]], [["client", "getname"]]])
            return [["multi"], *body, *extra, [self.random.choice(["exec"] * 5 + ["discard"])]]
        if kind < 0.1:
            return [["eval", self.random.choice(WRAPPERS), 0, *self.command(self.data)]]
        if kind < 0.11:
            # WATCH misses an absent key that is created and deleted again, so the key must exist.
            key = self.word("K")
            return [["setnx", key, 1], ["watch", key]]
        if kind < 0.111:
            return [[self.random.choice(["flushdb", "flushall"])]]
        if kind < 0.114:
            # Redis counts an expired key until something reads it.
            return [["exists", *WORDS["K"]], ["dbsize"]]
        command = self.command(self.top_level if kind < 0.2 else self.data)
        # Unlike Redis, the gateway refuses data commands after a failed SELECT.
        return [command, ["select", 0]] if command[0] == "select" else [command]

    def pipeline(self):
        return [command for _ in range(self.random.choice([1, 1, 5, 30])) for command in self.group()]


def shape(reply):
    kind, content = reply
    return kind, [shape(item) for item in content] if isinstance(content, list) else kind == "-" and content or None


def pairs(items):
    return sorted(zip(items[::2], items[1::2]))


def normalise(command, reply):
    """Removes what Redis leaves unspecified: the order of hashes and sets, random choices, and the current time."""
    name = command[3] if command[0] == "eval" and command[1] in WRAPPERS else command[0]
    kind, content = reply
    if name in RANDOM:
        return shape(reply), content is None
    if name in ("ttl", "pttl", "expiretime", "pexpiretime") and kind == ":" and int(content) > 0:
        seconds = int(content) // (1000 if name[0] == "p" else 1)
        return reply if name.endswith("time") and seconds > FAR_SECONDS else seconds
    if not isinstance(content, list):
        return reply
    if name in UNORDERED:
        return kind, sorted(content)
    if name == "hgetall":
        return kind, pairs(content)
    if name.endswith("scan"):
        return content[0], (pairs if name in ("hscan", "zscan") else sorted)(content[1][1])
    return reply


def same(command, ours, theirs):
    ours, theirs = normalise(command, ours), normalise(command, theirs)
    return abs(ours - theirs) < 3600 if isinstance(ours, int) and isinstance(theirs, int) else ours == theirs


def differences(commands, our_replies, their_replies):
    queued = []
    for command, ours, theirs in zip(commands, our_replies, their_replies):
        if theirs == ("+", b"QUEUED"):
            queued.append(command)
        if command == ["exec"] and ours[0] == theirs[0] == "*" and ours[1] and len(ours[1]) == len(theirs[1] or []):
            yield from differences(queued, ours[1], theirs[1])
        elif not same(command, ours, theirs):
            yield f"{command}\n  respgate: {ours}\n  redis:    {theirs}"
        if command in (["exec"], ["discard"]):
            queued = []


def run_seed(urls, seed, count, used):
    servers = [Connection(url) for url in urls]
    for server in servers:
        server.pipeline([["hello", 3 - seed % 2], ["flushall"], ["script", "flush"]])
    generator = Generator(seed)
    while count > 0:
        commands = generator.pipeline()
        count -= len(commands)
        if count <= 0:
            commands += [["multi"], ["reset"], ["exec"], ["get", "missing"], ["flushdb"], ["flushall"], ["quit"]]
        used.update(command[0] for command in commands)
        for difference in differences(commands, *(server.pipeline(commands) for server in servers)):
            print(f"seed {seed}: {difference}")
            return False
    return True


def check_table(urls, used):
    """Every command was sent, and has the arity and key positions that Redis reports."""
    gateway, redis = (Connection(url) for url in urls)
    for _, ours in gateway.call("command")[1]:
        name = ours[0][1].decode()
        theirs = redis.call("command", "info", name)[1][0][1]
        assert name in used, f"{name} was never sent"
        assert ours[3:6] == theirs[3:6] and (ours[1] == theirs[1] or name in LATER_OPTIONS), (ours, theirs)


def main():
    urls, (first, seeds, count) = sys.argv[1:3], map(int, sys.argv[3:])
    used = set()
    if not all([run_seed(urls, seed, count, used) for seed in range(first, first + seeds)]):
        sys.exit(1)
    check_table(urls, used)


if __name__ == "__main__":
    main()
