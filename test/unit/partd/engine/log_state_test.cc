// Log, QuorumState and their parts, without a journal or an index.
#include <gtest/gtest.h>

#include "cmd/partd/engine/log/replica_log.h"
#include "lib/store/journal/log_scan.h"

namespace cantle::store::log_state_test {
namespace {

using model::Epoch;
using model::LogGap;
using model::LogPoint;
using model::Lsn;

// Block n of this log has LSN n, journal sequence n and three bytes of payload.
LogPoint nth_point(uint64_t n) { return n == 0 ? LogPoint{} : LogPoint{{1}, {n}, 0}; }

Frame nth_frame(uint64_t n) {
  Frame frame;
  frame.at = {1, (n - 1) * framed_size(3), n};
  frame.group = n;
  auto& h = frame.header;
  h.epoch = {1};
  h.first = {n};
  h.records = 1;
  h.length = 3;
  h.elapsed_ms = 10;
  h.prev_epoch = nth_point(n - 1).epoch;
  h.prev_lsn = {n - 1};
  return frame;
}

Frame truncation_to(uint64_t keep) {
  auto frame = nth_frame(keep + 1);
  frame.at = nth_frame(100).at;
  frame.header.kind = model::BlockKind::truncate;
  return frame;
}

TenureRow quorum_row_at(uint64_t applied) {
  TenureRow row;
  row.applied = nth_point(applied);
  row.quorum = QuorumRow{};
  return row;
}

QuorumState state_with(uint64_t appended, uint64_t durable) {
  QuorumState q(quorum_row_at(0));
  for (uint64_t n = 1; n <= appended; n++) q.append(nth_frame(n).header, "abc", {});
  for (uint64_t n = 1; n <= durable; n++) q.block_durable(nth_frame(n), "abc", nullptr);
  return q;
}

TEST(LogTail, counts_bytes_through_eviction_advance_and_truncation) {
  LogTail tail({}, 5);
  for (uint64_t n = 1; n <= 3; n++) tail.push(nth_frame(n), "abc", nullptr);
  tail.evict_newest();
  EXPECT_EQ(tail.bytes(), 9U);
  EXPECT_EQ(tail.held_bytes(), 6U);
  tail.advance();
  EXPECT_EQ(tail.visible(), nth_point(1));
  EXPECT_EQ(tail.log_time_ms(), 15U);
  tail.push_damaged(nth_frame(4));
  const auto removed = tail.truncate({1});
  ASSERT_EQ(removed.size(), 2U);
  EXPECT_EQ(removed[0].end(), nth_point(2));
  EXPECT_EQ(tail.bytes(), 0U);
  EXPECT_EQ(tail.held_bytes(), 0U);
  EXPECT_FALSE(tail.has_hole());
}

TEST(LogTail, eviction_frees_the_payload) {
  LogTail tail({}, 0);
  std::string payload = "abc";
  payload.reserve(4096);
  tail.push(nth_frame(1), std::move(payload), nullptr);
  tail.evict_newest();
  EXPECT_LT(tail.blocks().back().payload.capacity(), 4096U);
}

TEST(LogTail, repairs_damaged_and_missing_blocks_only_where_they_fit) {
  LogTail tail({}, 0);
  tail.push_damaged(nth_frame(1));
  tail.push(nth_frame(4), "abc", nullptr);
  EXPECT_TRUE(tail.blocked());
  EXPECT_EQ(tail.first_gap(), (LogGap{{}, nth_point(1)}));
  EXPECT_TRUE(tail.repair(nth_frame(1).header, "abc"));
  EXPECT_EQ(tail.first_gap(), (LogGap{nth_point(1), nth_point(3)}));
  for (const uint64_t n : {1U, 3U, 4U, 5U}) EXPECT_FALSE(tail.repair(nth_frame(n).header, "abc")) << n;
  for (const uint64_t n : {2U, 3U}) EXPECT_TRUE(tail.repair(nth_frame(n).header, "abc")) << n;
  EXPECT_FALSE(tail.has_hole());
  EXPECT_EQ(tail.bytes(), 12U);
  EXPECT_TRUE(tail.repaired_at({2}));
  EXPECT_FALSE(tail.repaired_at({4}));
  EXPECT_EQ(tail.drop().size(), 1U);
  EXPECT_EQ(tail.bytes(), 0U);
}

TEST(UnsyncedWrites, answers_a_duplicate_when_the_original_is_durable_or_truncated) {
  UnsyncedWrites writes;
  std::string answers;
  for (uint64_t n = 1; n <= 2; n++) {
    writes.append(nth_point(n), 3);
    writes.wait_for(nth_point(n), [&](const auto& result) { answers += result ? 'y' : 'n'; });
  }
  EXPECT_TRUE(writes.append_durable(nth_point(1)));
  writes.notify({1});
  EXPECT_EQ(answers, "y");
  writes.truncate(nth_point(1));
  EXPECT_FALSE(writes.append_durable(nth_point(2)));
  writes.notify({1});
  EXPECT_EQ(answers, "yn");
  EXPECT_EQ(writes.bytes(), 0U);
  writes.truncate_durable(nth_point(1));
  EXPECT_TRUE(writes.empty());
}

TEST(EpochPromise, never_decreases_and_is_durable_only_after_its_seal) {
  EpochPromise promise({2}, {2});
  promise.seal({5});
  promise.seal({3});
  promise.snapshot_installed({7});
  EXPECT_EQ(promise.promised(), Epoch{5});
  EXPECT_EQ(promise.durable(), Epoch{2});
  EXPECT_EQ(promise.highest(), Epoch{7});
  promise.seal_durable({5});
  EXPECT_EQ(promise.durable(), Epoch{5});
  EXPECT_TRUE(promise.syncing());
  promise.seal_durable({5});
  EXPECT_FALSE(promise.syncing());
}

TEST(EpochPromise, a_seal_during_a_snapshot_install_stays_the_highest_epoch) {
  EpochPromise promise({2}, {2});
  promise.seal({5});
  promise.snapshot_installed({3});
  EXPECT_EQ(promise.highest(), Epoch{5});
}

TEST(LogHistory, stops_at_the_applied_point_and_learns_from_repaired_blocks) {
  auto row = quorum_row_at(5);
  row.quorum->epochs = {{{1}, {4}}, {{2}, {6}}};
  row.quorum->cuts = {{nth_point(5), {}}, {nth_point(7), {}}};
  LogHistory history(row);
  history.insert(nth_frame(2).header, model::CutMark{nth_point(2), {}});
  ASSERT_EQ(history.epochs().starts().size(), 1U);
  EXPECT_EQ(history.epochs().starts()[0].first, Lsn{2});
  ASSERT_EQ(history.markers().marks().size(), 2U);
  EXPECT_EQ(history.markers().marks()[0].at, nth_point(2));
}

TEST(LogIndex, follows_truncations_and_does_not_know_older_frames) {
  LogIndex locator;
  locator.add(nth_frame(5));
  locator.add(truncation_to(4));
  EXPECT_FALSE(locator.lives({5}, 5));
  EXPECT_FALSE(locator.find({1}));
}

TEST(TrashQueue, pins_blocks_until_their_file_is_written) {
  TrashQueue trash;
  trash.add("a", state_with(1, 1).drop_tail());
  int writes = 0;
  const auto start = [&](const auto&, const auto&) { writes++; };
  trash.start_writes(start);
  trash.start_writes(start);
  EXPECT_EQ(writes, 1);
  EXPECT_FALSE(trash.end_write("a", true));
  EXPECT_EQ(trash.first_needed(), nth_frame(1).at);
  trash.start_writes(start);
  EXPECT_EQ(writes, 2);
  EXPECT_TRUE(trash.end_write("a", false));
  EXPECT_EQ(trash.first_needed().sequence, 0U);
}

TEST(QuorumState, shows_and_stores_only_what_is_committed_and_durable) {
  auto q = state_with(2, 1);
  EXPECT_FALSE(q.next_visible());
  EXPECT_TRUE(q.commit_to({9}));
  EXPECT_EQ(q.commit(), Lsn{2});
  q.seal({4});
  const auto row = q.to_row({}, std::nullopt);
  EXPECT_EQ(row.commit, Lsn{1});
  EXPECT_EQ(row.promised, Epoch{});
  EXPECT_EQ(row.from(), nth_frame(1).at);
  q.advance();
  EXPECT_FALSE(q.next_visible());
}

TEST(QuorumState, hides_a_truncated_block_when_its_replacement_commits) {
  auto q = state_with(1, 1);
  q.truncate({});
  auto replacement = nth_frame(1);
  replacement.header.epoch = {2};
  q.append(replacement.header, "new", {});
  q.commit_to({1});
  EXPECT_EQ(q.durable(), LogPoint{});
  EXPECT_FALSE(q.next_visible());
  EXPECT_EQ(q.truncate_durable(truncation_to(0)).size(), 1U);
  EXPECT_TRUE(q.block_durable(replacement, "new", nullptr));
  ASSERT_TRUE(q.next_visible());
  EXPECT_EQ(q.next_visible()->payload, "new");
  EXPECT_TRUE(q.idle());
}

TEST(QuorumState, uses_the_stored_commit_only_after_replay) {
  auto row = quorum_row_at(0);
  row.quorum->commit = {1};
  QuorumState q(row);
  q.replay_block(nth_frame(1).header, "abc");
  q.block_durable(nth_frame(1), "abc", nullptr);
  EXPECT_FALSE(q.next_visible());
  q.finish_replay(*row.quorum);
  EXPECT_TRUE(q.next_visible());
}

TEST(ReplicaLog, a_snapshot_keeps_the_promise_and_ignores_flushes_of_the_old_log) {
  Log log(quorum_row_at(0));
  log.quorum()->replay_damaged(nth_frame(1));
  log.quorum()->seal({4});
  EXPECT_FALSE(log.intact());
  auto row = quorum_row_at(7);
  row.quorum->begins = 50;
  log.begin_install();
  log.quorum()->drop_tail();
  log.install(row);
  log.end_install();
  log.point_applied(nth_point(9), 0);
  log.row_applied({});
  EXPECT_TRUE(log.row() == row);
  EXPECT_TRUE(log.intact() && !log.installing());
  EXPECT_EQ(log.seen(), Lsn{7});
  EXPECT_EQ(log.quorum()->promise().promised(), Epoch{4});
}

TEST(ReplicaLog, a_merge_target_inherits_what_either_parent_needs) {
  auto row = quorum_row_at(1);
  row.quorum->set_from(nth_frame(2).at);
  Log low(quorum_row_at(1)), high(row);
  low.quorum()->require_snapshot();
  low.close();
  high.close();
  const Log target(quorum_row_at(3), low, high);
  EXPECT_FALSE(target.intact());
  EXPECT_FALSE(target.indexed());
  EXPECT_EQ(target.row().quorum->from(), nth_frame(2).at);
}

TEST(ReplicaLogDeathTest, aborts_when_an_invariant_would_break) {
  auto q = state_with(3, 1);
  EXPECT_DEATH(q.append(nth_frame(5).header, "abc", {}), "before_of");
  EXPECT_DEATH(q.block_durable(nth_frame(3), "abc", nullptr), "appends_");
  EXPECT_DEATH(q.advance(), "next_visible");
  q.commit_to({2});
  EXPECT_DEATH(q.truncate(nth_point(1)), "commit_");
  Log push{TenureRow{}};
  EXPECT_DEATH(push.update_metadata([](TenureRow& row) { row.applied = nth_point(1); }), "fixed");
  push.close();
  EXPECT_DEATH(push.append(nth_frame(1).header), "open");
}

TEST(LogScan, classifies_damage_relative_to_the_end_of_a_log) {
  const auto of = [](const Frame& frame) { return damage_to_log({}, nth_point(1), frame, frame.end()); };
  EXPECT_EQ(of(nth_frame(1)), LogDamage::none);
  EXPECT_EQ(of(nth_frame(2)), LogDamage::next_block);
  EXPECT_EQ(of(nth_frame(3)), LogDamage::later_block);
  EXPECT_EQ(of(truncation_to(0)), LogDamage::unknown);
  EXPECT_EQ(damage_to_log({}, nth_point(1), nth_frame(2), nth_frame(3).end()), LogDamage::unknown);
}

}  // namespace
}  // namespace cantle::store::log_state_test
