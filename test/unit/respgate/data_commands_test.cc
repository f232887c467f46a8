// What the comparison with Redis cannot show: costs, limits, randomness and the records of blocking commands.
#include <map>

#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class RespData : public RespHarness {
 protected:
  static std::string name(int n) { return std::to_string(100000 + n) + std::string(80, 'm'); }

  // The keys h, l, e and z.
  void fill(int count) {
    Args hash{"hset", "h"}, list{"rpush", "l"}, members{"sadd", "e"}, scored{"zadd", "z"};
    for (int n = 0; n < count; ++n) {
      hash.insert(hash.end(), {name(n), "1"});
      list.push_back(name(n));
      members.push_back(name(n));
      scored.insert(scored.end(), {std::to_string(n), name(n)});
    }
    for (const auto& args : {hash, list, members, scored}) ASSERT_EQ(run(args).number, count);
  }

  void run_cold(const Args& args) {
    store_.clear_cache();
    store_.reads = store_.bytes_read = 0;
    store_.last_commit.clear();
    const auto reply = run(args);
    EXPECT_NE(reply.kind, Reply::Kind::error) << args[0] << ": " << reply.text;
  }

  testing::AssertionResult fails_with(const Args& args, const std::string& part) {
    const auto reply = run(args);
    if (reply.kind == Reply::Kind::error && reply.text.contains(part)) return testing::AssertionSuccess();
    return testing::AssertionFailure() << reply.text.substr(0, 200);
  }
};

