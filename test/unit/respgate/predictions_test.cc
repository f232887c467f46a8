// Runs that use predicted values instead of reading, and the delay that lets more of them share a commit.
#include "cmd/respgate/server/logic/commit_delay.h"
#include "cmd/respgate/server/transaction.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class RespPredictions : public RespHarness {
 protected:
  RespPredictions() { store_.values = &predictor_; }
  // As another gateway.
  void elsewhere(const Args& args) {
    store_.values = nullptr;
    run(args);
    store_.values = &predictor_;
  }

  ValuePredictor predictor_;
};

TEST_F(RespPredictions, RepeatedWritesStopReading) {
  const auto job = [this](int n) {
    const auto id = "job:" + std::to_string(n);
    exec({{"incr", "id"}, {"hset", id, "a", "1"}, {"set", id + ":lock", "x", "px", "5000"}});
    EXPECT_EQ(show_reply(exec({{"hset", id, "a", "2"}, {"getdel", id + ":lock"}})), "[0, x]");
  };
  for (int n = 0; n < 20; ++n) job(n);
  const auto reads = store_.reads;
  for (int n = 20; n < 40; ++n) job(n);
  EXPECT_EQ(store_.reads, reads);
  EXPECT_EQ(show({"get", "id"}), "40");
}

TEST_F(RespPredictions, AWrongPredictionStopsThoseOfItsFamily) {
  for (int n = 0; n < 20; ++n) run({"incr", "count:" + std::to_string(n)});
  for (int n = 20; n < 40; ++n) {
    elsewhere({"set", "count:" + std::to_string(n), "7"});
    EXPECT_EQ(show({"incr", "count:" + std::to_string(n)}), "8");
  }
  EXPECT_EQ(predictor_.wrong_runs, 1U);
}

TEST_F(RespPredictions, RepliesAndDataAreThoseOfAGatewayThatAlwaysReads) {
  predictor_.matches_needed = 0;
  MemoryStore reference;
  base::SeededRandom random(1);
  for (int step = 0; step < 3000; ++step) {
    const auto key = std::to_string(random.below(3)), other = std::to_string(random.below(3));
    const std::vector<Args> commands{{"incr", key},          {"set", key, "1"},
                                     {"setnx", key, "1"},    {"del", key, other},
                                     {"pexpire", key, "20"}, {"persist", key},
                                     {"pttl", key},          {"rename", key, other},
                                     {"lpop", key},          {"rpush", key, std::string(9000, 'x')}};
    const auto& args = commands[random.below(commands.size())];
    auto expected = unit_of(args);
    run_transaction(reference, {&expected});
    store_.values = random.chance(0.7) ? &predictor_ : nullptr;
    ASSERT_EQ(show(args), show_reply(expected.reply)) << "step " << step << ": " << args[0];
    reference.time_ms = ++store_.time_ms;
  }
  EXPECT_GT(predictor_.right_runs, 100U);
  EXPECT_GT(predictor_.wrong_runs, 100U);
}

TEST_F(RespPredictions, ACommandThatIgnoresTheTtlKeepsItWithoutACheck) {
  predictor_.matches_needed = 0;
  run({"hset", "h", "a", "1"});
  elsewhere({"pexpire", "h", "5000"});
  EXPECT_EQ(show({"hset", "h", "a", "2"}), "0");
  EXPECT_EQ(predictor_.wrong_runs, 0U);
  EXPECT_EQ(show({"pttl", "h"}), "5000");
  EXPECT_EQ(show_reply(exec({{"hdel", "h", "a"}, {"hset", "h", "a", "2"}})), "[1, 1]");
  EXPECT_EQ(show({"pttl", "h"}), "-1");
}

TEST_F(RespPredictions, ARenameKeepsThePagesThatItsTargetOnceHad) {
  predictor_.matches_needed = 0;
  Args push{"rpush", "b"};
  push.resize(42, std::string(1000, 'x'));
  run(push);
  predictor_.note_read("a", store_.records["b"], 0);
  EXPECT_EQ(show({"eval", "return redis.call('rename', 'b', 'a')", "2", "b", "a"}), "OK");
  store_.clear_cache();
  EXPECT_EQ(run({"lrange", "a", "0", "-1"}).items.size(), 40U);
}

