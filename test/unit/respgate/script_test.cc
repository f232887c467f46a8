// What the differential test cannot compare with Redis: limits, suspension, caching and the stored libraries.
#include <gtest/gtest.h>

#include "cmd/respgate/rdb/payload.h"
#include "cmd/respgate/script/convert.h"
#include "cmd/respgate/script/lua_state.h"
#include "cmd/respgate/script/sandbox.h"
#include "cmd/respgate/script/script_cache.h"
#include "cmd/respgate/txn/fibers.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

using testing::IsSubstring;

class RespScripts : public RespHarness {
 protected:
  // As show(), with the gateway's cache.
  std::string cached(const Args& args) {
    std::vector units{unit_of(args)};
    auto& step = units[0].steps[0];
    const auto resolved = resolve_script(cache_, *step.command, args);
    if (!resolved) return resolved.error().text;
    step.script = *resolved;
    run_pipeline(units);
    return show_reply(units[0].reply);
  }
  std::string eval(const std::string& source) { return cached({"eval", source, "0"}); }
  static std::string library(const std::string& name, const std::string& function, const std::string& result) {
    return "#!lua name=" + name + "\nredis.register_function('" + function + "', function() return " + result + " end)";
  }

  ScriptCache cache_;
};

TEST_F(RespScripts, AScriptCannotCatchAFailedRead) {
  store_.before_request = [](const auto&) -> base::Status { return base::fail(base::Code::unavailable, "no leader"); };
  for (const std::string read : {"pcall(redis.call, 'get', 'a')", "redis.pcall('get', 'a')",
                                 "xpcall(function() redis.call('get', 'a') end, function() while true do end end)"})
    EXPECT_PRED_FORMAT2(IsSubstring, "no leader", eval("redis.call('set', 'b', 1) while true do " + read + " end"));
  EXPECT_TRUE(store_.records.empty());
  EXPECT_EQ(cache_.memory_in_use, 0U);
}

TEST_F(RespScripts, AScriptCannotEscapeItsSandboxOrItsLimits) {
  std::vector<std::pair<std::string, std::string>> cases{
      {"while true do xpcall(function() while true do end end, function() while true do end end) end", " ran "},
      {"pcall(string.rep, 'x', 1e9) return 1", "64 MiB of memory"},
      {"local s = ('x'):rep(1e6) while true do redis.call('set', 'k', s) end", "512 MiB of memory"},
      {"local t = {('x'):rep(1e6)} for i = 1, 40 do t = {t, t} end return t", "the limit is 64 MiB"},
      {"local t = {('x'):rep(1e6)} for i = 1, 40 do t = {t, t} end return cjson.encode(t)", "larger than 16 MiB"},
      {"return ('a'):rep(3e5):find(('a?'):rep(3e5))", "pattern too complex"},
      {"return ('a'):rep(100):find(('a*'):rep(20) .. 'b')", " ran "},
      {"local t = {('x'):rep(1e6)} for i = 1, 9 do t = {t, t} end return cmsgpack.pack(t)", "larger than 16 MiB"},
      {"local s, t = ('x'):rep(1e6), {} for i = 1, 80 do t[i] = s .. i end", "64 MiB of memory"},
      {"local s, t = ('x'):rep(1e6), {} for i = 1, 80 do t[i] = s end redis.call('del', unpack(t))", "than 64 MiB"},
      {"table.insert({}, -2e9, 1)", "position out of bounds"},
      {"assert(loadstring(string.dump(function() end)))", "bytecode is not allowed"},
      {"return unpack({}, -2^31, 2^31 - 1)", "too many results"},
      {"local function f() return 1 + f() end return f()", "stack overflow"},
      {"return os.execute('true')", "nil value"},
      {"\033Lua", "bytecode is not allowed"}};
  for (const std::string name :
       {"io", "debug", "package", "require", "dofile", "loadfile", "load", "newproxy", "print", "coroutine"})
    cases.emplace_back("return " + name, "nonexistent global variable");
  for (const auto& [source, error] : cases) EXPECT_NE(eval(source).find(error), std::string::npos) << source;
}

