// The rules by which readers share marks, and by which their snapshots last.
#include <gtest/gtest.h>

#include <vector>

#include "cmd/partd/engine/index/pins.h"
#include "cmd/partd/kept_scans.h"
#include "cmd/partd/marks/logic/reader_queue.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::partd {
namespace {

using namespace std::chrono_literals;
using proto::marks::ReaderQueue;

class SharedMarks : public testing::Test {
 protected:
  void ask(uint64_t id, const model::Interval& keys = {}, const std::string& principal = "",
           const model::Interval& span = {}, size_t partitions = 1) {
    model::MarkRequest request;
    request.tables.push_back({"t", {}, keys});
    request.snapshots = true;
    queue.add({id, request, principal, span, partitions, now});
  }
  // As a server answers: the readers' numbers are 100, 101 and so on.
  static model::Mark mark_for(const ReaderQueue::Start& start) {
    model::MarkRange range{.keys = start.request.tables.front().keys, .snapshot = 100};
    std::vector<uint64_t> shared;
    for (uint32_t i = 1; i <= start.request.sharers.value_or(0); i++) shared.push_back(100 + i);
    range.shared = shared;
    return {1, {range}};
  }
  // Takes the next mark, and returns the IDs of its readers.
  std::vector<uint64_t> serve(base::Duration takes = 1ms) {
    const auto start = queue.start(now);
    if (!start) return {};
    now = now + takes;
    std::vector<uint64_t> ids;
    for (const auto& reply : queue.finish(start->id, mark_for(*start), now))
      if (reply.mark) ids.push_back(reply.id);
    return ids;
  }

  using Ids = std::vector<uint64_t>;
  ReaderQueue queue;
  base::Instant now{100s};
};

TEST_F(SharedMarks, a_reader_shares_only_a_mark_that_starts_after_it_has_arrived) {
  ask(1);
  const auto first = queue.start(now);
  ASSERT_TRUE(first);
  ask(2);
  ask(3);
  EXPECT_FALSE(queue.start(now));
  EXPECT_EQ(queue.finish(first->id, mark_for(*first), now).size(), 1U);
  EXPECT_EQ(serve(), (Ids{2, 3}));
  EXPECT_FALSE(queue.wake_at());
  EXPECT_TRUE(queue.idle(now + 2s));
}

TEST_F(SharedMarks, each_reader_gets_its_own_keys_and_number) {
  ask(1, {"d", "f"});
  ask(2, {"b", "c"});
  ask(3, {"e", ""});
  const auto start = queue.start(now);
  ASSERT_TRUE(start);
  EXPECT_EQ(start->request.tables.front().keys, (model::Interval{"b", ""}));
  const auto replies = queue.finish(start->id, mark_for(*start), now);
  ASSERT_EQ(replies.size(), 3U);
  const std::vector<model::Interval> keys{{"d", "f"}, {"b", "c"}, {"e", ""}};
  for (size_t i = 0; i < replies.size(); i++) {
    ASSERT_TRUE(replies[i].mark);
    const auto& range = replies[i].mark->ranges.at(0);
    EXPECT_EQ(range.keys, keys[i]);
    EXPECT_EQ(range.snapshot, 100 + i);
    EXPECT_FALSE(range.shared);
  }
}

TEST_F(SharedMarks, other_principals_and_partitions_get_their_own_marks) {
  ask(1, {"a", "b"}, "x", {"", "m"});
  ask(2, {"a", "b"}, "y", {"", "m"});
  ask(3, {"n", "o"}, "x", {"m", ""});
  ask(4, {"c", "d"}, "x", {"", "m"});
  EXPECT_EQ(serve(), (Ids{1, 4}));
  EXPECT_EQ(serve(), (Ids{2}));
  EXPECT_EQ(serve(), (Ids{3}));
}

TEST_F(SharedMarks, a_mark_of_many_partitions_has_fewer_readers) {
  for (uint64_t id = 1; id <= 3; id++) ask(id, {}, "", {}, ReaderQueue::kNumbersMax / 2);
  EXPECT_EQ(serve(), (Ids{1, 2}));
  EXPECT_EQ(serve(), (Ids{3}));
}

TEST_F(SharedMarks, a_server_that_cannot_share_serves_one_reader_and_the_others_retry) {
  ask(1);
  ask(2);
  const auto start = queue.start(now);
  ASSERT_TRUE(start);
  auto mark = mark_for(*start);
  mark.ranges.front().shared.reset();
  const auto replies = queue.finish(start->id, mark, now);
  EXPECT_TRUE(replies.at(0).mark);
  ASSERT_FALSE(replies.at(1).mark);
  EXPECT_EQ(replies.at(1).mark.error().code, base::Code::overloaded);
}

TEST_F(SharedMarks, a_stuck_lock_fails_only_the_readers_of_its_key) {
  base::Error stuck(base::Code::unavailable, "key a is locked");
  stuck.detail = model::kStuckLock;
  const auto fail_next = [&] {
    const auto start = queue.start(now);
    return start ? queue.finish(start->id, base::fail(stuck), now) : std::vector<ReaderQueue::Reply>();
  };
  ask(1, {"a", "b"});
  ask(2, {"c", "d"});
  auto replies = fail_next();
  ASSERT_EQ(replies.size(), 2U);
  for (const auto& reply : replies) EXPECT_EQ(reply.mark.error().code, base::Code::overloaded);
  ask(3, {"a", "b"});
  ask(4, {"c", "d"});
  replies = fail_next();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].mark.error().detail, stuck.detail);
  EXPECT_EQ(serve(), (Ids{4}));
}