TEST_F(RespData, CommandsForAFewElementsUseAFewPages) {
  fill(10000);
  const auto m = name(5000);
  run({"sadd", "one", m});
  run({"set", "s", std::string(3 << 20, 'x')});
  const std::vector<Args> commands{{"hget", "h", m},
                                   {"hincrby", "h", m, "1"},
                                   {"hdel", "h", m},
                                   {"hrandfield", "h"},
                                   {"hscan", "h", "999999"},
                                   {"lindex", "l", "5000"},
                                   {"lset", "l", "5000", "x"},
                                   {"lrange", "l", "4000", "4009"},
                                   {"lpush", "l", "x"},
                                   {"lrem", "l", "1", "x"},
                                   {"brpoplpush", "l", "l", "0"},
                                   {"ltrim", "l", "0", "-5"},
                                   {"sort", "l", "by", "none", "limit", "99", "5"},
                                   {"sinter", "e", "one"},
                                   {"sdiff", "one", "e"},
                                   {"spop", "e"},
                                   {"zinter", "2", "z", "one"},
                                   {"zrank", "z", m},
                                   {"zcount", "z", "100", "9000"},
                                   {"zincrby", "z", "3000", m},
                                   {"zrevrange", "z", "0", "9"},
                                   {"zrangebyscore", "z", "9", "inf", "limit", "7000", "9"},
                                   {"bzpopmin", "z", "0"},
                                   {"zremrangebyscore", "z", "50", "52"},
                                   {"append", "s", "x"},
                                   {"getrange", "s", "99999", "100099"},
                                   {"setbit", "s", "8000000", "1"},
                                   {"strlen", "s"}};
  for (const auto& args : commands) {
    run_cold(args);
    EXPECT_LT(store_.bytes_read, 40'000U) << args[0];
    EXPECT_LT(store_.last_commit.size(), 20U) << args[0];
  }
}

TEST_F(RespData, CommandsForManyElementsReadInBatches) {
  fill(4000);
  for (Args args : {Args{"hmget", "h"}, {"hset", "h"}, {"srem", "e"}, {"sadd", "e"}, {"zrem", "z"}}) {
    for (int n = 0; n < 4000; n += 10) args.push_back(name(n));
    run_cold(args);
    EXPECT_LT(store_.reads, 12U) << args[0];
  }
  for (const auto& args : {Args{"spop", "e", "400"}, {"zintercard", "2", "e", "z"}, {"sort", "l", "by", "w*"}}) {
    run_cold(args);
    EXPECT_LT(store_.reads, 40U) << args[0];
  }
}

TEST_F(RespData, AScriptCanMoveASetInScanPages) {
  const std::string script =
      "local page = redis.call('sscan', 'e', ARGV[1], 'count', 100) "
      "redis.call('srem', 'e', unpack(page[2])) return {page[1], redis.call('sadd', 'moved', unpack(page[2]))}";
  fill(1500);
  auto page = run({"eval", script, "0", "0"});
  EXPECT_EQ(page.items.at(1).number, 100);
  while (page.items.at(0).text != "0") page = run({"eval", script, "0", page.items[0].text});
  EXPECT_EQ(show({"scard", "moved"}), "1500");
}

TEST_F(RespData, FullRepliesAreInByteOrder) {
  fill(500);
  for (int n = 0; n < 500; ++n) run({"hset", "h", name(n), name(n)});
  const auto sorted = show({"lrange", "l", "0", "-1"});
  for (const auto& args : {Args{"smembers", "e"}, {"sunion", "e", "e"}, {"hkeys", "h"}, {"hvals", "h"}})
    EXPECT_TRUE(show(args) == sorted) << args[0];
}

TEST_F(RespData, SortAndIntersectionsWorkAcrossBatches) {
  fill(3000);
  EXPECT_EQ(show({"sort", "e", "alpha", "limit", "600", "3"}), show({"lrange", "l", "600", "602"}));
  EXPECT_EQ(show({"sort", "e", "alpha", "desc", "limit", "1", "3"}), show({"zrevrange", "z", "1", "3"}));
  EXPECT_TRUE(fails_with({"sort", "e"}, "converted into double"));
  run({"zremrangebyrank", "z", "0", "999"});
  EXPECT_EQ(show({"zintercard", "2", "e", "z"}), "2000");
  EXPECT_EQ(show({"zintercard", "2", "e", "z", "limit", "1234"}), "1234");
  EXPECT_EQ(show({"zdiffstore", "z", "2", "e", "z"}), "1000");
}

TEST_F(RespData, RandomMembersAreUniformAndKeepTheirScores) {
  fill(40);
  for (const auto* count : {"1", "2", "10", "-3"}) {
    std::map<std::string, int> first;
    for (int i = 0; i < 2000; ++i) {
      const auto reply = run({"zrandmember", "z", count, "withscores"});
      ASSERT_EQ(reply.items.at(0).text, name(std::stoi(reply.items.at(1).text)));
      ++first[reply.items[0].text];
    }
    for (int n = 0; n < 40; ++n) EXPECT_NEAR(first[name(n)], 50, 35) << count;
  }
}

TEST_F(RespData, ABlockingCommandWaitsOnlyForItsSources) {
  const auto moving = run_command({"blmove", "a", "b", "left", "left", "1.5"}).wait.value_or(Wait());
  EXPECT_EQ(moving.keys, Args{"a"});
  EXPECT_EQ(moving.timeout_ms, 1500);
  EXPECT_EQ(run_command({"bzmpop", "0", "2", "a", "b", "min"}).wait.value_or(Wait()).keys, (Args{"a", "b"}));
  EXPECT_FALSE(run_command({"lmpop", "1", "a", "left"}).wait);
  EXPECT_EQ(store_.commits, 0U);
}

TEST_F(RespData, UndoingABlockingPopRestoresTheCollection) {
  fill(5);
  run({"zadd", "z", "-inf", "low", "0.1", "fraction"});
  const auto state = [&] { return show({"lrange", "l", "0", "-1"}) + show({"zrange", "z", "0", "-1", "withscores"}); };
  const auto before = state();
  for (const auto& args : {Args{"blpop", "none", "l", "0"},
                           {"blmpop", "0", "1", "l", "right", "count", "3"},
                           {"bzpopmax", "z", "0"},
                           {"bzmpop", "0", "1", "z", "min", "count", "9"}}) {
    const auto undo = run_command(args).undo;
    EXPECT_NE(state(), before);
    ASSERT_FALSE(undo.empty());
    run(undo);
    EXPECT_EQ(state(), before);
  }
  EXPECT_TRUE(run_command({"brpoplpush", "l", "other", "0"}).undo.empty());
}

TEST_F(RespData, ASparseBitmapStaysSmallAndRespectsTheLimits) {
  EXPECT_EQ(show({"setbit", "s", "4294967295", "1"}), "0");
  EXPECT_LT(store_.records.size(), 200U);
  EXPECT_EQ(show({"bitpos", "s", "1", "-9"}), "4294967295");
  EXPECT_TRUE(fails_with({"append", "s", "x"}, "maximum allowed size"));
  EXPECT_TRUE(fails_with({"getdel", "s"}, "64 MiB"));
  EXPECT_TRUE(fails_with({"eval", "return #redis.call('getdel', 's')", "0"}, "64 MiB"));
  EXPECT_TRUE(fails_with({"lcs", "s", "s"}, "too long"));
  EXPECT_TRUE(fails_with({"bitop", "not", "s", "s"}, "memory"));
  EXPECT_EQ(show({"strlen", "s"}), "536870912");
}

}  // namespace
}  // namespace cantle::respgate