TEST_F(RespScripts, ARunSeesNothingOfEarlierRunsOfItsScript) {
  const std::string source =
      "local g = getfenv(0) "
      "local seen = {type(rawget(g, 'x1')), type(string.x), type(rawget(_G, 'x')), ('a'):upper(), cjson.encode(1.25)} "
      "for i = 1, 2000 do rawset(g, 'x' .. i, {}) end "
      "string.x, string.upper, g.math = 1, nil, nil rawset(_G, 'x', 1) cjson.encode_number_precision(1) "
      "collectgarbage() collectgarbage('stop') return seen";
  for (int i = 0; i < 3; ++i) EXPECT_EQ(eval(source), "[nil, nil, nil, A, 1.25]");
  EXPECT_NE(cache_.images.acquire(*cache_.find(script_digest(source)), false)->restore(), nullptr);
  const auto first = eval("return math.random(1e9)");
  EXPECT_NE(eval("return math.random(1e9)"), first);
  EXPECT_EQ(cache_.memory_in_use, 0U);
}

TEST_F(RespScripts, OverlappingRunsOfAScriptHaveTheirOwnInterpreters) {
  const auto with = [this](const char* tag) {
    return cached({"eval", "string.x = ARGV[1] redis.call('get', 'a') return string.x", "0", tag});
  };
  EXPECT_EQ(with("first"), "first");
  store_.before_request = [&](const auto&) {
    EXPECT_EQ(with("inner"), "inner");
    return base::ok();
  };
  EXPECT_EQ(with("outer"), "outer");
}

TEST_F(RespScripts, AScriptRunsEvenIfItDoesNotFitItsImage) {
  std::string source = "return #{";
  for (int i = 0; i < 6000; ++i) source += "'" + std::to_string(i) + "',";
  for (int i = 0; i < 2; ++i) EXPECT_EQ(eval(source + "}"), "6000");
  const auto image = std::make_shared<LuaImage>(8192);
  uint64_t instructions = 0;
  LuaState(
      cache_.memory_in_use, instructions, [] { return true; }, image)
      .prepare([](lua_State* lua) { lua_newuserdata(lua, 8192); });
  EXPECT_EQ(image->restore(), nullptr);
}

TEST_F(RespScripts, EqualStringsAreOneValueAcrossGarbageCollections) {
  EXPECT_EQ(eval("local kept, count = {}, 0 "
                 "for round = 1, 3 do "
                 "  for i = 1, 3000 do kept[('x'):rep(i % 70) .. i .. '\\0.'] = round local garbage = i .. 'g' end "
                 "  collectgarbage() "
                 "end "
                 "for _, round in pairs(kept) do count = count + round end return count"),
            "9000");
}

TEST_F(RespScripts, TheTimeLimitEndsALongConversion) {
  constexpr int kElements = 100'000;
  const auto reply = Reply::bulks(Args(kElements, "same"));
  std::string json = "[0";
  for (int i = 0; i < kElements; ++i) json += ",\"" + std::to_string(i) + '"';
  json += ']';
  Reply result;
  using LuaAction = std::function<void(lua_State*)>;
  const LuaAction push = [&](lua_State* lua) { push_reply(lua, reply, false); };
  const LuaAction pop = [&](lua_State* lua) { pop_reply(lua, false, result); };
  const LuaAction push_decoder = [&](lua_State* lua) {
    open_sandbox(lua, 0);
    lua_getglobal(lua, "cjson");
    lua_getfield(lua, -1, "decode");
    push_text(lua, json);
  };
  const LuaAction decode = [](lua_State* lua) { lua_call(lua, 1, 1); };
  const LuaAction nothing = [](lua_State*) {};
  for (const auto& [prepare, convert] :
       {std::pair(nothing, push), std::pair(push, pop), std::pair(push_decoder, decode)}) {
    uint64_t instructions = 0;
    int checks_left = INT_MAX;
    LuaState state(cache_.memory_in_use, instructions, [&] { return --checks_left > 0; });
    EXPECT_FALSE(state.protect([&](lua_State* lua) {
      prepare(lua);
      checks_left = 10;
      convert(lua);
    }));
    EXPECT_EQ(state.stopped(), LuaState::Stop::owner);
  }
}

TEST_F(RespScripts, ALibraryOpensOnceAndIsNeverVisibleUnguarded) {
  EXPECT_EQ(eval("local g = getfenv(0) return {type(rawget(g, 'bit')), bit.tohex(1, 2), type(rawget(g, 'bit'))}"),
            "[nil, 01, table]");
  EXPECT_EQ(eval("local meta, seen = getmetatable(getfenv(0)), 0 meta.__newindex = function() seen = 1 end "
                 "return {cjson == meta.__index({}, 'cjson'), type(cjson.new), seen}"),
            "[1, nil, 0]");
  EXPECT_PRED_FORMAT2(IsSubstring, "readonly table", eval("struct.pack = 1"));
}

