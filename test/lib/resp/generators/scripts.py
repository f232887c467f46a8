"""Scripts."""
TOP_LEVEL = """
script load SCRIPT; script exists SHA; script flush [sync]; eval SCRIPT 1 K V; eval_ro SCRIPT 1 K V
evalsha SHA 0; evalsha_ro SHA 0
"""
SETUP = [["script", "flush"]]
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
WORDS = {
    "SCRIPT": SCRIPTS,
    "SHA": ["e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "E0E1F9FABFC9D4800C877A703B823AC0578FF8DB", "0" * 40],
}
