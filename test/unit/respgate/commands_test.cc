// What the comparison with redis-server cannot see: the keys that commands read, the operations that they commit, the
// stored format, and the limits.
#include <gtest/gtest.h>

#include "cmd/respgate/script/script.h"
#include "cmd/respgate/server/unit.h"

namespace cantle::respgate {
namespace {

using Kind = model::TxnOpKind;
constexpr int64_t kNow = 1'700'000'000'000;

class RespCommands : public testing::Test {
 protected:
  Reply run(const Args& args, uint64_t instructions_left = kScriptInstructionsMax) {
    view_ = std::make_unique<View>(snapshot_, kNow, random_);
    view_->script_instructions = kScriptInstructionsMax - instructions_left;
    Unit unit{.steps = {{find_command(args[0]), args}}};
    run_units(std::vector{&unit}, *view_);
    return unit.reply;
  }
  std::vector<model::TxnOp> operations() const { return view_->operations("t").value(); }
  std::string script_error(const std::string& source) {
    const auto reply = run({"eval", source, "0"});
    return view_->exceeded().value_or(reply.kind == Reply::Kind::error ? reply.text : "");
  }
  void store(const std::string& key, const Value& value, std::optional<uint64_t> expires_ms = {}) {
    snapshot_[key] = {true, encode_value(value), model::quorum_version({1}, {7}), expires_ms};
  }

