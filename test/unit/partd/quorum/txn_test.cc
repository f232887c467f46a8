// The steps of transactions against a judge, and the coordinator's decisions.
#include <gtest/gtest.h>

#include "cmd/partd/quorum/logic/reservations.h"
#include "cmd/partd/txn/logic/coordinator.h"
#include "cmd/partd/txn/logic/evaluate.h"
#include "cmd/partd/txn/logic/slice_queue.h"
#include "lib/common/base/random.h"
#include "lib/common/wire/block.h"

namespace cantle::proto::txn {
namespace {

using base::Code;
using model::TxnOp;
using model::TxnOpKind;

// One partition whose log is never committed, over a store with the records in `stored`.
class TxnPartition {
 public:
  Slot slot() { return {judge, {1}, next_}; }
  Evaluation take(Evaluation e) {
    next_.value += e.records.size();
    return e;
  }
  static model::TxnPartRequest request(uint8_t id, std::vector<TxnOp> ops, bool holds_locks = false) {
    model::TxnPartRequest r{"t"};
    r.attempt.bytes[0] = id;
    r.started_ms = id;
    r.ops = std::move(ops);
    r.holds_locks = holds_locks;
    r.home = {"t", {}, "home"};
    r.commit = true;
    return r;
  }
  Evaluation lock(const model::TxnPartRequest& r) {
    return take(prepare(slot(), r, [](std::string_view, bool) { return false; }));
  }

  std::map<std::string, quorum::HeldValue, std::less<>> stored;
  quorum::Judge judge{{[this](std::string_view key) -> base::Result<std::optional<quorum::HeldValue>> {
                         const auto it = stored.find(key);
                         return it == stored.end() ? std::nullopt : std::optional(it->second);
                       },
                       [](uint64_t) -> base::Result<model::ClientSeries> { return model::ClientSeries{}; },
                       [] { return uint64_t{0}; }, [] { return base::WallMs{1000}; }}};