TEST_F(RespScripts, LibraryCallsCountTowardsTheInstructionLimit) {
  const auto exceeds = [&](const std::string& call) {
    const std::string data =
        "local s, slow, list = ('a'):rep(1e5), ('a*'):rep(20) .. 'b', {} for i = 1, 5000 do list[i] = i end ";
    const auto error = with_view([&](View& view) {
      view.script_instructions = kScriptInstructionsMax - 30'000;
      EXPECT_TRUE(run_handler({*find_command("eval"), {"eval", data + call, "0"}, view}));
    });
    return error.contains("50 million instructions");
  };
  EXPECT_FALSE(exceeds("s:find('a?a') s:match('^b') s:gsub('a', 'b', 10) s:gmatch('.')() table.sort({2, 1})"));
  for (const char* call : {"s:find(slow)", "s:match(slow)", "s:gsub(slow, '')", "s:gmatch(slow)()", "s:gfind(slow)()",
                           "pcall(s.find, s, slow)", "s:find('%bab')", "s:gsub('', ('%0'):rep(1e5))",
                           "s:find('[' .. ('b'):rep(1e6) .. ']')", "s:gsub('[' .. ('b'):rep(1e6), '')",
                           "s:sub(1, 2000):find('^(.*)%1b')", "table.sort(list)", "cmsgpack.pack(list, list, list)",
                           "struct.size(('b'):rep(1e5))", "table.sort(list, rawequal)"})
    EXPECT_TRUE(exceeds(call)) << call;
}

TEST_F(RespScripts, APlainTextSearchTakesLinearTime) {
  const auto reply = run({"eval", "local s = ('a'):rep(4e6) return (s .. s .. 'b'):find(s .. 'b', 2, true)", "0"});
  EXPECT_EQ(reply.number, 4'000'001);
}

TEST_F(RespScripts, ScriptsThatRelease050AcceptedStillRun) {
  EXPECT_EQ(show({"eval_ro", "#!lua\nreturn 1", "0"}), "1");
  EXPECT_PRED_FORMAT2(IsSubstring, "read-only scripts", show({"eval_ro", "#!lua\nredis.call('set', 'k', 1)", "0"}));
  EXPECT_EQ(eval("redis.log(4, 'x') redis.log('notice', 'x') return 1"), "1");
}

TEST_F(RespScripts, GarbageDoesNotCountAsMemory) {
  EXPECT_EQ(eval("local s, t = ('x'):rep(1e6), {} for i = 1, 200 do t[i % 55 + 1] = s .. i end return #t"), "55");
  EXPECT_EQ(eval("local s = ('x'):rep(1e6) for i = 1, 150 do redis.call('echo', s) end return 1"), "1");
}

TEST_F(RespScripts, ADecoderStopsAtTheTotalMemoryLimitAndNothingIsWritten) {
  const size_t others = cache_.memory_in_use = kAllScriptsMemoryMax - (2 << 20);
  for (const std::string decode :
       {"cjson.decode, '[' .. ('{},'):rep(1e5) .. '1]'", R"(cmsgpack.unpack, '\220\255\255' .. ('\128'):rep(65535))"}) {
    const auto error = eval("redis.call('set', 'k', 1) pcall(" + decode + ")");
    EXPECT_PRED_FORMAT2(IsSubstring, "TRYAGAIN", error);
    EXPECT_PRED_FORMAT2(IsSubstring, "256 MiB", error);
    EXPECT_EQ(cache_.memory_in_use, others);
  }
  EXPECT_EQ(eval("return redis.call('exists', 'k')"), "0");
}

TEST_F(RespScripts, AScriptThatWaitsSharesOnlyTheMemoryLimit) {
  const std::string hold = "local t = {} for i = 1, 65536 do t[i] = i end ";  // 1 MiB
  const auto waiting = hold + "math.randomseed(1) redis.call('get', 'k') return math.random(1e9)";
  cache_.memory_in_use = kAllScriptsMemoryMax - (2 << 20);
  const auto alone = eval(waiting);
  std::string other;
  store_.before_request = [&](const auto&) {
    if (other.empty()) other = eval("math.randomseed(2) " + hold);
    return base::ok();
  };
  EXPECT_EQ(eval(waiting), alone);
  EXPECT_PRED_FORMAT2(IsSubstring, "256 MiB", other);
  EXPECT_NE(eval("return math.random(1e9)"), eval("return math.random(1e9)"));
}