TEST_F(RespPredictions, AnErrorThatOnlyThePredictionCausesIsNotReturned) {
  predictor_.matches_needed = 0;
  elsewhere({"set", "a", "1"});
  elsewhere({"set", "b", "1"});
  store_.full = true;
  EXPECT_EQ(show({"setnx", "a", "2"}), "0");
  store_.standby = true;
  EXPECT_EQ(show({"setnx", "b", "2"}), "0");
  store_.put("c", "1");
  store_.before_request = [](const auto& ops) -> base::Status {
    if (model::is_write(ops[0].op)) return base::fail(base::Code::read_only, "the disk is full");
    return base::ok();
  };
  EXPECT_EQ(show({"setnx", "c", "2"}), "0");
}

TEST_F(RespPredictions, AnUnknownOutcomeIsNotRepeated) {
  predictor_.matches_needed = 0;
  int requests = 0;
  store_.before_request = [&](const auto&) -> base::Status {
    ++requests;
    return base::fail(base::Code::outcome_unknown, "timed out");
  };
  EXPECT_TRUE(show({"incr", "a"}).starts_with("OUTCOMEUNKNOWN"));
  EXPECT_EQ(requests, 1);
}

TEST_F(RespPredictions, WatchAndBlockedClientsGetRealVersions) {
  predictor_.matches_needed = 0;
  run({"xgroup", "create", "s", "g", "$", "mkstream"});
  run({"xgroup", "createconsumer", "s", "g", "c"});
  const auto stored = store_.records["s"];
  const auto blocked = run_command({"xreadgroup", "group", "g", "c", "block", "0", "streams", "s", ">"});
  EXPECT_EQ(blocked.wait.value_or(Wait()).seen["s"], stored.version);
  Unit unit{.exec = true, .steps = unit_of({"del", "s"}).steps, .watched = {{"s", store_.records["s"]}}};
  run_transaction(store_, {&unit});
  EXPECT_EQ(show_reply(unit.reply), "[1]");
}

TEST_F(RespPredictions, OnlyRecentlyUsedValuesAreKept) {
  predictor_.matches_needed = 0;
  const auto known = [this](const std::string& key) {
    return predictor_.predict(key, 0).value_or(model::TxnValue()).found;
  };
  for (size_t n = 0; n < 2 + (ValuePredictor::kBytesMax / ValuePredictor::kValueMax); ++n) {
    predictor_.note_read(std::to_string(n), {true, std::string(ValuePredictor::kValueMax, 'x')}, 0);
    ASSERT_TRUE(known("0"));
  }
  EXPECT_FALSE(known("1"));
}

TEST(CommitDelay, waits_only_on_busy_keys_and_pauses_after_a_useless_wait) {
  CommitDelay delay;
  EXPECT_FALSE(delay.begin(1, 1));
  EXPECT_FALSE(delay.begin(1, 1));
  EXPECT_FALSE(delay.begin(1, 0));
  EXPECT_FALSE(delay.begin(8, 8));
  ASSERT_TRUE(delay.begin(15, 1));
  const auto first = delay.round();
  EXPECT_FALSE(delay.arrived(7));
  EXPECT_TRUE(delay.arrived(8));
  EXPECT_FALSE(delay.arrived(9));
  ASSERT_TRUE(delay.begin(1, 1));
  EXPECT_FALSE(delay.timed_out(first));
  EXPECT_TRUE(delay.timed_out(delay.round()));
  EXPECT_FALSE(delay.begin(1, 1));
}

TEST(CommitDelay, waits_for_all_clients_of_contended_keys_while_some_return) {
  CommitDelay delay;
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(delay.begin(1, 0, true));
  ASSERT_TRUE(delay.begin(4, 4, true));
  EXPECT_FALSE(delay.arrived(7));
  EXPECT_TRUE(delay.timed_out(delay.round()));
  ASSERT_TRUE(delay.begin(7, 1, true));
  EXPECT_TRUE(delay.timed_out(delay.round()));
  EXPECT_FALSE(delay.begin(1, 1, true));
}

}  // namespace
}  // namespace cantle::respgate
