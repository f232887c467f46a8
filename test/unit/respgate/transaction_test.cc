// Transactions against concurrent writers and failing requests, and the fibers that they run on.
#include "cmd/respgate/server/transaction.h"

#include <algorithm>

#include "cmd/respgate/txn/fibers.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class RespTransaction : public RespHarness {
 protected:
  // The first word of each reply.
  std::string pipeline(const std::vector<Args>& commands) {
    std::vector<Unit> units(commands.size());
    std::ranges::transform(commands, units.begin(), [this](const Args& args) { return unit_of(args); });
    run_pipeline(units);
    std::string words;
    for (const auto& unit : units) {
      const auto text = show_reply(unit.reply);
      words.append(words.empty() ? "" : " ").append(text, 0, text.find(' '));
    }
    return words;
  }
  // Calls `action` before each of the first requests that have such an operation.
  void before(model::TxnOpKind kind, std::string_view prefix, int times, const std::function<void()>& action) {
    store_.before_request = [=](const auto& ops) mutable {
      const auto matches = [&](const model::TxnOp& op) { return op.op == kind && op.key.starts_with(prefix); };
      if (std::ranges::any_of(ops, matches) && times-- > 0) action();
      return base::ok();
    };
  }
  void break_key(const std::string& key, base::Code code) {
    store_.before_request = [this, key, code](const auto& ops) -> base::Status {
      if (std::ranges::count(ops, key, &model::TxnOp::key) == 0) return base::ok();
      ++failures_;
      return base::fail(code, "broken");
    };
  }
  static Args push_kilobytes(size_t count) {
    Args args{"rpush", "list"};
    args.resize(2 + count, std::string(1000, 'x'));
    return args;
  }
  size_t erase_prefix(std::string_view prefix) {
    return std::erase_if(store_.records, [&](const auto& record) { return record.first.starts_with(prefix); });
  }

  int failures_ = 0;
};

TEST_F(RespTransaction, AScriptReadsEachComputedKeyOnceAndRereadsThemTogether) {
  before(model::TxnOpKind::put, "out", 2, [&] { store_.put("7", "v"); });
  EXPECT_EQ(show({"eval", "for i = 1, 50 do redis.call('get', i) end return redis.call('set', 'out', 1)", "0"}), "OK");
  EXPECT_EQ(store_.reads, 51U);
  EXPECT_EQ(store_.reserving_reads, 1U);
}

TEST_F(RespTransaction, NoReplyOrErrorComesFromMixedStates) {
  for (const std::string reaction : {"return 'torn'", "error('torn')", "redis.call('set', ('k'):rep(1e5), 1)"}) {
    run({"mset", "a", "1", "b", "1"});
    before(model::TxnOpKind::get, "b", 1, [&] { run({"mset", "a", "2", "b", "2"}); });
    EXPECT_EQ(show({"eval", "if redis.call('get', 'a') ~= redis.call('get', 'b') then " + reaction + " end", "0"}),
              "nil");
  }
}

TEST_F(RespTransaction, AValueMatchesTheFirstBytesThatWereUsed) {
  store_.put("a", std::string(100, 'x'));
  int requests = 0;
  before(model::TxnOpKind::get, "a", 2, [&] { store_.records.erase(++requests == 2 ? "a" : ""); });
  EXPECT_EQ(show({"eval", "return {redis.call('exists', 'a'), redis.call('strlen', 'a')}", "0"}), "[0, 0]");
}

TEST_F(RespTransaction, AScanIsValidated) {
  before(model::TxnOpKind::put, "count", 1, [&] { store_.put("phantom", "v"); });
  run({"eval", "redis.call('set', 'count', redis.call('dbsize'))", "0"});
  EXPECT_EQ(show({"get", "count"}), "1");
}

TEST_F(RespTransaction, APipelineSharesACommitUntilItsReadsConflict) {
  EXPECT_EQ(pipeline({{"set", "a", "1"}, {"get", "a"}, {"set", "b", "1", "nx"}, {"get", "c"}}), "OK 1 OK nil");
  EXPECT_EQ(store_.reads + store_.commits, 2U);
  before(model::TxnOpKind::check, "a", 100, [&] { run({"incr", "a"}); });
  EXPECT_EQ(pipeline({{"get", "a"}, {"set", "mine", "1"}}), "2 OK");
}