// Each level of gsub has a buffer on the C stack.
TEST_F(RespScripts, TheDeepestRecursionFitsAFiber) {
  const std::string source = R"(
    local nested = {} for i = 1, 998 do nested = {nested} end
    cjson.decode_max_depth(1e6)
    local function descend(left)
      if left > 0 then return ('x'):gsub('x', function() descend(left - 1) end) end
      assert(not pcall(cjson.decode, ('['):rep(1e5)) and not pcall(cmsgpack.unpack, ('\145'):rep(1e5)))
      assert(('a'):rep(200):find(('a?'):rep(200)))
      redis.call('set', 'k', #cjson.encode(nested))
    end
    descend(190)
    descend(1000))";
  std::string error;
  ASSERT_TRUE(Fibers().start([&](Fiber&) { error = eval(source); }, [] {}));
  EXPECT_PRED_FORMAT2(IsSubstring, "C stack overflow", error);
  EXPECT_EQ(show({"get", "k"}), "1998");
}

TEST_F(RespScripts, TheCacheCompilesOnceAndDropsTheLeastRecentlyUsed) {
  const auto first = cache_.add("return 1").value(), second = cache_.add("return 2").value();
  EXPECT_EQ(cache_.add("return 1").value(), first);
  EXPECT_EQ(cached({"evalsha", second->digest, "0"}), "2");
  ScriptLru two(cache_.bytes());
  for (const auto& used : {first, second, first, compile_script("return 3").value()}) two.insert(used);
  EXPECT_EQ(two.find(first->digest), first);
  EXPECT_EQ(two.find(second->digest), nullptr);
}

TEST_F(RespScripts, ACachedLibraryIsNotReadAgainUntilAnotherGatewayReplacesIt) {
  run({"function", "load", library("a", "f", "1") + std::string(50'000, ' ')});
  EXPECT_EQ(cached({"fcall", "f", "0"}), "1");
  store_.bytes_read = 0;
  EXPECT_EQ(cached({"fcall", "f", "0"}), "1");
  EXPECT_LT(store_.bytes_read, 1000U);
  run({"function", "load", "replace", library("a", "f", "2")});
  EXPECT_EQ(cached({"fcall", "f", "0"}), "2");
  run({"function", "delete", "a"});
  EXPECT_PRED_FORMAT2(IsSubstring, "Function not found", cached({"fcall", "f", "0"}));
  for (const auto& [key, record] : store_.records) EXPECT_FALSE(record.found) << key;
}

TEST_F(RespScripts, ALibraryFromValkeyRuns) {
  run({"function", "load", "#!lua name=a\nserver.register_function('f', function() return server.call('ping') end)"});
  EXPECT_EQ(show({"fcall", "f", "0"}), "PONG");
}

TEST_F(RespScripts, ARestoreOfLibrariesIsAtomic) {
  const auto restore = [&](const Args& codes) {
    return show({"function", "restore", dump_functions(codes), "replace"});
  };
  const std::string padding(600'000, ' ');
  EXPECT_EQ(restore({library("a", "f", "1"), library("b", "g", "2") + padding}), "OK");
  EXPECT_PRED_FORMAT2(IsSubstring, "already exists", restore({library("a", "f", "3"), library("c", "G", "4")}));
  EXPECT_PRED_FORMAT2(IsSubstring, "1 MiB", restore({library("a", "f", "3") + padding}));
  EXPECT_EQ(show({"fcall", "f", "0"}), "1");
  EXPECT_EQ(restore({library("a", "g", "5") + padding, library("b", "f", "6")}), "OK");
  EXPECT_EQ(show({"fcall", "f", "0"}), "6");
}

TEST_F(RespScripts, DamagedLibrariesAreReportedAndCanBeFlushed) {
  const auto code = library("a", "F", "1");
  for (const auto& name : Args{"library:" + script_digest(code), "functions"}) {
    EXPECT_EQ(show({"function", "load", code}), "a");
    EXPECT_EQ(store_.records.at(internal_key("functions")).value,
              "a " + script_digest(code) + " " + std::to_string(code.size()) + " f\n");
    store_.put(internal_key(name), library("a", "F", "2"));
    EXPECT_PRED_FORMAT2(IsSubstring, "damaged", show({"fcall", "f", "0"}));
    EXPECT_EQ(show({"function", "flush"}), "OK");
  }
}

TEST_F(RespScripts, NothingIsWrittenAfterARefusedSelect) {
  EXPECT_PRED_FORMAT2(IsSubstring, "SELECT", eval("redis.pcall('select', 16) redis.call('set', 'k', 1)"));
  EXPECT_TRUE(store_.records.empty());
}

}  // namespace
}  // namespace cantle::respgate
