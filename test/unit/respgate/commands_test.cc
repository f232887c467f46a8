// What the comparison with redis-server cannot see: the keys that commands read, the operations that they commit, the
// stored keys, and the limits.
#include <algorithm>
#include <set>

#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class RespCommands : public RespHarness {
 protected:
  // Creates a list with pages and returns the key of its owner record.
  std::string make_paged(const std::string& key) {
    Args args{"rpush", key};
    args.resize(102, std::string(1000, 'x'));
    run(args);
    const auto stored = stored_key(db_, key);
    const auto record = split_record(stored, store_.records.at(stored).value).value_or(NamedRecord());
    return owner_key(top_of_record(record.value).tree);
  }
};

TEST_F(RespCommands, ABlindWriteReadsNothingAndLeavesATtlToTheServer) {
  run({"set", "k", "v", "ex", "10"});
  EXPECT_EQ(store_.reads, 0U);
  const auto& ops = store_.last_commit;
  ASSERT_EQ(ops.size(), 1U);
  EXPECT_EQ(ops[0].value, "v");
  EXPECT_EQ(ops[0].ttl_ms, 10000U);
  EXPECT_FALSE(ops[0].expires_ms);
}

TEST_F(RespCommands, EveryKeyThatWasReadIsChecked) {
  run({"sadd", "a", "x"});
  store_.reads = 0;
  run({"sunionstore", "out", "a", "b"});
  EXPECT_EQ(store_.reads, 1U);
  const auto& ops = store_.last_commit;
  ASSERT_EQ(ops.size(), 3U);
  EXPECT_EQ(ops[0].op, model::TxnOpKind::put);
  EXPECT_EQ(ops[1].expect.value().version, store_.records["a"].version);
  EXPECT_TRUE(ops[2].expect.value().absent);
}

TEST_F(RespCommands, ACommandThatChangesNothingCommitsNothing) {
  run({"sadd", "s", "x"});
  for (const auto& args : {Args{"sadd", "s", "x"}, {"srem", "s", "y"}, {"incr", "s"}, {"set", "s", "v", "nx"}}) {
    run(args);
    EXPECT_EQ(store_.commits, 1U) << args[0];
  }
}

TEST_F(RespCommands, OnlyTheServerExpiresAStoredKey) {
  const uint64_t expires = store_.time_ms + 1000;
  store_.put("k", "1", expires);
  store_.clock_error_ms = 5000;
  for (const auto& args : {Args{"incr", "k"}, {"rename", "k", "a"}}) {
    run(args);
    EXPECT_EQ(store_.last_commit[0].expires_ms, expires) << args[0];
  }
}

TEST_F(RespCommands, OptionsOfLaterRedisVersions) {
  run({"hset", "h", "a", "1", "b", "2"});
  std::string out;
  encode_reply(run({"hscan", "h", "0", "novalues", "match", "b"}).items.at(1), false, out);
  run({"zadd", "z", "1.5", "a", "2", "b"});
  encode_reply(run({"zrevrank", "z", "a", "withscore"}), true, out);
  EXPECT_EQ(out, "*1\r\n$1\r\nb\r\n*2\r\n:1\r\n,1.5\r\n");
}

TEST_F(RespCommands, RepetitionCannotBuildAnUnboundedReply) {
  run({"sadd", "s", std::string(1000, 'x')});
  EXPECT_TRUE(run_command({"srandmember", "s", "-9000000000000000000"}).aborted);
}

TEST_F(RespCommands, OnlyCommandsThatNeedValuesReadThem) {
  for (const char* key : {"a", "b", "c", "d", "e"}) store_.put(key, std::string(1'000'000, 'x'));
  EXPECT_GT(run({"mget", "a", "b", "c", "d", "e"}).bytes(), 5'000'000U);
  store_.bytes_read = 0;
  EXPECT_EQ(show({"exists", "a", "b", "z"}) + show({"type", "a"}) + show({"ttl", "a"}), "2string-1");
  EXPECT_EQ(show({"del", "a", "b", "c", "d", "e"}), "5");
  EXPECT_LT(store_.bytes_read, 1000U);
}

