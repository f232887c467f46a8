#include "lib/common/model/expiry.h"

#include <gtest/gtest.h>

#include "cmd/partd/expiry/logic/expiry_floor.h"
#include "cmd/partd/quorum/logic/quorum_judge.h"
#include "cmd/partd/quorum/logic/quorum_read.h"
#include "cmd/partd/repair/logic/page.h"
#include "cmd/partd/tombstones/logic/fence.h"

namespace cantle::proto::expiry {
namespace {

constexpr int64_t kNoon = 1'700'000'000'000, kHour = 3'600'000;
const model::Version kWritten = model::Version::make(kNoon, 3, {2}, {9});

TEST(Ttl, parses_units_and_refuses_what_would_round_to_never) {
  for (const auto& [text, ms] : std::map<std::string, uint64_t>{{"1ms", 1},
                                                                {"30", 30000},
                                                                {"1.5m", 90000},
                                                                {"2h", 2 * kHour},
                                                                {"1h30m0s", 5400000},
                                                                {"3650d", model::kTtlMaxMs},
                                                                {"never", 0}})
    EXPECT_EQ(model::parse_ttl(text).value(), ms) << text;
  for (const auto* text : {"", "s", "-1s", "0.4ms", "3651d", "nan", "inf", "1e3", "5M", "1 s", "30m1h"})
    EXPECT_FALSE(model::parse_ttl(text)) << text;
}

TEST(Ttl, zero_is_invalid_for_a_record_and_turns_a_table_option_off) {
  for (const auto* text : {"0", "0s", "0.0", "0ms", "0h0m"}) {
    EXPECT_FALSE(model::parse_ttl(text)) << text;
    EXPECT_EQ(model::parse_ttl_option(text).value(), 0U) << text;
  }
  EXPECT_FALSE(model::parse_ttl_option("0.4ms"));
}

TEST(Ttl, the_tombstone_sorts_between_its_record_and_any_later_write) {
  const auto tombstone = model::expiry_version(kWritten);
  EXPECT_GT(tombstone, kWritten);
  EXPECT_LT(tombstone, model::Version::make(kNoon, 3, {3}, {1}));
  EXPECT_LT(tombstone, model::Version::make(kNoon, 4, {1}, {1}));
  EXPECT_EQ(model::expiry_version(tombstone), tombstone);
}

TEST(Ttl, the_tombstone_is_accepted_below_the_horizon_until_it_is_collected) {
  model::TombstoneState state;
  state.floor = model::Version::make(kNoon + kHour, 0, {}, {});
  EXPECT_TRUE(tombstones::drops(state, {}, false, "k", kWritten));
  EXPECT_FALSE(tombstones::drops(state, {}, false, "k", model::expiry_version(kWritten), true));
  state.horizon.ranges.push_back({{}, state.floor});
  EXPECT_FALSE(tombstones::drops(state, {}, false, "k", model::expiry_version(kWritten), false));
  EXPECT_TRUE(tombstones::drops(state, {}, false, "k", model::expiry_version(kWritten), true));
}

TEST(Ttl, repair_notices_a_missing_expiry_time) {
  repair::Page page;
  page.rows.push_back({"k", "v", kWritten, false, 0});
  const auto without = page.hashes(1);
  page.rows[0].expires_ms = kNoon;
  EXPECT_NE(page.hashes(1), without);
}

TEST(Ttl, a_majority_read_reports_a_tombstone_that_only_some_replicas_have) {
  const auto tombstone = model::expiry_version(kWritten);
  for (const bool both : {false, true}) {
    QuorumGet get(2);
    QuorumScan scan(2, false, 10, 1000);
    for (const uint32_t slot : {0U, 1U}) {
      const bool deleted = both || slot == 1;
      get.answered(slot, {true, deleted, deleted ? tombstone : kWritten, "", kNoon});
      model::PushScanReply page;
      page.entries.push_back({"k", "", deleted ? tombstone : kWritten, deleted, kNoon});
      scan.answered(slot, page);
    }
    EXPECT_EQ(get.partial_expiry().has_value(), !both);
    EXPECT_EQ(scan.result().partial_expiries.empty(), both);
  }
}

// The store has one record, which expires at time 100.
class ExpiryJudge : public testing::Test {
 protected:
  quorum::Verdict submit(model::WriteKind kind, const model::WriteOp& op) {
    write.kind = kind;
    write.ops = {&op, 1};
    return judge.judge(write, {1}, {judge.pending() + 1});
  }
  base::WallMs now = 100;
  quorum::Write write;
  const model::WriteOp put{model::Op::put, "k", "1"}, expire{model::Op::del, "k", "", 100, kWritten};
  quorum::Judge judge{{[](std::string_view) {
                         return std::optional(quorum::HeldValue{kWritten, "7", 100});
                       },
                       [](uint64_t) { return model::ClientSeries{}; }, [] { return uint64_t{0}; },
                       [this] { return now; }}};
};

TEST_F(ExpiryJudge, a_write_that_finds_no_record_logs_its_expiry_first) {
  write.expect.absent = true;
  for (const auto kind : {model::WriteKind::cas, model::WriteKind::incr, model::WriteKind::append}) {
    judge.reset();
    const auto verdict = std::get<quorum::NewWrite>(submit(kind, put));
    EXPECT_FALSE(verdict.refused);
    ASSERT_EQ(verdict.records.size(), 2U);
    EXPECT_EQ(verdict.records[0].op, model::Op::del);
    EXPECT_EQ(verdict.records[0].expires_ms, 100U);
    EXPECT_EQ(verdict.records[1].value, "1");
    EXPECT_EQ(verdict.outcome.lsn.value, 2U);
  }
}

TEST_F(ExpiryJudge, a_batch_follows_its_expiries_and_waits_if_both_would_not_fit_in_a_block) {
  auto store = judge.store();
  store.may_have_expired = [](std::string_view key) { return key != "fresh"; };
  quorum::Judge batches(store);
  std::vector<model::WriteOp> ops{{model::Op::put, "fresh", "1"}, put, {model::Op::del, "gone", ""}};
  std::string log;
  const auto small = std::get<quorum::NewWrite>(batches.judge({.ops = ops}, {1}, {1}));
  for (const auto& record : small.records) log += std::string(record.key) + (record.expires_ms != 0 ? "! " : " ");
  EXPECT_EQ(log, "k! gone! fresh k gone ");

  batches.reset();
  const std::string value(model::kBatchBytesMax - 200, 'v');
  ops[0].value = value;
  const auto refused = std::get<quorum::NewWrite>(batches.judge({.ops = ops}, {1}, {1}));
  EXPECT_EQ(refused.records.size(), 2U);
  EXPECT_EQ(refused.refused.value().code, base::Code::overloaded);
  EXPECT_EQ(std::get<quorum::NewWrite>(batches.judge({.ops = ops}, {1}, {3})).records.size(), 3U);
}

TEST(ExpiryFloor, follows_a_faster_server_but_not_a_wrong_clock) {
  ExpiryFloor floor;
  floor.raise(kNoon + 200, kNoon);
  floor.raise(kNoon + 100, kNoon);
  floor.raise(kNoon + ExpiryFloor::kLeadMaxMs + 1, kNoon);
  EXPECT_EQ(floor.get(kNoon), kNoon + 200);
  EXPECT_EQ(floor.get(kNoon - 3'600'000), 0U);
  EXPECT_EQ(floor.get(kNoon), 0U);
}

TEST_F(ExpiryJudge, a_failed_condition_deletes_the_record_and_remembers_a_retry) {
  write.expect.value = "7";
  write.client = write.series = write.age_ms = 1;
  const auto verdict = std::get<quorum::NewWrite>(submit(model::WriteKind::cas, put));
  EXPECT_TRUE(verdict.refused);
  ASSERT_EQ(verdict.records.size(), 2U);
  EXPECT_EQ(verdict.records[0].op, model::Op::del);
  EXPECT_EQ(verdict.records[0].expires_ms, 100U);
  EXPECT_EQ(verdict.records[1].series, 1U);
  now = 50;
  write.client = write.series = 0;
  EXPECT_EQ(std::get<quorum::Refusal>(submit(model::WriteKind::cas, put)).after.value, 1U);
}

TEST_F(ExpiryJudge, an_uncommitted_renewal_is_not_deleted) {
  write.ttl_ms = 30;
  EXPECT_EQ(std::get<quorum::NewWrite>(submit(model::WriteKind::write, put)).records[0].expires_ms, 130U);
  const auto refusal = std::get<quorum::Refusal>(submit(model::WriteKind::expire, expire));
  EXPECT_EQ(refusal.error.code, base::Code::conflict);
  EXPECT_EQ(refusal.after.value, 1U);
}

TEST_F(ExpiryJudge, a_second_expiry_writes_nothing_and_waits_for_the_first) {
  EXPECT_EQ(std::get<quorum::NewWrite>(submit(model::WriteKind::expire, expire)).records.size(), 1U);
  EXPECT_EQ(std::get<quorum::Repeat>(submit(model::WriteKind::expire, expire)).after.value, 1U);
}

}  // namespace
}  // namespace cantle::proto::expiry