TEST_F(RespTransaction, PipelinedCommandsFailOnTheirOwn) {
  break_key("bad", base::Code::no_quorum);
  EXPECT_EQ(pipeline({{"incr", "a"}, {"get", "bad"}, {"incr", "a"}, {"set", "bad", "1"}}), "1 TRYAGAIN 2 TRYAGAIN");
  EXPECT_EQ(failures_, 3);  // one timeout and two probes
  EXPECT_EQ(pipeline({{"incr", "a"}, {"eval", "redis.pcall('get', 'bad')", "0"}, {"incr", "a"}}), "3 TRYAGAIN 4");
  break_key("bad", base::Code::denied);
  EXPECT_EQ(pipeline({{"incr", "a"}, {"set", "bad", "1"}, {"incr", "a"}}), "5 NOPERM 6");
  store_.standby = true;
  EXPECT_EQ(pipeline({{"get", "a"}, {"incr", "a"}, {"get", "a"}}), "6 READONLY 6");
}

TEST_F(RespTransaction, AnUnknownOutcomeIsNotRepeated) {
  store_.put("b", "v");
  break_key("a", base::Code::outcome_unknown);
  EXPECT_EQ(pipeline({{"set", "a", "1"}, {"get", "a"}, {"get", "b"}}), "OUTCOMEUNKNOWN TRYAGAIN v");
  EXPECT_EQ(failures_, 1);
}

TEST_F(RespTransaction, ABlockedUnitHoldsBackOnlyItsClient) {
  auto pop = unit_of({"blpop", "q", "0"}), own = unit_of({"incr", "a"}), other = unit_of({"incr", "b"});
  other.client = 1;
  EXPECT_EQ(run_transaction(store_, {&pop, &own, &other}), Args{"b"});
  EXPECT_TRUE(pop.wait && !own.finished && other.finished);
}

TEST_F(RespTransaction, AnAbandonedPopTakesNothing) {
  run({"rpush", "q", "job"});
  auto pop = unit_of({"blpop", "q", "0"});
  before(model::TxnOpKind::get, "q", 1, [&] { pop.abandoned = true; });
  run_transaction(store_, {&pop});
  EXPECT_TRUE(pop.aborted && pop.undo.empty());
  EXPECT_EQ(show({"llen", "q"}), "1");
}

TEST_F(RespTransaction, AConflictEndsOnlyTheCommandOfAClientThatGaveUp) {
  io::Sender gave_up, finished;
  gave_up.closed(base::Instant() + io::Sender::kSilence);
  finished.closed(base::Instant());
  auto stale = unit_of({"append", "a", "-stale"}), other = unit_of({"append", "b", "once"});
  stale.sender = &gave_up;
  other.sender = &finished;
  before(model::TxnOpKind::put, "a", 1, [&] { run({"set", "a", "newer"}); });
  run_transaction(store_, {&stale, &other});
  EXPECT_TRUE(stale.reply.text.starts_with("TRYAGAIN ")) << stale.reply.text;
  EXPECT_EQ(show({"mget", "a", "b"}), "[newer, once]");
}

TEST_F(RespTransaction, ACloseDuringASharedCommitLeavesTheOutcomeUnknownForTheOthers) {
  for (const bool closes : {false, true}) {
    io::Sender leaving, staying;
    auto first = unit_of({"append", "a", "1"}), second = unit_of({"append", "b", "1"});
    first.sender = &leaving;
    second.sender = &staying;
    int commits = 0;
    // The first attempt of the commit gets no reply, so the cluster client asks whether it may retry.
    store_.before_request = [&](const MemoryStore::Ops& ops) -> base::Status {
      if (ops[0].op != model::TxnOpKind::put) return base::ok();
      ++commits;
      if (closes) leaving.closed(base::Instant() + io::Sender::kSilence);
      const auto may_retry = store_.retry_check.lock();
      if (!may_retry || (*may_retry)(io::Sender::kSilence)) return base::ok();
      return base::fail(base::Code::outcome_unknown, "no reply");
    };
    run_transaction(store_, {&first, &second});
    EXPECT_EQ(commits, 1);
    EXPECT_TRUE(second.finished);
    EXPECT_TRUE(show_reply(second.reply).starts_with(closes ? "OUTCOMEUNKNOWN" : "1")) << show_reply(second.reply);
    EXPECT_FALSE(staying.cancelled());
  }
}

