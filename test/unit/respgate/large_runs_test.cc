// Runs with many keys, contended keys and full tables.
#include <algorithm>
#include <utility>

#include "cmd/respgate/server/transaction.h"
#include "cmd/respgate/txn/validation.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class RespLargeRuns : public RespHarness {
 protected:
  void put_numbered(int count, const std::string& value) {
    for (int i = 1; i <= count; ++i) store_.put(std::to_string(i), value);
  }
  static Args script(const std::string& source) { return {"eval", "local r, n = redis.call, 0 " + source, "0"}; }
  std::string eval(const std::string& source) { return show(script(source)); }
};

TEST_F(RespLargeRuns, ComputedKeysAreReadTogetherAndCommitOnce) {
  put_numbered(12000, std::string(400, 'x'));
  EXPECT_EQ(eval("for i = 1, 12000 do n = n + r('append', i, 'y') end return n"), "4812000");
  EXPECT_LT(store_.reads, 200U);
  EXPECT_EQ(store_.commits, 1U);
  EXPECT_TRUE(store_.has_large_deadline);
}

TEST_F(RespLargeRuns, KeysThatAreTestedFirstAreAlsoReadTogether) {
  put_numbered(2000, std::string(100, 'x'));
  EXPECT_EQ(eval("for i = 1, 2000 do if r('exists', i) == 1 then n = n + #r('get', i) end end return n"), "200000");
  EXPECT_LT(store_.reads, 100U);
}

TEST_F(RespLargeRuns, AWrongGuessHasNoEffect) {
  put_numbered(200, "v");
  for (const std::string reaction : {"return 'absent'", "error('absent')", "r('set', 'wrong', 1)", "while true do end",
                                     "r('set', ('k'):rep(1e5), 1)", "for j = 1, 1e9 do r('get', 'x' .. j) end"})
    EXPECT_EQ(eval("for i = 1, 200 do if not r('get', i) then " + reaction + " end end return 1"), "1") << reaction;
  EXPECT_EQ(store_.commits, 0U);
}

TEST_F(RespLargeRuns, AChainOfDependentReadsFinishes) {
  for (int i = 0; i < 2000; ++i) store_.put(std::to_string(i), std::to_string(i + 1));
  EXPECT_EQ(eval("while r('get', n) do n = r('get', n) end return n"), "2000");
  EXPECT_LT(store_.reads, 2010U);
}

TEST_F(RespLargeRuns, AReadOfManyKeysSeesOneInstant) {
  put_numbered(11000, "old");
  Args get{"mget"};
  for (int i = 1; i <= 12000; ++i) get.push_back(std::to_string(i));
  store_.before_request = [&](const auto&) {
    if (store_.reads == 1) run({"mset", "9999", "new", "11000", "new"});
    return base::ok();
  };
  EXPECT_EQ(std::ranges::count(run(get).items, "new", &Reply::text), 2);
  EXPECT_EQ(std::exchange(store_.reserved_keys, 0), 12000U);
  run(get);
  EXPECT_EQ(store_.reserved_keys, 0U);
}

TEST_F(RespLargeRuns, AReaderWithoutReservationsSeesOneInstantOfBusyKeys) {
  put_numbered(12000, "old");
  Args get{"mget"};
  for (int i = 1; i <= 12000; ++i) get.push_back(std::to_string(i));
  store_.may_reserve = false;
  store_.before_request = [&](const auto&) -> base::Status {
    if (store_.reads > 200) return base::fail(base::Code::unavailable, "starved");
    for (const char* key : {"1", "12000"}) store_.put(key, std::to_string(store_.reads));
    return base::ok();
  };
  const auto reply = run(get);
  ASSERT_EQ(reply.items.size(), 12000U) << reply.text;
  EXPECT_EQ(reply.items.front().text, reply.items.back().text);
}