TEST_F(SharedMarks, steady_readers_pause_writes_for_a_tenth_of_the_time) {
  const auto end = now + 100s;
  uint64_t marks = 0;
  for (uint64_t id = 1; now < end; id++, now = now + 1ms) {
    ask(id);
    marks += serve(10ms).empty() ? 0 : 1;
  }
  EXPECT_GT(marks, 950U);
  EXPECT_LT(marks, 1020U);
}

TEST_F(SharedMarks, no_reader_waits_for_a_mark_that_never_ends) {
  ask(1);
  const auto lost = queue.start(now);
  ASSERT_TRUE(lost);
  ask(2);
  for (uint64_t id : {2U, 1U}) {
    now = queue.wake_at().value();
    const auto replies = queue.refuse_overdue(now);
    ASSERT_EQ(replies.size(), 1U);
    EXPECT_EQ(replies[0].id, id);
    EXPECT_FALSE(replies[0].mark);
  }
  ask(3);
  now = queue.wake_at().value();
  const auto next = queue.start(now);
  ASSERT_TRUE(next);
  EXPECT_TRUE(queue.finish(lost->id, mark_for(*lost), now).empty());
  EXPECT_EQ(queue.finish(next->id, mark_for(*next), now).size(), 1U);
}

class SnapshotLeases : public testing::Test {
 protected:
  uint64_t keep(uint64_t mark, const std::string& principal = "") {
    return scans.keep({.table = "t", .principal = principal, .mark = mark}, engine, now);
  }
  void pass(base::Duration time) {
    now = now + time;
    if (scans.expire(now, engine, room)) compactions++;
  }
  void grow(uint64_t bytes) {
    engine.index.allocated_bytes += bytes;
    room -= std::min(room, bytes);
    pass(100ms);
  }
  // Each snapshot retains 100 MiB of memory.
  bool make_room(const std::string& principal = "") {
    const auto status = [this] {
      engine.pinned_bytes = scans.count() * (uint64_t{100} << 20);
      return engine;
    };
    return scans.make_room(principal, status, now).has_value();
  }
  bool readable(uint64_t number) { return scans.find(number, "t", now).has_value(); }
  void attach(uint64_t number, uint64_t connection) { scans.renew({"t", {number}, false, true}, connection, now); }

  base::SeededRandom random{1};
  KeptScans scans{random};
  store::EngineStatus engine;
  uint64_t room = uint64_t{4} << 30;
  int compactions = 0;
  base::Instant now{100s};
};

TEST_F(SnapshotLeases, last_as_long_as_the_reader_renews_them) {
  const auto number = keep(1);
  for (int i = 0; i < 10000; i++) {
    pass(9s);
    scans.renew({"t", {number}}, 1, now);
  }
  EXPECT_TRUE(readable(number));
  EXPECT_FALSE(scans.find(number, "other", now));
  pass(model::kScanKeptIdle);
  EXPECT_FALSE(readable(number));
}

TEST_F(SnapshotLeases, one_reader_cannot_end_those_of_another) {
  const auto first = keep(1), second = keep(1), other_mark = keep(2);
  scans.renew({"other", {second}, true}, 1, now);
  scans.renew({"t", {first}, true}, 1, now);
  EXPECT_FALSE(readable(first));
  EXPECT_TRUE(readable(second));
  scans.cancel_mark(1);
  EXPECT_FALSE(readable(second));
  EXPECT_TRUE(readable(other_mark));
}

TEST_F(SnapshotLeases, end_with_their_connection_unless_the_reader_returns_or_is_not_attached) {
  const auto dead = keep(1), returning = keep(1), cursor = keep(1), elsewhere = keep(1);
  attach(dead, 7);
  attach(returning, 7);
  scans.renew({"t", {cursor}}, 7, now);
  attach(elsewhere, 8);
  scans.disconnected(7, now);
  pass(2s);
  attach(returning, 9);
  EXPECT_TRUE(readable(dead));  // a page that was still queued
  pass(KeptScans::kReconnectGrace);
  EXPECT_FALSE(readable(dead));
  EXPECT_EQ(scans.count(), 3U);
}