  Snapshot snapshot_;
  base::SeededRandom random_{1};
  std::unique_ptr<View> view_;
};

TEST_F(RespCommands, ABlindWriteReadsNothingAndLeavesATtlToTheServer) {
  run({"set", "k", "v", "ex", "10"});
  EXPECT_TRUE(view_->missing().empty());
  const auto ops = operations();
  ASSERT_EQ(ops.size(), 1U);
  EXPECT_EQ(ops[0].value, "v");
  EXPECT_EQ(ops[0].ttl_ms, 10000U);
  EXPECT_FALSE(ops[0].expires_ms);
}

TEST_F(RespCommands, EveryKeyThatWasReadIsChecked) {
  run({"sunionstore", "out", "a", "b"});
  EXPECT_EQ(view_->missing(), (Args{"a", "b", "out"}));
  store("a", Set{"x"});
  snapshot_["b"] = {};
  run({"sunionstore", "out", "a", "b"});
  const auto ops = operations();
  ASSERT_EQ(ops.size(), 3U);
  EXPECT_EQ(ops[0].op, Kind::put);
  EXPECT_EQ(ops[1].expect.value().version, snapshot_["a"].version);
  EXPECT_TRUE(ops[2].expect.value().absent);
}

TEST_F(RespCommands, ACommandThatChangesNothingCommitsNothing) {
  store("s", Set{"x"});
  for (const auto& args : {Args{"sadd", "s", "x"}, {"srem", "s", "y"}, {"incr", "s"}, {"set", "s", "v", "nx"}}) {
    run(args);
    EXPECT_TRUE(operations().empty()) << args[0];
  }
}

TEST_F(RespCommands, OnlyTheServerExpiresAStoredKey) {
  store("k", "1", kNow - 5000);
  for (const auto& args : {Args{"incr", "k"}, {"rename", "k", "a"}}) {
    run(args);
    EXPECT_EQ(operations()[0].expires_ms, kNow - 5000) << args[0];
  }
}

TEST_F(RespCommands, AScriptStopsAtItsFirstUnknownKey) {
  run({"eval", "while true do pcall(redis.call, 'get', 'a') redis.call('get', 'b') end", "0"});
  EXPECT_EQ(view_->missing(), Args{"a"});
  EXPECT_FALSE(view_->exceeded());
}

TEST_F(RespCommands, AScriptCannotEscapeItsSandboxOrItsLimits) {
  std::vector<std::pair<std::string, std::string>> cases{
      {"while true do xpcall(function() while true do end end, function() while true do end end) end", " ran "},
      {"pcall(string.rep, 'x', 1e9) return 1", "64 MiB of memory"},
      {"local s = ('x'):rep(1e6) while true do redis.call('set', 'k', s) end", "128 MiB of memory"},
      {"local t = {('x'):rep(1e6)} for i = 1, 40 do t = {t, t} end return t", "the limit is 64 MiB"},
      {"local t = {('x'):rep(1e6)} for i = 1, 40 do t = {t, t} end return cjson.encode(t)", "larger than 16 MiB"},
      {"return ('a'):rep(3e5):find(('a?'):rep(3e5))", "pattern too complex"},
      {"return ('a'):rep(100):find(('a*'):rep(20) .. 'b')", " ran "},
      {"table.insert({}, -2e9, 1)", "position out of bounds"},
      {"assert(loadstring(string.dump(function() end)))", "bytecode is not allowed"},
      {"return unpack({}, -2^31, 2^31 - 1)", "too many results"},
      {"local function f() return 1 + f() end return f()", "stack overflow"},
      {"\033Lua", "bytecode is not allowed"}};
  for (const std::string name :
       {"os", "io", "debug", "package", "require", "dofile", "loadfile", "load", "newproxy", "print", "coroutine"})
    cases.emplace_back("return " + name, "nonexistent global variable");
  for (const auto& [source, error] : cases) EXPECT_NE(script_error(source).find(error), std::string::npos) << source;
}

TEST_F(RespCommands, LibraryCallsCountTowardsTheInstructionLimit) {
  const auto exceeds = [&](const std::string& call) {
    const std::string data =
        "local s, slow, list = ('a'):rep(1e5), ('a*'):rep(20) .. 'b', {} for i = 1, 5000 do list[i] = i end ";
    run({"eval", data + call, "0"}, 30'000);
    return view_->exceeded().has_value();
  };
  EXPECT_FALSE(exceeds("s:find('a?a') s:match('^b') s:gsub('a', 'b', 10) s:gmatch('.')() table.sort({2, 1})"));
  for (const char* call : {"s:find(slow)", "s:match(slow)", "s:gsub(slow, '')", "s:gmatch(slow)()", "s:gfind(slow)()",
                           "pcall(s.find, s, slow)", "s:find('%bab')", "s:gsub('', ('%0'):rep(1e5))",
                           "s:find('[' .. ('b'):rep(1e6) .. ']')", "s:gsub('[' .. ('b'):rep(1e6), '')",
                           "s:sub(1, 2000):find('^(.*)%1b')", "table.sort(list)", "table.sort(list, rawequal)"})
    EXPECT_TRUE(exceeds(call)) << call;
}

TEST_F(RespCommands, APlainTextSearchTakesLinearTime) {
  const auto reply = run({"eval", "local s = ('a'):rep(4e6) return (s .. s .. 'b'):find(s .. 'b', 2, true)", "0"});
  EXPECT_EQ(reply.number, 4'000'001);
}

TEST_F(RespCommands, OptionsOfLaterRedisVersions) {
  store("h", Hash{{"a", "1"}, {"b", "2"}});
  std::string out;
  encode_reply(run({"hscan", "h", "0", "novalues", "match", "b"}).items.at(1), false, out);
  store("z", SortedSet{{"a", 1.5}, {"b", 2}});
  encode_reply(run({"zrevrank", "z", "a", "withscore"}), true, out);
  EXPECT_EQ(out, "*1\r\n$1\r\nb\r\n*2\r\n:1\r\n,1.5\r\n");
}

TEST_F(RespCommands, RepetitionCannotBuildAnUnboundedReply) {
  store("s", Set{std::string(1000, 'x')});
  run({"srandmember", "s", "-9000000000000000000"});
  EXPECT_TRUE(view_->exceeded());
}

TEST(RespValue, TheStoredFormatIsStable) {
  using namespace std::string_literals;
  const std::string tag = "\xff\xfeRESP", large(300, 'x');
  const std::vector<std::pair<Value, std::string>> cases{
      {"plain"s, "plain"},
      {tag + "x", tag + "s" + tag + "x"},
      {Hash{{"k", ""}}, tag + "h\x01k\0"s},
      {List{large, "k"}, tag + "l\xac\x02" + large + "\x01k"},
      {Set{"y", "x"}, tag + "e\x01x\x01y"},
      {SortedSet{{"k", 1}}, tag + "z\x01k\x08\x3f\xf0\0\0\0\0\0\0"s}};
  for (const auto& [value, record] : cases) {
    EXPECT_EQ(encode_value(value), record);
    EXPECT_TRUE(decode_value(record) == value);
  }
  for (const char* malformed : {"", "l", "l\x05x", "h\x01k", "z\x01k\x01v", "sx", "?"})
    EXPECT_TRUE(decode_value(tag + malformed) == Value(tag + malformed));
}

}  // namespace
}  // namespace cantle::respgate