TEST_F(RespLargeRuns, AReservationIsRenewedDuringValidation) {
  put_numbered(12000, "old");
  Args get{"mget"};
  for (int i = 1; i <= 12000; ++i) get.push_back(std::to_string(i));
  store_.before_request = [&](const auto& ops) {
    if (store_.reads == 1) store_.put("1", "new");
    if (model::is_check(ops[0].op)) store_.steady_time = store_.steady_time + std::chrono::seconds(1);
    return base::ok();
  };
  run(get);
  EXPECT_GE(store_.renewals, 5U);
}

TEST_F(RespLargeRuns, ManyNamedKeysExtendTheDeadlineBeforeTheFirstRead) {
  const auto first_read_has_more_time = [this](Args command, size_t arguments) {
    for (size_t i = 0; i < arguments; ++i) command.push_back(std::to_string(i));
    std::optional<bool> extended;
    store_.has_large_deadline = false;
    store_.before_request = [&](const auto&) {
      if (!extended) extended = store_.has_large_deadline;
      return base::ok();
    };
    run(command);
    store_.before_request = nullptr;
    return extended;
  };
  EXPECT_EQ(first_read_has_more_time({"mget"}, model::kTxnKeysMax), false);
  EXPECT_EQ(first_read_has_more_time({"hmget", "hash"}, model::kTxnKeysMax + 1), false);
  for (const std::string name : {"mget", "exists", "del"})
    EXPECT_EQ(first_read_has_more_time({name}, model::kTxnKeysMax + 1), true) << name;
}

TEST_F(RespLargeRuns, ManyNamedKeysCountAsLargeEvenIfTheFirstReadFails) {
  store_.before_request = [](const auto&) -> base::Status { return base::fail(base::Code::unavailable, "down"); };
  for (const bool many : {false, true}) {
    Args get{"mget"};
    for (size_t i = 0; i < model::kTxnKeysMax + (many ? 1 : 0); ++i) get.push_back(std::to_string(i));
    auto command = unit_of(get), block = unit_of({"get", "0"});
    block.exec = true;
    for (size_t i = 2; i < get.size(); ++i) block.steps.push_back(unit_of({"get", get[i]}).steps[0]);
    for (auto* unit : {&command, &block}) {
      TxnTraits traits;
      run_transaction(store_, {unit}, &traits);
      EXPECT_EQ(unit->reply.kind, Reply::Kind::error);
      EXPECT_EQ(traits.large, many);
      EXPECT_EQ(unit->refused, many);
    }
  }
}

TEST_F(RespLargeRuns, ValidationNoticesAKeyThatMovesBetweenPieces) {
  MemoryStore::Ops checks(5000);
  for (size_t i = 0; i < checks.size(); ++i) checks[i] = client::check_of_read("t", std::to_string(i), {});
  EXPECT_TRUE(validate_in_pieces(store_, checks).value().committed);
  store_.before_request = [&](const auto& ops) {
    store_.records.clear();
    store_.put(ops[0].key == "0" ? "4999" : "0", "v");
    return base::ok();
  };
  EXPECT_FALSE(validate_in_pieces(store_, checks).value().committed);
}

TEST_F(RespLargeRuns, ALongRunReservesItsFirstKeysAndRenewsThem) {
  store_.on_memory = [this](size_t) {
    store_.steady_time = store_.steady_time + std::chrono::microseconds(200);
    return true;
  };
  EXPECT_EQ(eval("n = r('incr', 'queue') for i = 1, 11000 do r('set', i, 1) end return n"), "1");
  EXPECT_EQ(store_.reserving_reads, 1U);
  EXPECT_GE(store_.renewals, 4U);
}

TEST_F(RespLargeRuns, AContendedGroupIsHalvedOnlyIfItOutlastsItsReservation) {
  for (const bool slow : {false, true}) {
    store_.reserving_reads = 0;
    store_.before_request = [this, slow, conflicts = 0](const auto& ops) mutable {
      if (!model::is_write(ops[0].op) || ++conflicts > 3) return base::ok();
      store_.put("a", "1");
      if (slow) store_.steady_time = store_.steady_time + std::chrono::seconds(5);
      return base::ok();
    };
    auto first = unit_of({"incr", "a"}), second = unit_of({"incr", "b"});
    TxnTraits traits{.contended = true};
    run_transaction(store_, {&first, &second}, &traits);
    EXPECT_TRUE(traits.conflicted && first.finished);
    EXPECT_EQ(second.finished, !slow);
    EXPECT_EQ(store_.reserving_reads, 4U);
  }
}