TEST_F(SnapshotLeases, a_last_page_stays_readable_until_its_room_is_needed) {
  const auto marked = keep(1), finished = keep(0);
  scans.finish(marked);
  scans.finish(finished);
  EXPECT_TRUE(scans.admit("", engine));
  EXPECT_TRUE(readable(finished));
  engine.pins = store::kPinsMax;
  EXPECT_FALSE(scans.admit("", engine));
  EXPECT_FALSE(readable(finished));
  EXPECT_TRUE(readable(marked));
}

TEST_F(SnapshotLeases, a_shared_snapshot_counts_once_against_its_principal) {
  for (int i = 0; i < 1000; i++) keep(1, "greedy");
  for (size_t i = 1; i < KeptScans::kPrincipalShare; i++) {
    ASSERT_TRUE(scans.admit("greedy", engine));
    keep(0, "greedy");
  }
  const auto refused = scans.admit("greedy", engine);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, base::Code::overloaded);
  EXPECT_GT(refused.error().retry_after_ms, 0U);
  EXPECT_TRUE(scans.admit("modest", engine));
}

TEST_F(SnapshotLeases, full_memory_delays_new_readers) {
  scans.limit_memory(uint64_t{32} << 20);
  const auto number = keep(1, "greedy");
  engine.pinned_bytes = uint64_t{32} << 20;
  EXPECT_FALSE(scans.admit("greedy", engine));
  EXPECT_TRUE(scans.admit("modest", engine));
  engine.pinned_bytes = uint64_t{40} << 20;
  EXPECT_FALSE(scans.admit("modest", engine));
  pass(1s);
  EXPECT_TRUE(readable(number));
}

TEST_F(SnapshotLeases, a_large_memtable_leaves_room_for_readers_after_its_flush) {
  scans.limit_memory(uint64_t{64} << 20);
  engine.overlay_bytes = uint64_t{48} << 20;
  EXPECT_TRUE(scans.admit("", engine));
  keep(1);
  engine.pins = 1;
  EXPECT_FALSE(scans.admit("", engine));
  engine.pinned_bytes = std::exchange(engine.overlay_bytes, 0);
  EXPECT_TRUE(scans.admit("", engine));
}

TEST_F(SnapshotLeases, end_when_the_index_has_grown_by_a_quarter_of_the_free_space) {
  const std::vector<std::pair<uint64_t, uint64_t>> growth_by_free_space{
      {uint64_t{4} << 30, uint64_t{1} << 30}, {0, KeptScans::kGrowthMin}, {uint64_t{1} << 40, KeptScans::kGrowthMax}};
  for (const auto& limits : growth_by_free_space) {
    room = limits.first;
    const auto number = keep(1);
    grow(limits.second);
    EXPECT_TRUE(readable(number));
    grow(1);
    EXPECT_FALSE(readable(number));
  }
}

TEST_F(SnapshotLeases, the_oldest_ends_first_and_a_compaction_does_not_hide_growth) {
  const uint64_t eighth = room / 8;
  const auto oldest = keep(1);
  grow(eighth);
  const auto newer = keep(2);
  engine.index.allocated_bytes -= eighth;
  pass(100ms);
  grow(eighth + 1);
  EXPECT_FALSE(readable(oldest));
  EXPECT_TRUE(readable(newer));
  EXPECT_EQ(compactions, 1);
}

TEST_F(SnapshotLeases, only_idle_readers_give_way_and_only_as_many_as_needed) {
  std::vector<uint64_t> numbers;
  for (uint64_t mark = 1; mark <= 6; mark++, pass(1ms)) numbers.push_back(keep(mark));
  EXPECT_FALSE(make_room());
  EXPECT_FALSE(scans.waiting(now));
  pass(1s);
  EXPECT_FALSE(make_room());
  EXPECT_EQ(scans.waiting(now), "too many snapshots open on this server (limit 512 MiB of memory)");

  pass(KeptScans::kIdleAfter);
  EXPECT_FALSE(scans.waiting(now));
  EXPECT_TRUE(readable(numbers[0]));
  scans.renew({.table = "t", .snapshots = {numbers[1]}, .reading = true}, 1, now);
  scans.renew({.table = "t", .snapshots = {numbers[2]}}, 1, now);
  EXPECT_TRUE(make_room());
  for (size_t i = 0; i < numbers.size(); i++) EXPECT_EQ(readable(numbers[i]), i != 2) << i;
}

TEST_F(SnapshotLeases, a_principal_does_not_give_way_to_one_with_more_snapshots) {
  const auto paused = keep(1, "modest");
  pass(KeptScans::kIdleAfter);
  for (uint64_t mark = 2; mark <= 6; mark++) keep(mark, "greedy");
  EXPECT_FALSE(make_room("greedy"));
  EXPECT_TRUE(readable(paused));
}

}  // namespace
}  // namespace cantle::partd
