"""Scripts and their Lua libraries."""
TOP_LEVEL = """
script load SCRIPT; script exists SHA; script flush [sync]; eval SCRIPT 1 K V; eval_ro READER 1 K V
evalsha SHA 0; evalsha_ro SHA 0; script kill|load|exists
"""
SETUP = [["script", "flush"]]
SCRIPTS = r"""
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
return {redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL, redis.set_repl(3)}
return redis.set_repl(4)
return {redis.REDIS_VERSION:sub(1, 4), redis.REDIS_VERSION_NUM / 256, redis.replicate_commands() == true}
return {redis.breakpoint(), redis.debug('x')}
return {1, redis.log(redis.LOG_DEBUG, 'value', false, {}, nil, 1.5)}
redis.log({}, 'x')
return {redis.sha1hex(0.1), redis.sha1hex(false)}
math.randomseed(#ARGV[1] - 2) return {tostring(math.random()), math.random(1000), math.random(-5, 5)}
return math.random(0)
return #redis.call('time')
return redis.call('function', 'list')
return redis.call('select', 16)
return cjson.decode(ARGV[1])
return cjson.decode()
return cjson.encode(type)
return cmsgpack.pack()
local t = {} t[1] = t return cmsgpack.pack(t, type, {1, nil, 3}, {[0] = 1}, {[1.5] = 1}, nil)
return cmsgpack.unpack('\196\1a')
return cmsgpack.unpack('\193')
return cmsgpack.unpack('\221\127\255\255\255\1')
return cmsgpack.unpack('\147\1\192\3')[3]
return {{cmsgpack.unpack('')}, {cmsgpack.unpack_one('\1\2')}, {cmsgpack.unpack_one('\1\2', 1)}}
return {{cmsgpack.unpack_limit('\1\2\3', 2)}, {cmsgpack.unpack_limit('\1\2', 0)}, {cmsgpack.unpack_limit('\1\2', 0, 1)}}
return cmsgpack.unpack_one('\1', 2)
return {struct.unpack('Bc0sc2', '.' .. struct.pack('Bc0sc2', #ARGV[1], ARGV[1], KEYS[1], 'abc'), 2)}
return struct.pack('z')
return struct.pack('i')
return struct.pack('i33', 1)
return struct.pack('!3i', 1)
return struct.size('s')
return struct.size('c99999999999')
return struct.unpack('i', 'a')
return struct.unpack('s', 'a')
return struct.unpack('c0', 'a')
return struct.unpack('bc0', '\255a')
return struct.unpack('b', 'a', 0)
""".strip().split("\n")
SHEBANG = "#!{}\nreturn redis.call('del', KEYS[1])"
SCRIPTS += ["#!lua"] + [SHEBANG.format(line) for line in ("lua flags=no-writes", "lua flags=x", "lua x", "python")]
# With EVAL_RO, Redis refuses these at once, and respgate at their first write.
WRITERS = [SHEBANG.format(line) for line in (
    "lua", "lua  flags= flags=allow-oom,allow-stale,no-cluster,allow-cross-slot-keys")]
WORDS = {
    "SCRIPT": SCRIPTS + WRITERS,
    "READER": SCRIPTS,
    "SHA": ["e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "E0E1F9FABFC9D4800C877A703B823AC0578FF8DB", "0" * 40],
}


def number(run):
    return f"{run.random.choice(['', '-'])}2^{run.random.choice([0, 5, 7, 8, 15, 16, 31, 32, 52, 63])}" + \
        run.random.choice(["", "-1", "+0.5", "+0.1"])


def value(run, depth=0):
    kind = run.random.randrange(6 if depth < 2 else 4)
    if kind == 5:
        return "{key = " + value(run, depth + 1) + "}"
    if kind == 4:
        return "{" + ", ".join(value(run, depth + 1) for _ in range(run.random.choice([0, 1, 15, 16]))) + "}"
    if kind == 3:
        return f"('x'):rep({run.random.choice([0, 31, 32, 255, 256, 65536 if depth == 0 else 1])})"
    return number(run) if kind else run.random.choice(["true", "false", "1/0", "1e300"])


def message_pack(run):
    script = f"local s = cmsgpack.pack({value(run)}, {value(run)}) return {{s, cmsgpack.pack(cmsgpack.unpack(s))}}"
    return ["eval", script, 0]


def structure(run):
    """Signed integers above 8 bytes are left out, because Redis does not read back what it packed."""
    layout = "".join(run.random.choices("b B h H i I l L T f d x i3 I6 I10 < > ! !2".split() + [" "], k=8))
    script = f"local s = struct.pack(ARGV[1], {', '.join(number(run) for _ in range(8))}) " \
        "return {s, struct.size(ARGV[1]), cmsgpack.pack(struct.unpack(ARGV[1], s))}"
    return ["eval", script, 0, layout]


def check(run):
    names = "eval", "eval_ro"
    run.compare([[name, script, 1, run.word("K"), run.word("V")] for script in SCRIPTS for name in names])
    run.compare([["eval", script, 1, run.word("K")] for script in WRITERS])
    run.compare([generate(run) for generate in (message_pack, structure) for _ in range(50)])
    select = ["eval", "redis.call('select', ARGV[1]) return redis.call('incr', 'selected')", 0, run.databases[-1]]
    run.compare([["select", 0], select, ["get", "selected"], ["multi"], select, ["get", "selected"], ["exec"]])
    run.compare([[name, "return redis.call('publish', 'script', 'x')", 0] for name in names])
