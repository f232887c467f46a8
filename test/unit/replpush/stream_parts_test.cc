// The parts of a MoverStream, without the stream.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cmd/replpush/logic/end_notifier.h"
#include "cmd/replpush/logic/log_sender.h"
#include "cmd/replpush/logic/snapshot_sender.h"
#include "cmd/replpush/logic/stream_timing.h"

namespace cantle::proto::mover::parts_test {
namespace {

using namespace std::chrono_literals;
using base::Code;
using model::FillRole;

// A stream from p1 to p2, at the start of a log of 10 blocks. p3 pushes to p2 too.
struct StreamParts : ::testing::Test {
  StreamParts() {
    target.table = "t";
    target.server = {"p2"};
    target.others.push_back({"p3"});
    target.marks.emplace_back();
    shared.numbers[{2}] = {"p2"};
    shared.numbers[{3}] = {"p3"};
    shared.peers[{"p3"}].live = true;
    shared.logs[target.source] = {at(10), {1}};
    position.load({}, out);
    position.observe_end({10});
  }

  static model::LogPoint at(uint64_t lsn) { return {{1}, {lsn}, 0}; }
  static model::Version version(uint64_t ms, uint32_t origin) { return model::Version::make(ms, 0, {origin}, {1}); }
  static Records records(const std::string& bytes) {
    return {std::make_shared<const std::string>(bytes), static_cast<uint32_t>(bytes.size())};
  }
  static LogBatch batch(uint64_t lsn, const std::string& own = "") {
    LogBatch b;
    b.through = at(lsn);
    b.own = records(own);
    if (!own.empty()) b.own_oldest = b.last_oldest = version(lsn, 1);
    return b;
  }
  template <class E>
  const E& last() const {
    return std::get<E>(out.at(out.size() - 1));
  }
  Confirmed confirmed(uint64_t ticket) const { return {now, {}, ticket, base::ok()}; }
  Digested lacks(std::vector<uint32_t> indexes) const {
    return {now, {}, last<SendDigest>().ticket, model::DigestReply{std::move(indexes), {}}};
  }

