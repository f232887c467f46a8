"""Function libraries."""
TOP_LEVEL = """
function load [replace] LIBRARY; function load replace LIBRARY; function load [junk] INVALID
function delete [one|two|ONE]; function flush [sync|async|junk]; function stats|kill|junk
function list [withcode] [libraryname,GLOB|libraryname,O*|libraryname|junk]; function restore junk [flush|junk]
fcall FUNCTION 1 K V; fcall_ro FUNCTION 1 K V; fcall FUNCTION -1|1|junk
"""
SETUP = [["function", "flush"]]
LIBRARIES = ["""#!lua name=one
local loader = redis
local function store(keys, args) return redis.call('set', keys[1], args[1]) end
redis.register_function('Store', store)
redis.register_function{function_name = 'sneak', callback = store, flags = {'allow-stale', 'no-writes'}}
redis.register_function{function_name = 'fetch', description = 'Reads a key', flags = {'no-writes'},
                        callback = function(keys) return {redis.call('get', keys[1]), math.floor(1.5)} end}
redis.register_function('late', function() loader.register_function('x', store) end)
redis.register_function('global', function() return KEYS end)
""", """#!LUA NAME="one"
redis.register_function('store', function(keys, args) return cjson.encode({#keys, #args}) end)
""", """#!lua name=two
redis.register_function('late', function() error('failed') end)
"""]
FUNCTIONS = ["store", "STORE", "sneak", "fetch", "late", "global", "missing"]
INVALID = ["x", "#!lua", "#!lua\n", "#!x name=a\n", "#!lua name=a name=b\n", "#!lua a=b\n", "#!lua name=a-b\n"]
INVALID += ["#!lua name=one\n" + body for body in ("", "x x", "x = 1", "return math", "redis.call('ping')")]
INVALID += ["#!lua name=one\nlocal f = function() end redis.register_function" + arguments for arguments in (
    "()", "(1)", "({}, f)", "('a', 1)", "('a-', f)", "('a', f) redis.register_function('a', f)", "{}", "{1}",
    "{[true] = 1}", "{function_name = {}}", "{function_name = 'a'}", "{callback = 1}", "{description = {}}",
    "{flags = 1}", "{flags = {'x'}}")]
WORDS = {"LIBRARY": LIBRARIES, "INVALID": INVALID, "FUNCTION": FUNCTIONS}


def sorted_lists(command, reply):
    """Libraries and functions have no order. They are the only lists of lists."""
    kind, content = reply
    if not isinstance(content, list):
        return reply
    items = [sorted_lists(command, item) for item in content]
    return kind, sorted(items, key=repr) if all(isinstance(item[1], list) for item in items) else items


NORMALISE = {"function": sorted_lists}


def check(run):
    listing = ["function", "list", "withcode"]
    calls = [[name, function, 1, "called", "v"] for name in ("fcall", "fcall_ro") for function in FUNCTIONS]
    run.compare([*SETUP, ["multi"], ["function", "load", LIBRARIES[0]], *calls, ["exec"]])
    run.compare([["function", "load", "replace", code] for code in INVALID] + [listing] + calls)
    payloads = [server.call("function", "dump")[1] for server in run.servers]
    for payload in payloads:
        for policy in [], ["append"], ["replace"], ["flush"]:
            for before in [], [["function", "load", LIBRARIES[1]]], [["function", "load", LIBRARIES[2]]]:
                run.compare([*SETUP, *before])
                kinds = {server.call("function", "restore", payload, *policy)[0] for server in run.servers}
                assert len(kinds) == 1, f"FUNCTION RESTORE {policy} after {before} failed on one server"
                run.compare([listing])