 private:
  model::Lsn next_{1};
};

TxnOp txn_put(const char* key, const char* value) { return {TxnOpKind::put, "t", key, value}; }
TxnOp txn_absent(const char* key) { return {TxnOpKind::check, "t", key, {}, model::Expect{{}, {}, true}}; }

TEST(TxnSteps, writes_to_one_key_apply_in_order_and_checks_see_the_state_before) {
  TxnPartition p;
  const auto e = p.take(decide(
      p.slot(),
      p.request(1,
                {txn_put("k", "4"), {TxnOpKind::append, "t", "k", "1"}, {TxnOpKind::incr, "t", "k"}, txn_absent("k")}),
      {}));
  ASSERT_EQ(e.records.size(), 1U);
  EXPECT_EQ(e.records[0].value, "42");
}

TEST(TxnSteps, a_check_of_a_value_can_include_its_expiry_time) {
  TxnPartition p;
  const auto holds = [&](base::WallMs stored, std::optional<uint64_t> expected) {
    p.stored["k"] = {{}, "v", stored};
    TxnOp check{TxnOpKind::check, "t", "k", {}, model::Expect{{}, "v"}};
    check.expires_ms = expected;
    EXPECT_TRUE(model::check_txn({check}));
    return decide(p.slot(), p.request(1, {check}), {}).reply.value().result.committed;
  };
  EXPECT_TRUE(holds(2000, std::nullopt) && holds(2000, 2000) && holds(0, 0));
  EXPECT_FALSE(holds(2000, 0) || holds(0, 2000) || holds(2000, 2001));
}

TEST(TxnSteps, a_holder_of_locks_waits_only_for_younger_transactions) {
  TxnPartition p;
  ASSERT_EQ(p.lock(p.request(5, {txn_put("k", "v")})).reply->locks.size(), 1U);
  EXPECT_TRUE(p.lock(p.request(4, {txn_put("k", "v")}, true)).blocker);
  EXPECT_TRUE(p.lock(p.request(6, {txn_put("k", "v")}, false)).blocker);
  const auto younger = p.lock(p.request(6, {txn_put("k", "v")}, true));
  EXPECT_FALSE(younger.blocker);
  EXPECT_EQ(younger.reply.error().code, Code::conflict);
}

TEST(TxnSteps, a_queueing_transaction_waits_for_any_lock_but_its_own) {
  TxnPartition p;
  ASSERT_TRUE(p.lock(p.request(5, {txn_put("k", "v")})).reply);
  for (uint8_t id = 4; id <= 6; id++) {
    auto request = p.request(id, {txn_put("k", "v")}, true);
    request.queues = true;
    EXPECT_EQ(p.lock(request).blocker.has_value(), id != 5);
    EXPECT_EQ(must_ask_to_yield(request, *p.judge.locks("k").held.at(0)), id < 5);
  }
}

TEST(TxnSteps, a_position_holds_only_in_the_same_state_and_until_a_record_expires) {
  TxnPartition p;
  const auto holds = [&](const model::TxnPosition& since) {
    return read(p.judge, {1}, {.since = since}, 1000).reply.value().position.has_value();
  };
  EXPECT_TRUE(holds({{}, {1}, {}, 1001}));
  EXPECT_FALSE(holds({{}, {1}, {}, 1000}));
  EXPECT_FALSE(holds({{}, {1}, {1}}));
  EXPECT_FALSE(holds({{}, {2}}));
  EXPECT_FALSE(holds({{{9}}, {1}}));
}

TEST(TxnUncommitted, locks_agree_with_a_list_through_commits_and_truncations) {
  base::SeededRandom random(1);
  quorum::UncommittedTxns txns;
  std::map<uint64_t, model::Record> tail;  // by LSN
  for (uint64_t lsn = 1; lsn < 3000; lsn++) {
    const model::TxnEntry lock{model::TxnEntryKind::shared_lock, {}, {}, lsn, {"t", {}, "home"}};
    const auto key = std::to_string(random.below(40));
    uint64_t last = 0;
    for (const auto& [at, logged] : tail)
      if (logged.key == key) last = at;
    const auto found = txns.overlay(key, {});
    ASSERT_EQ(found.after.value, last);
    ASSERT_EQ(found.held.size(), last != 0 && tail[last].op == model::Op::txn_put ? 1U : 0U);
    for (const auto* held : found.held) ASSERT_EQ(held->started_ms, last);
    auto& record = tail[lsn] =
        random.chance(0.6) ? model::txn_put_record(key, lock) : model::txn_del_record(key, lock.kind, {});
    record.version = model::quorum_version({1}, {lsn});
    txns.add(wire::view_of(record));
    const uint64_t point = lsn - random.below(tail.size());
    if (random.chance(0.03)) {
      txns.committed({point});
      tail.erase(tail.begin(), tail.upper_bound(point));
    } else if (random.chance(0.03)) {
      txns.cut({point});
      tail.erase(tail.lower_bound(point), tail.end());
    }
  }
}

TEST(TxnSteps, checks_share_a_lock_that_keeps_plain_writes_out) {
  TxnPartition p;
  EXPECT_EQ(p.lock(p.request(1, {txn_absent("k")})).reply->locks.size(), 1U);
  EXPECT_EQ(p.lock(p.request(2, {txn_absent("k")})).reply->locks.size(), 1U);
  const model::WriteOp op{model::Op::put, "k", "v"};
  quorum::Write write;
  write.ops = {&op, 1};
  EXPECT_TRUE(std::get<quorum::Refusal>(p.judge.judge(write, {1}, p.slot().first)).blocker);
  p.judge.cut({1});
  EXPECT_TRUE(std::holds_alternative<quorum::NewWrite>(p.judge.judge(write, {1}, {1})));
}

TEST(TxnSteps, an_expired_record_that_a_check_relies_on_is_deleted) {
  TxnPartition p;
  p.stored["k"] = {{}, "old", 999};
  const auto e = p.lock(p.request(1, {txn_absent("k")}));
  ASSERT_EQ(e.records.size(), 2U);
  EXPECT_EQ(e.records[0].op, model::Op::del);
  EXPECT_EQ(e.records[0].expires_ms, 999U);
}

TEST(TxnSteps, a_large_resolve_is_done_in_several_blocks) {
  TxnPartition p;
  auto all = p.request(1, {});
  const std::string value(model::kValueMax, 'v');
  for (const char* key : {"a", "b", "c", "d"})
    all.locks.push_back(p.lock(p.request(1, {txn_put(key, value.c_str())})).reply->locks.at(0));
  const auto first = p.take(resolve(p.slot(), all));
  EXPECT_FALSE(first.reply);
  EXPECT_EQ(first.records.size(), 4U);
  const auto second = p.take(resolve(p.slot(), all));
  EXPECT_TRUE(second.reply);
  EXPECT_EQ(second.records.size(), 4U);
}

TEST(TxnSteps, numeric_checks_are_inclusive_and_an_absent_key_is_zero) {
  TxnPartition p;
  p.stored = {{"five", {{}, "5"}}, {"text", {{}, "5 pears"}}};
  const auto between = [](const char* key, int64_t min, int64_t max) {
    return TxnOp{.op = TxnOpKind::compare, .key = key, .min = min, .max = max};
  };
  const auto outcome = [&](std::vector<TxnOp> ops) { return decide(p.slot(), p.request(1, std::move(ops)), {}).reply; };
  EXPECT_TRUE(outcome({between("five", 5, 5), between("none", 0, 0)}).value().result.committed);
  for (const auto& check : {between("five", 6, 9), between("five", -9, 4), between("none", 1, 9)})
    EXPECT_EQ(outcome({between("text", 0, 9), check}).value().result.failed, 1U);
  const auto invalid = outcome({txn_put("k", "v"), between("text", 0, 9)});
  ASSERT_FALSE(invalid);
  EXPECT_EQ(invalid.error().detail, "1");
  EXPECT_EQ(p.judge.pending(), 0U);
  auto refusal = p.request(1, {between("text", 0, 9)});
  refusal.commit = false;
  EXPECT_EQ(decide(p.slot(), refusal, {7, 1, 1}, 2).records.at(0).value, "2");
}

TEST(TxnSteps, a_get_can_return_the_length_and_the_first_bytes) {
  TxnPartition p;
  p.stored["k"] = {{}, "value"};
  const auto got = p.lock(p.request(1, {{.key = "k", .head = 2}})).reply.value().result.values.at(0);
  EXPECT_EQ(got.value, "va");
  EXPECT_EQ(got.length, 5U);
}

TEST(TxnSteps, the_largest_valid_transactions_fit_in_blocks) {
  for (const size_t key_size : {8U, 140U, 480U}) {
    std::vector<TxnOp> ops;
    for (size_t i = 0; i < model::kTxnKeysMax; i++) {
      ops.push_back({.op = TxnOpKind::put, .table = "t", .key = std::to_string(i), .value = "v", .ttl_ms = 1000});
      ops.back().key.resize(key_size, '-');
    }
    while (!model::check_txn(ops)) ops.resize(ops.size() - 250);
    EXPECT_EQ(ops.size() == model::kTxnKeysMax, key_size != 480);
    TxnPartition p;
    auto request = p.request(1, ops);
    request.home.key = ops.front().key;
    const auto locks = p.lock(request).reply.value().locks;
    const auto middle = locks.begin() + std::ssize(locks) / 10;
    request.locks = {middle, locks.end()};
    const auto decided = decide_prepared(p.slot(), request, {}, {locks.begin(), middle});
    ASSERT_TRUE(decided.reply);
    EXPECT_EQ(decided.records.front().op, model::Op::txn_del);
    EXPECT_EQ(decided.records.back().op, model::Op::txn_put);
    std::string block;
    for (const auto& record : decided.records) wire::append_record(block, record);
    EXPECT_LE(block.size(), model::kBlockMax);
  }
}

TEST(TxnStamps, a_damaged_or_misplaced_stamp_is_invalid) {
  const model::ReadStamp stamp{{}, {3}, {4}, model::ScannedRange{{"a", "b"}, {"c", "d"}, "1:2"}, 5};
  const auto bytes = model::encode_stamp(stamp);
  EXPECT_EQ(model::decode_stamp(bytes).value(), stamp);
  EXPECT_EQ(model::stamp_begin(bytes), "a");
  const auto valid = [](const char* key, const std::string& text) {
    return model::check_txn({{.op = TxnOpKind::unchanged, .table = "t", .key = key, .stamp = text}}).has_value();
  };
  EXPECT_TRUE(valid("", bytes));
  EXPECT_FALSE(valid("k", bytes));
  EXPECT_FALSE(valid("", model::encode_stamp({})));
  for (size_t i = 0; i < bytes.size(); i++) {
    auto damaged = bytes;
    damaged[i] ^= 1;
    EXPECT_FALSE(valid("", damaged) || valid("", bytes.substr(0, i))) << i;
  }
}

TEST(TxnReservations, a_request_waits_exactly_for_the_older_holders_of_its_keys) {
  base::SeededRandom random(1);
  quorum::Reservations reservations;
  std::map<uint64_t, std::set<std::string>> held;  // a lower ID is older
  for (int step = 0; step < 2000; step++) {
    const uint64_t id = random.below(5);
    const auto key = std::to_string(random.below(6));
    const auto has_key = [&](const auto& holder) { return holder.second.contains(key); };
    ASSERT_EQ(reservations.blocker({}, {}, key).has_value(), std::ranges::any_of(held, has_key));
    const quorum::Reservations::Claim claim{{}, {id, id}, {}};
    const std::vector<std::string_view> keys{key};
    const auto blocker = random.below(2) == 0 ? reservations.take(claim, keys)
                                              : reservations.take(claim, quorum::KeyRange{{key, key + "z"}});
    ASSERT_EQ(blocker.has_value(), std::any_of(held.begin(), held.lower_bound(id), has_key));
    if (!blocker) held[id].insert(key);
    if (random.below(3) != 0) continue;
    reservations.release({}, id);
    held.erase(id);
  }
  reservations.expire({});
  EXPECT_TRUE(reservations.empty());
}

TEST(TxnReservations, a_wrong_client_clock_does_not_decide_the_priority) {
  EXPECT_EQ(quorum::priority_of({1, 49900, 50}, 50000).started_ms, 49900U);
  for (const uint64_t wrong : {0U, 99000U}) EXPECT_EQ(quorum::priority_of({1, wrong, 50}, 50000).started_ms, 49950U);
}

model::TxnPartReply txn_prepared() { return {{true}, {{"t", {}, "b"}}}; }

TEST(TxnCoordinator, locks_are_released_unless_a_decision_may_exist) {
  for (const auto code : {Code::outcome_unknown, Code::not_leader, Code::read_only}) {
    Coordinator c({txn_put("a", "1"), txn_put("b", "2")}, {{0}, {1}}, {});
    ASSERT_EQ(c.start().sends.at(0).step, Step::prepare);
    ASSERT_EQ(c.replied(1, txn_prepared()).sends.at(0).step, Step::commit);
    const auto next = c.replied(0, base::fail(code, "no"));
    EXPECT_EQ(next.release.empty(), code == Code::outcome_unknown);
    EXPECT_EQ(next.retry, code == Code::not_leader);
    EXPECT_TRUE(next.resolve.empty());
  }
}

TEST(TxnCoordinator, an_unconfirmed_lock_is_not_reported_as_a_write_that_may_commit) {
  Coordinator c({txn_put("a", "1"), txn_put("b", "2")}, {{0}, {1}}, {});
  c.start();
  const auto next =
      c.replied(1, base::fail(Code::outcome_unknown, "the write is in the log and may still be committed: slow"));
  EXPECT_EQ(next.answer->error().code, Code::unavailable);
  EXPECT_EQ(next.answer->error().text, "a lock was not confirmed: slow");
}

TEST(TxnCoordinator, the_first_failed_check_is_reported_by_its_index_in_the_request) {
  Coordinator c({txn_put("a", "1"), txn_absent("b"), txn_absent("c"), txn_absent("a")}, {{0, 3}, {1}, {2}}, {});
  c.start();
  c.replied(2, model::TxnPartReply{{false, 0}});
  ASSERT_EQ(c.replied(1, model::TxnPartReply{{false, 0}}).sends.at(0).step, Step::refuse);
  const auto next = c.replied(0, model::TxnPartReply{{false, 1}});
  EXPECT_EQ((*next.answer)->failed, 1U);
}

TEST(TxnCoordinator, a_read_ends_after_one_round_only_if_no_key_is_newer_than_a_seen_position) {
  const auto ends = [](const model::TxnPosition& seen, bool has_position = true) {
    Coordinator c({txn_absent("a"), txn_absent("b")}, {{0}, {1}}, {});
    c.start();
    const model::TxnPosition current{{{7}}, {2}, {20}};
    c.set_seen({current, seen});
    model::TxnPartReply read{.result = {true}, .stamps = {model::quorum_version({2}, {10})}, .position = current};
    c.replied(0, read);
    if (!has_position) read.position.reset();
    return c.replied(1, read).answer.has_value();
  };
  EXPECT_TRUE(ends({{{7}}, {2}, {10}}));
  EXPECT_FALSE(ends({{{7}}, {2}, {10}}, false));
  EXPECT_FALSE(ends({{{7}}, {2}, {9}}));
  EXPECT_FALSE(ends({{{7}}, {1}, {15}}));
  EXPECT_FALSE(ends({{{8}}, {2}, {15}}));
  EXPECT_FALSE(ends({}));
}

// The first part's server has reached time 100 and deleted its record. The second still has one that expired at 90.
class TxnExpiry : public testing::Test {
 protected:
  static Coordinator after_reading(const TxnOp& second, const model::TxnPartReply& slow) {
    Coordinator c({{TxnOpKind::get, "t", "a"}, second}, {{0}, {1}}, {});
    c.start();
    c.replied(0, model::TxnPartReply{.result = got({}), .expired_by = 100});
    c.replied(1, slow);
    c.replied(0, model::TxnPartReply{});
    const auto next = c.replied(1, model::TxnPartReply{});
    EXPECT_EQ(next.sends.size(), 1U);
    EXPECT_EQ(next.sends.at(0).step, Step::expire);
    EXPECT_EQ(next.sends.at(0).expired_by, 100U);
    return c;
  }
  static model::TxnReply got(model::TxnValue value) {
    model::TxnReply reply{true};
    reply.values.push_back(std::move(value));
    return reply;
  }
};

TEST_F(TxnExpiry, a_get_is_absent_once_the_slower_server_has_deleted_its_record) {
  auto c = after_reading({TxnOpKind::get, "t", "z"}, {.result = got({true, "v", {}, 90}), .expired_by = 50});
  auto rewritten = c;
  EXPECT_FALSE(c.replied(1, model::TxnPartReply{got({})}).answer.value().value().values.at(1).found);
  EXPECT_TRUE(rewritten.replied(1, model::TxnPartReply{got({true, "new"})}).retry);
}

TEST_F(TxnExpiry, a_check_that_found_the_record_does_not_hold) {
  auto c = after_reading({TxnOpKind::check, "t", "z"}, {.result = {true}, .expired_by = 50, .checked_until = 90});
  auto rewritten = c;
  EXPECT_EQ(c.replied(1, model::TxnPartReply{{false, 0}}).answer.value().value().failed, 1U);
  EXPECT_TRUE(rewritten.replied(1, model::TxnPartReply{{true}}).retry);
}

TEST(TxnCoordinator, a_read_falls_back_to_locks_after_repeated_conflicts) {
  const std::vector<TxnOp> ops{txn_absent("a"), txn_absent("b")};
  EXPECT_EQ(Coordinator(ops, {{0}, {1}}, {false, kOptimisticReads - 1}).start().sends.at(0).step, Step::read);
  Coordinator c(ops, {{0}, {1}}, {false, kOptimisticReads});
  ASSERT_EQ(c.start().sends.at(0).step, Step::prepare);
  ASSERT_EQ(c.replied(1, txn_prepared()).sends.at(0).step, Step::read_locked);
  const auto next = c.replied(0, model::TxnPartReply{{true}});
  EXPECT_TRUE((*next.answer)->committed);
  EXPECT_EQ(next.release.size(), 1U);
}

TEST(SliceQueue, hands_out_one_slice_per_pause_and_a_few_at_once) {
  SliceQueue queue;
  for (size_t i = 0; i <= kSlicesAtOnce; i++) queue.add_chunk(10);
  std::vector<Slice> sent;
  while (const auto slice = queue.next()) {
    sent.push_back(*slice);
    queue.sent(1);
    EXPECT_FALSE(queue.next());
    queue.resume();
  }
  ASSERT_EQ(sent.size(), kSlicesAtOnce);
  for (const auto& slice : sent) queue.replied(slice, model::TxnPartReply{{true}}, {});
  ASSERT_TRUE(queue.next());
  queue.fail({Code::unavailable, "it could not be sent"});
  EXPECT_FALSE(queue.done());  // or the end of the pause would finish the step a second time
  queue.resume();
  EXPECT_TRUE(queue.done());
}

}  // namespace
}  // namespace cantle::proto::txn