TEST_F(RespLargeRuns, AFullTableServesOnlyConsumers) {
  run({"rpush", "wait", "1", "2", "3", "4", "5"});
  store_.full = true;
  const std::vector<std::pair<Args, bool>> cases{
      {{"lpop", "wait"}, true},
      {{"rpush", "wait", "6"}, false},
      {{"expire", "wait", "60"}, true},
      {{"setex", "cached", "60", "v"}, false},
      {script("r('hset', r('rpoplpush', 'wait', 'active'), 'started', 1) r('xadd', 'events', '*', 'f', 1)"), true},
      {script("r('set', 'lock', 1, 'PX', 1000)"), true},
      {script("r('lpush', 'wait', 7) r('ltrim', 'wait', 0, 2) r('expire', 'wait', 60) r('lrem', 'wait', 0, 9)"), false},
      {script("r('del', 'absent') r('hset', 'job', 'data', 1)"), false},
      {{"eval", "#!lua flags=allow-oom\nredis.call('set', 'allowed', 1)", "0"}, true}};
  std::vector<Unit> units(cases.size());
  std::ranges::transform(cases, units.begin(), [this](const auto& each) { return unit_of(each.first); });
  run_pipeline(units);
  for (size_t i = 0; i < cases.size(); ++i)
    EXPECT_EQ(units[i].reply.kind == Reply::Kind::error ? units[i].reply.text : "", cases[i].second ? "" : "OOM full")
        << i;
  EXPECT_EQ(show_reply(exec({{"lrem", "active", "1", "5"}, {"rpush", "done", "5"}})), "[1, 1]");
  EXPECT_EQ(eval("r('lpop', 'wait') for i = 1, 300 do n = r('rpush', 'big', ('x'):rep(1e4)) end return n"), "300");
  EXPECT_EQ(show({"lrange", "wait", "0", "-1"}), "[3, 4]");
}

TEST_F(RespLargeRuns, AFullTableAcceptsAWorkersBookkeeping) {
  Args crowd{"sadd", "crowd"};
  for (int i = 0; i < 10'000; ++i) crowd.push_back(std::to_string(i));
  run(crowd);
  store_.full = true;
  const std::string large(100'000, 'x'), medium(600, 'x');
  EXPECT_EQ(show({"set", "mutex", "token", "nx", "px", "9000"}), "OK");
  EXPECT_EQ(show({"sadd", "workers", "w1"}), "1");
  EXPECT_EQ(show_reply(exec({{"zadd", "deadlines", "5", "j1"}, {"hset", "running", "j1", large}})), "[1, 1]");
  for (const auto& args : {Args{"set", "cached", medium, "nx", "px", "9000"},
                           {"set", "permanent", "v", "nx"},
                           {"sadd", "workers", "w2", "w3"},
                           {"sadd", "workers", medium},
                           {"sadd", "crowd", "one more"},
                           {"hset", "unacked", "j2", "v"}})
    EXPECT_EQ(show(args), "OOM full") << args[1];
  for (const auto& block : {std::vector<Args>{{"zadd", "scheduled", "5", "j2"}, {"hset", "job:j2", "data", "v"}},
                            {{"zadd", "ready", "5", "j2"}, {"hset", "jobs", "j2", "v"}, {"incr", "sent"}},
                            {{"rpush", "queue", "j2"}, {"sadd", "queues", "queue"}}})
    EXPECT_EQ(show_reply(exec(block)), "OOM full") << block[0][1];
}

}  // namespace
}  // namespace cantle::respgate