TEST(Sender, RetriesEndWhenTheClientHasClosed) {
  const auto closed_after = [](base::Duration silence) {
    const auto start = base::Instant() + std::chrono::hours(1);
    io::Sender sender;
    sender.sent(start);
    EXPECT_TRUE(sender.allow_retry(std::chrono::minutes(1)));
    sender.closed(start + silence);
    sender.closed(start + std::chrono::minutes(1));
    return sender;
  };
  EXPECT_FALSE(closed_after(io::Sender::kSilence).allow_retry({}));
  auto backlog = closed_after(io::Sender::kSilence);
  backlog.made_progress();
  for (auto sender : {closed_after({}), backlog}) {
    EXPECT_TRUE(sender.allow_retry(io::Sender::kRetryTime / 2));
    EXPECT_FALSE(sender.allow_retry(io::Sender::kRetryTime));
    sender.made_progress();
    EXPECT_FALSE(sender.allow_retry({}));
  }
}

TEST_F(RespTransaction, AChangedPageMeansARerunAndAMissingOneMeansDamage) {
  run(push_kilobytes(100));
  store_.clear_cache();
  before(model::TxnOpKind::get, kPageKeyPrefix, 1, [&] { run({"lset", "list", "50", "new"}); });
  EXPECT_EQ(show({"lindex", "list", "50"}), "new");
  store_.clear_cache();
  erase_prefix(kPageKeyPrefix);
  EXPECT_TRUE(show({"lindex", "list", "50"}).starts_with("ERR a page of key list is missing"));
  store_.standby = true;
  EXPECT_EQ(pipeline({{"lindex", "list", "50"}}), "TRYAGAIN");
}

TEST_F(RespTransaction, APageThatArrivesJustBeforeAPromotionIsNotDamage) {
  run(push_kilobytes(100));
  store_.clear_cache();
  const auto complete = store_.records;
  erase_prefix(kPageKeyPrefix);
  int head_reads = 0;
  before(model::TxnOpKind::get, "list", 2, [&] {
    if (++head_reads == 2) store_.records = complete;
  });
  EXPECT_EQ(show({"lindex", "list", "50"}), std::string(1000, 'x'));
}

TEST_F(RespTransaction, StagedPagesAreWrittenAgainAfterASweep) {
  before(model::TxnOpKind::put, "list", 1, [&] {
    EXPECT_EQ(erase_prefix(kOwnerKeyPrefix), 1U);
    EXPECT_GT(erase_prefix(kPageKeyPrefix), 0U);
  });
  EXPECT_EQ(show(push_kilobytes(2500)), "2500");
  break_key("bad", base::Code::denied);
  EXPECT_EQ(exec({push_kilobytes(2500), {"set", "bad", "1"}}).text, "NOPERM broken");
  store_.clear_cache();
  EXPECT_EQ(run({"lpop", "list", "9999"}).items.size(), 2500U);
}

TEST_F(RespTransaction, ACommitFreesTheTreesThatItDisplaces) {
  const std::vector<std::vector<Args>> ways{{{"del", "list"}},
                                            {{"lpop", "list", "50"}, {"rpush", "list", "x"}, {"unlink", "list"}},
                                            {{"set", "a", "1"}, {"rename", "a", "list"}},
                                            {{"rename", "list", "a"}, {"del", "a"}},
                                            {{"ltrim", "list", "0", "0"}, {"lset", "list", "0", "x"}},
                                            {{"ltrim", "list", "1", "0"}}};
  for (const auto& commands : ways) {
    store_.records.clear();
    run(push_kilobytes(600));
    store_.clear_cache();
    exec(commands);
    EXPECT_EQ(erase_prefix(kReservedPrefix), 0U) << &commands - ways.data();
  }
}

TEST_F(RespTransaction, ADeleteKeepsThePagesOfOtherKeys) {
  run(push_kilobytes(100));
  store_.put("twin", store_.records.at("list").value);
  EXPECT_EQ(show({"del", "twin"}), "1");
  store_.clear_cache();
  exec({{"copy", "list", "copy"}, {"del", "list"}});
  run({"rename", "copy", "list"});
  run({"set", "a", "1"});
  before(model::TxnOpKind::put, "list", 1, [&] { run({"rename", "list", "kept"}); });
  EXPECT_EQ(show({"rename", "a", "list"}), "OK");
  store_.clear_cache();
  EXPECT_EQ(run({"lrange", "kept", "0", "-1"}).items.size(), 100U);
}