TEST_F(RespCommands, TheStoredKeysAreStable) {
  using namespace std::string_literals;
  EXPECT_EQ(stored_key(0, "a"), "a");
  EXPECT_EQ(stored_key(0, ""), "\xff\xfeRESPd\0k"s);
  EXPECT_EQ(stored_key(15, "a"), "\xff\xfeRESPd\x0fka");
  const std::string name(481, 'n');
  run({"set", name, "v"});
  EXPECT_TRUE(store_.last_commit[0].key.starts_with("\xff\xfeRESPd\0h"s));
  EXPECT_EQ(store_.last_commit[0].value, "\0\0\x01\xe1"s + name + "v");
  store_.put(stored_key(0, name), "\xff\xff\xff\xffv");
  EXPECT_NE(show({"get", name}).find("is damaged"), std::string::npos);
}

TEST_F(RespCommands, KeysAndDbsizeKeepALongNameThatIsRenamedDuringTheScan) {
  const std::string before(500, 'a'), after(500, 'b');
  for (const auto& command : {Args{"dbsize"}, Args{"keys", "*"}}) {
    store_.records.clear();
    store_.put(stored_key(0, before), name_header(before) + "v");
    store_.on_scan = [&](const model::ScanReply&) {
      if (store_.records.erase(stored_key(0, before)) != 0) store_.put(stored_key(0, after), name_header(after) + "v");
    };
    EXPECT_EQ(show(command), command.size() == 1 ? "1" : "[" + after + "]");
  }
  store_.on_scan = nullptr;
}

TEST_F(RespCommands, AnyNameWorksInAnyDatabase) {
  std::set<std::string> names{"", "a", stored_key(1, "a"), message_key(1), std::string(kReservedPrefix)};
  for (const size_t length : {471U, 472U, 480U, 481U, 65536U}) names.emplace(length, 'n');
  for (db_ = 0; db_ < 3; ++db_)
    for (const auto& name : names) make_paged(name);
  for (db_ = 0; db_ < 3; ++db_) {
    std::set<std::string> listed;
    for (const auto& key : run({"keys", "*"}).items) listed.insert(key.text);
    EXPECT_TRUE(listed == names);
    for (const auto& name : names) EXPECT_EQ(show({"type", name}) + show({"llen", name}), "list100");
    run({"flushdb"});
    EXPECT_EQ(show({"dbsize"}) + show({"randomkey"}), "0nil");
  }
  EXPECT_EQ(show({"set", std::string(65537, 'n'), "v"}), "ERR the key has 65537 bytes; the limit is 65536");
}

TEST_F(RespCommands, TheOwnerRecordFollowsItsHead) {
  const auto owner = make_paged("a");
  run({"rename", "a", "b"});
  EXPECT_EQ(store_.records[owner].value, "b");
  run({"move", "b", "1"});
  EXPECT_EQ(store_.records[owner].value, stored_key(1, "b"));
  run({"swapdb", "1", "2"});
  db_ = 2;
  exec({{"copy", "b", "c"}, {"lset", "b", "50", "changed"}});
  EXPECT_EQ(store_.records[owner].value, stored_key(2, "b"));
  store_.clear_cache();
  EXPECT_EQ(show({"lpos", "b", "changed"}) + show({"lpos", "c", "changed"}), "50nil");
}

TEST_F(RespCommands, AScanInATransactionSeesItsWrites) {
  make_paged("list");
  for (int i = 0; i < 40; ++i) store_.put(std::to_string(i), "v");
  const char* script = R"(
    for i = 0, 19 do redis.call('del', i) redis.call('set', 30 + i, 'v') end
    local cursor, sum = 0, 0
    repeat
      local page = redis.call('scan', cursor, 'count', 3, 'type', 'string')
      cursor = page[1]
      for _, key in ipairs(page[2]) do sum = sum + key end
    until cursor == '0'
    return sum)";
  EXPECT_EQ(run({"eval", script, "0"}).number, (20 + 49) * 15);
  EXPECT_EQ(show_reply(exec({{"set", "a", "1"}, {"dbsize"}, {"flushall"}, {"set", "b", "1"}, {"keys", "*"}})),
            "[OK, 32, OK, OK, [b]]");
  EXPECT_EQ(show({"keys", "*"}), "[b]");
}

}  // namespace
}  // namespace cantle::respgate