  base::SeededRandom random{1};
  base::Instant now{100s};
  Shared shared{random};
  Target target;
  Effects out;
  StreamQuota quota{shared, target};
  StreamPosition position{shared, target, now};
  StreamChannel channel{shared, target, position};
  SnapshotPolicy snapshots{target, position};
  OfferPolicy offers{shared, target, position};
  SnapshotSender snapshot{shared.counters, target, quota, channel};
  LogSender log{shared, target, position, quota, channel, offers};
};

TEST_F(StreamParts, timer_has_one_entry_until_it_is_destroyed) {
  {
    TickTimer timer(shared, target.id);
    timer.soon();
    timer.set(now);
    ASSERT_EQ(shared.due.size(), 1U);
    EXPECT_EQ(shared.due.begin()->first, now);
  }
  EXPECT_TRUE(shared.due.empty());
}

TEST_F(StreamParts, retry_delay_doubles_until_a_success) {
  RetrySchedule retry;
  for (const int factor : {1, 2, 4, 1}) {
    retry.failed(shared, target, {Code::unavailable, "down"}, now, out);
    EXPECT_GE(retry.due(), now + kRetryFirst * factor);
    EXPECT_LE(retry.due(), now + kRetryFirst * factor * 3 / 2);
    if (factor == 4) retry.succeeded();
  }
  EXPECT_EQ(out.size(), 2U) << "only the first failure of each series is logged";
}

TEST_F(StreamParts, grace_period_resumes_at_the_end_of_the_log) {
  GracePeriod grace(now);
  EXPECT_TRUE(grace.over(target, now));
  grace.enable(true);
  EXPECT_FALSE(grace.over(target, now + kGrace - 1ns));
  EXPECT_TRUE(grace.over(target, now + kGrace));
  grace.take_over();
  EXPECT_TRUE(grace.over(target, now));
  grace.observe(true, now);
  EXPECT_FALSE(grace.over(target, now));
}

TEST_F(StreamParts, quota_queues_a_read_until_another_stream_releases_its_share) {
  {
    StreamQuota other(shared, target);
    EXPECT_TRUE(other.take_slot(false));
    other.add(50);
    EXPECT_NE(other.begin_read(50, 100), 0U);
    EXPECT_EQ(quota.begin_read(1, 100), 0U);
    EXPECT_TRUE(quota.queued() && shared.starved.contains(target.id));
  }
  EXPECT_TRUE(shared.freed);
  EXPECT_EQ(shared.slots.active(), 0U);
  const auto ticket = quota.begin_read(100, 100);
  EXPECT_TRUE(quota.end_read(ticket));
  EXPECT_FALSE(quota.end_read(ticket));
}

TEST_F(StreamParts, position_ignores_live_sends_while_resending_or_repairing) {
  position.ignore_live();
  position.set_live(at(12));
  EXPECT_FALSE(position.follow_live());
  position.move_to(at(10));
  EXPECT_TRUE(position.begin_repair(7));
  position.end_repair(6);
  EXPECT_FALSE(position.follow_live());
  position.end_repair(7);
  EXPECT_FALSE(position.begin_repair(7));
  EXPECT_TRUE(position.follow_live());
  EXPECT_EQ(position.lsn().value, 12U);
}

TEST_F(StreamParts, position_is_not_trusted_in_a_shorter_log) {
  position.move_to(at(10));
  EXPECT_TRUE(position.reached({5}));
  shared.logs[target.source].end = at(5);
  EXPECT_TRUE(std::is_lt(position.observe_end({5})));
  EXPECT_TRUE(position.behind());
  EXPECT_FALSE(position.reached({5}));
}

TEST_F(StreamParts, channel_counts_simultaneous_overloads_once) {
  const base::Error busy(Code::overloaded, "busy");
  EXPECT_FALSE(channel.back_off({Code::unavailable, "down"}, now));
  for (int i = 0; i < 3; ++i) EXPECT_LT(channel.back_off(busy, now).value(), now + kSlowFirst * 2);
  EXPECT_GE(channel.back_off(busy, now + 1s).value(), now + 1s + kSlowFirst * 2);
}

TEST_F(StreamParts, channel_throttles_only_bootstrap_traffic) {
  shared.throttles["t"].rate = 4;
  OutgoingBlock block{records("abcd")};
  EXPECT_TRUE(channel.may_send(block, now));
  target.state = model::AssignmentState::initializing;
  EXPECT_FALSE(channel.may_send(block, now));
  EXPECT_TRUE(channel.may_send(block, now + 1s));
}

TEST_F(StreamParts, snapshot_policy_covers_damage_once_the_index_is_past_it) {
  EXPECT_TRUE(snapshots.note_damage({5}, now));
  EXPECT_TRUE(snapshots.needed());
  EXPECT_FALSE(snapshots.start({now, {}, 1, at(4)}, random, out));
  ASSERT_TRUE(snapshots.start({now, {}, 2, at(6)}, random, out));
  EXPECT_EQ(position.lsn().value, 0U);
  snapshots.complete(now, out);
  EXPECT_EQ(position.lsn().value, 6U);
  EXPECT_FALSE(snapshots.note_damage({5}, now));
  EXPECT_FALSE(snapshots.pending());
}

TEST_F(StreamParts, snapshot_policy_sends_the_index_to_a_new_replica_once) {
  target.state = model::AssignmentState::initializing;
  snapshots.retarget(target);
  EXPECT_FALSE(snapshots.take_role(FillRole::wait));
  EXPECT_TRUE(snapshots.take_role(FillRole::compare));
  ASSERT_TRUE(snapshots.start({now, {}, 1, at(6)}, random, out));
  snapshots.complete(now, out);
  EXPECT_FALSE(snapshots.take_role(FillRole::wait));
  EXPECT_EQ(snapshots.role(), FillRole::compare);
}

TEST_F(StreamParts, snapshot_sender_sends_one_chunk_at_a_time) {
  position.set_snapshot(1, {});
  snapshot.add({records("a"), "a", false}, now, out);
  snapshot.add({records("b"), "b", true}, now, out);
  for (const auto progress : {SnapshotSender::Progress::chunk, SnapshotSender::Progress::complete}) {
    out.clear();
    for (int i = 0; i < 2; ++i) EXPECT_EQ(snapshot.step(now, out), SnapshotSender::Progress::none);
    snapshot.read_more(out);
    EXPECT_EQ(out.size(), 1U);
    EXPECT_TRUE(snapshot.on(confirmed(last<SendBlock>().ticket)).value());
    EXPECT_EQ(snapshot.step(now, out), progress);
  }
  EXPECT_EQ(shared.bytes, 0U);
}

TEST_F(StreamParts, snapshot_sender_sends_only_missing_records_and_rejects_bad_indexes) {
  position.set_snapshot(1, {});
  const SnapshotChunk chunk{records("abc"), "c", false, std::vector<model::DigestEntry>(3), {1, 2, 3}};
  snapshot.add(chunk, now, out);
  EXPECT_TRUE(snapshot.on(lacks({0, 2})).value());
  snapshot.step(now, out);
  EXPECT_EQ(*last<SendBlock>().records, "ac");
  EXPECT_EQ(shared.bytes, 2U);
  snapshot.add(chunk, now, out);
  EXPECT_FALSE(snapshot.on(lacks({2, 1})).value());
}

TEST_F(StreamParts, offer_policy_always_offers_what_the_target_may_have) {
  const auto direct = [&](uint32_t origin) {
    return offers.try_direct({{{"k", version(1, origin)}, "r"}}, kDirectBytes);
  };
  offers.offer_answered(10, 8);
  EXPECT_FALSE(direct(4));
  offers.offer_answered(10, 9);
  EXPECT_FALSE(direct(2));
  EXPECT_FALSE(direct(3));
  EXPECT_TRUE(direct(4));
  EXPECT_FALSE(direct(4)) << "the allowance is used up";
}

TEST_F(StreamParts, offer_policy_skips_nothing_during_a_repair) {
  offers.set_settled({{version(5, 3), {}}});
  EXPECT_TRUE(offers.settled(version(5, 3)));
  EXPECT_FALSE(offers.settled(version(6, 3)));
  position.begin_repair(1);
  EXPECT_FALSE(offers.settled(version(5, 3)));
  EXPECT_FALSE(offers.take_reports({{version(1, 3), version(9, 3), true}}));
}

TEST_F(StreamParts, log_sender_advances_only_over_a_confirmed_prefix) {
  log.add(batch(1, "a"), now, out);
  const auto first = confirmed(last<SendBlock>().ticket);
  log.add(batch(2, "b"), now, out);
  EXPECT_TRUE(log.on(confirmed(last<SendBlock>().ticket)).value());
  EXPECT_FALSE(log.step(now, out));
  EXPECT_TRUE(log.on(first).value());
  EXPECT_TRUE(log.step(now, out));
  EXPECT_EQ(position.lsn().value, 2U);
  EXPECT_EQ(shared.bytes, 0U);
}

TEST_F(StreamParts, log_sender_abandons_a_block_that_live_sends_delivered) {
  log.add(batch(1, "a"), now, out);
  EXPECT_TRUE(channel.overdue(now + kAnswerWithin));
  position.move_to(at(1));
  log.step(now, out);
  EXPECT_FALSE(channel.overdue(now + kAnswerWithin));
  EXPECT_FALSE(log.on(confirmed(last<SendBlock>().ticket)).has_value());
}

TEST_F(StreamParts, log_sender_rereads_only_what_the_origin_did_not_deliver) {
  for (const uint64_t lsn : {1U, 2U}) {
    auto b = batch(lsn);
    b.awaited.push_back({version(lsn, 3), version(lsn, 3), 1});
    log.add(std::move(b), now, out);
  }
  log.take_reports({{version(1, 3), version(2, 3), false}}, now);
  EXPECT_TRUE(log.step(now, out));
  EXPECT_TRUE(out.empty());
  EXPECT_FALSE(log.step(now + kAwaitMost, out));
  EXPECT_EQ(last<ReadLog>().after.lsn.value, 1U);
  EXPECT_EQ(last<ReadLog>().until.value, 2U);
}

TEST_F(StreamParts, own_versions_exclude_the_last_two_blocks_and_restart_after_a_gap) {
  OwnVersions own;
  for (uint64_t lsn = 1; lsn <= 4; ++lsn) own.add(batch(lsn, "a"), false);
  EXPECT_EQ(own.range(), (model::Delivered{version(1, 1), version(3, 1), false}));
  own.add(batch(5), true);
  EXPECT_FALSE(own.range());
  for (uint64_t lsn = 6; lsn <= 10; ++lsn) own.add(batch(lsn, "a"), false);
  EXPECT_EQ(own.range(), (model::Delivered{version(8, 1), version(9, 1), false}));
}

TEST_F(StreamParts, end_notifier_waits_for_a_fresh_goal_and_for_the_position) {
  shared.measure = 1;
  EndNotifier end(shared, target, position, snapshots, channel);
  position.move_to(at(9));
  end.observe_end({9}, false);
  EXPECT_EQ(end.due(now), kNever);
  shared.measured = 1;
  end.observe_end({10}, false);
  EXPECT_EQ(end.due(now), kNever);
  position.move_to(at(10));
  end.send_if_due(now, out);
  EXPECT_TRUE(end.on({now, {}, last<SendEnd>().ticket, base::ok()}).value());
  EXPECT_TRUE(end.acknowledged());
  end.map_changed();
  EXPECT_FALSE(end.acknowledged());
}

}  // namespace
}  // namespace cantle::proto::mover::parts_test
