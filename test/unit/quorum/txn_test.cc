// The steps of transactions against a judge, and the coordinator's decisions.
#include <gtest/gtest.h>

#include "cmd/partd/txn/logic/coordinator.h"
#include "cmd/partd/txn/logic/evaluate.h"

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

TEST(TxnSteps, a_holder_of_locks_waits_only_for_younger_transactions) {
  TxnPartition p;
  ASSERT_EQ(p.lock(p.request(5, {txn_put("k", "v")})).reply->locks.size(), 1U);
  EXPECT_TRUE(p.lock(p.request(4, {txn_put("k", "v")}, true)).blocker);
  EXPECT_TRUE(p.lock(p.request(6, {txn_put("k", "v")}, false)).blocker);
  const auto younger = p.lock(p.request(6, {txn_put("k", "v")}, true));
  EXPECT_FALSE(younger.blocker);
  EXPECT_EQ(younger.reply.error().code, Code::conflict);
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

TEST(TxnCoordinator, the_first_failed_check_is_reported_by_its_index_in_the_request) {
  Coordinator c({txn_put("a", "1"), txn_absent("b"), txn_absent("c"), txn_absent("a")}, {{0, 3}, {1}, {2}}, {});
  c.start();
  c.replied(2, model::TxnPartReply{{false, 0}});
  ASSERT_EQ(c.replied(1, model::TxnPartReply{{false, 0}}).sends.at(0).step, Step::refuse);
  const auto next = c.replied(0, model::TxnPartReply{{false, 1}});
  EXPECT_EQ((*next.answer)->failed, 1U);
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

}  // namespace
}  // namespace cantle::proto::txn