TEST_F(RespTransaction, LargeAndDamagedTreesAreLeftToTheSweeper) {
  run(push_kilobytes(600));
  EXPECT_FALSE(run_command({"del", "list"}).left_garbage);
  run(push_kilobytes(4400));
  EXPECT_TRUE(run_command({"del", "list"}).left_garbage);
  run(push_kilobytes(600));
  EXPECT_GT(erase_prefix(kPageKeyPrefix), 1100U);
  store_.clear_cache();
  EXPECT_TRUE(run_command({"del", "list"}).left_garbage);
  EXPECT_FALSE(store_.records.contains("list"));
}

TEST_F(RespTransaction, SmallChangesToMediumValuesAreSmall) {
  Args counters{"hset", "hash"};
  for (int i = 0; i < 1000; ++i) counters.push_back(std::to_string(1'000'000'000 + i));
  const auto written = [this](const Args& args) {
    run(args);
    size_t bytes = 0;
    for (const auto& op : store_.last_commit) bytes += op.value.size();
    return bytes;
  };
  run(counters);
  EXPECT_LT(written({"hincrby", "hash", counters[2], "1"}), 3000U);
  EXPECT_EQ(run({"hscan", "hash", "0"}).items.at(1).items.size(), 1000U);
  EXPECT_EQ(written({"set", "bits", std::string(1'000'000, 'b')}), 1'000'000U);
  run({"setbit", "bits", "7", "1"});
  EXPECT_LT(written({"setbit", "bits", "15", "1"}), 20'000U);
  EXPECT_EQ(show({"getrange", "bits", "0", "2"}), "ccb");
}

TEST_F(RespTransaction, ALargeCommitRewritesPagesInPlaceAndCarriesSmallTrees) {
  const auto fill = [&](const std::string& key, const char* letter) {
    store_.batches = 0;
    const auto script = "for i = 1, 3000 do redis.call('hset', " + key + ", i, ARGV[1]:rep(1000)) end";
    EXPECT_EQ(show({"eval", script, "0", letter}), "nil");
    return std::ranges::count(store_.last_commit, model::TxnOpKind::del, &model::TxnOp::op);
  };
  fill("'h'", "a");
  EXPECT_GT(store_.batches, 0U);
  EXPECT_EQ(fill("'h'", "b"), 0);
  store_.clear_cache();
  EXPECT_EQ(show({"hget", "h", "7"}), std::string(1000, 'b'));
  fill("i % 300", "c");
  EXPECT_EQ(store_.batches, 0U);
}

TEST_F(RespTransaction, APipelineReadsItsPagesTogether) {
  std::vector<Args> sets, gets;
  for (int i = 0; i < 200; ++i) {
    sets.push_back({"hset", "h", std::to_string(i), std::string(1000, 'x')});
    gets.push_back({"hget", "h", std::to_string(i)});
  }
  pipeline(sets);
  store_.clear_cache();
  store_.reads = 0;
  pipeline(gets);
  EXPECT_LE(store_.reads, 4U);
}

TEST(RespFibers, AreLimitedReusedAndCancelled) {
  std::vector<std::function<void(base::Result<int>)>> callbacks;
  std::vector<int> results;
  int finished = 0;
  const auto body = [&](Fiber& fiber) {
    results.push_back(fiber.await<int>([&](auto done) { callbacks.emplace_back(done); }).value_or(-1));
    EXPECT_THROW(throw RunStopped(), RunStopped);
  };
  {
    Fibers fibers(2);
    const auto start = [&] { return fibers.start(body, [&] { ++finished; }).has_value(); };
    for (const bool accepted : {true, true, false}) EXPECT_EQ(start(), accepted);
    callbacks[1](7);
    EXPECT_TRUE(start());
  }
  callbacks[0](8);
  EXPECT_EQ(results, (std::vector{7, -1, -1}));
  EXPECT_EQ(finished, 1);
}

}  // namespace
}  // namespace cantle::respgate
