#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "cmd/partd/admission/logic/background.h"
#include "cmd/partd/admission/logic/fair_queue.h"
#include "cmd/partd/admission/logic/quota.h"
#include "cmd/partd/repair/logic/scrub_schedule.h"
#include "lib/common/base/random.h"

namespace cantle::proto::admission {
namespace {

using namespace std::chrono_literals;

// Checks order and expiry whenever a request starts.
class QueueRig {
 public:
  enum class Outcome : uint8_t { started, queued, refused };

  Outcome send(const std::string& table, size_t bytes = 100, RequestKind kind = RequestKind::write,
               base::Duration patience = 1s) {
    auto job = std::make_unique<Numbered>();
    job->table = table;
    job->number = ++sent;
    job->expires = now + patience;
    auto request = queue.arrive(table, kind, bytes, now);
    if (queue.try_start(request, now)) return begin(request, *job), Outcome::started;
    if (!queue.may_wait(request, now + patience, now)) return refused++, Outcome::refused;
    queue.push(request, std::move(job), now + patience, now);
    return Outcome::queued;
  }
  void flood(const std::string& table, size_t count) {
    for (size_t i = 0; i < count; i++) send(table);
  }
  // Time passes, and then the oldest requests finish.
  void advance(base::Duration time, size_t finished = 0) {
    now = now + time;
    for (; finished > 0 && !running.empty(); finished--, running.pop_front()) queue.finish(running.front(), now);
    refused += queue.tick(now).size();
    while (const auto popped = queue.pop(now)) {
      ASSERT_TRUE(popped->started);
      begin(popped->request, static_cast<const Numbered&>(*popped->job));
    }
  }

  FairQueue queue;
  base::Instant now{1h};
  std::deque<FairQueue::Request> running;
  std::map<std::string, size_t> started;
  size_t sent = 0, refused = 0;

 private:
  struct Numbered : FairQueue::Job {
    std::string table;
    size_t number = 0;
    base::Instant expires;
  };
  void begin(const FairQueue::Request& request, const Numbered& job) {
    EXPECT_TRUE(now < job.expires);
    EXPECT_GT(job.number, last_[job.table]);
    last_[job.table] = job.number;
    started[job.table]++;
    running.push_back(request);
  }
  std::map<std::string, size_t> last_;
};

TEST(LogBacklog, delays_only_old_blocks_of_a_move_that_keeps_up) {
  const proto::admission::LogBacklog backlog(1, 100);
  EXPECT_TRUE(backlog.may_delay(1, 100));
  EXPECT_TRUE(backlog.may_delay(51, 150));
  EXPECT_FALSE(backlog.may_delay(51, 151));
  EXPECT_TRUE(backlog.may_delay(100, 150));
  EXPECT_FALSE(backlog.may_delay(101, 150));
}

TEST(CopyPace, spaces_parts_at_its_rate_and_limits_their_delay) {
  CopyPace pace;
  const base::Instant now{1h};
  for (int i = 0; i < 100; i++) EXPECT_EQ(pace.reserve(1 << 20, now), now + std::min(i, 4) * 250ms);
  EXPECT_EQ(pace.reserve(1 << 20, now + 2s), now + 2s);
}

TEST(FairQueue, a_flood_delays_neither_other_tables_nor_reads) {
  QueueRig rig;
  rig.flood("big", 100'000);
  EXPECT_EQ(rig.running.size(), 4096U);
  EXPECT_GT(rig.refused, 40'000U);
  EXPECT_EQ(rig.send("small"), QueueRig::Outcome::started);
  EXPECT_EQ(rig.send("big", 100, RequestKind::get), QueueRig::Outcome::started);
}

TEST(FairQueue, overloaded_tables_get_equal_shares) {
  QueueRig rig;
  for (int round = 0; round < 60; round++) {
    if (round == 20) rig.started.clear();
    rig.flood("a", 5000);
    rig.flood("b", 1000);
    rig.advance(20ms, 1000);
  }
  EXPECT_GT(rig.started["b"] * 10, rig.started["a"] * 8);
  EXPECT_GT(rig.started["a"] * 10, rig.started["b"] * 8);
}

TEST(FairQueue, a_slow_disk_alone_delays_nothing) {
  for (const auto& [count, bytes] : {std::pair<size_t, size_t>{1024, 200}, {32, 1 << 20}}) {
    QueueRig rig;
    for (int sync = 0; sync < 5; sync++) {
      for (size_t i = 0; i < count; i++) ASSERT_EQ(rig.send("t", bytes), QueueRig::Outcome::started);
      rig.advance(2s, count);
    }
  }
}

TEST(FairQueue, refuses_at_once_what_would_expire_and_drops_what_has) {
  QueueRig rig;
  rig.flood("t", 5000);
  EXPECT_EQ(rig.send("t", 100, RequestKind::write, 200ms), QueueRig::Outcome::queued);
  rig.advance(300ms);
  EXPECT_EQ(rig.refused, 1U);
  EXPECT_EQ(rig.send("t", 100, RequestKind::write, 200ms), QueueRig::Outcome::refused);
  EXPECT_EQ(rig.send("t"), QueueRig::Outcome::queued);
}

TEST(FairQueue, a_server_that_is_short_of_memory_starts_one_request_per_table_and_queues_less) {
  QueueRig rig;
  rig.queue.limit_bytes(100000);
  rig.queue.set_throttled(true);
  EXPECT_EQ(rig.send("a", 30000), QueueRig::Outcome::started);
  EXPECT_EQ(rig.send("b", 30000), QueueRig::Outcome::started);
  EXPECT_EQ(rig.send("a", 30000), QueueRig::Outcome::queued);
  EXPECT_EQ(rig.send("a", 30000), QueueRig::Outcome::queued);
  EXPECT_EQ(rig.send("a", 30000), QueueRig::Outcome::refused);
  rig.advance(1ms, 1);
  EXPECT_EQ(rig.started["a"], 2U);
  rig.queue.set_throttled(false);
  rig.advance(1ms);
  EXPECT_EQ(rig.started["a"], 3U);
}

TEST(FairQueue, stalled_requests_stop_counting) {
  QueueRig rig;
  rig.flood("t", 4096);
  for (int i = 0; i < 10; i++) rig.advance(100ms);
  EXPECT_EQ(rig.send("t"), QueueRig::Outcome::started);
}

TEST(FairQueue, paces_a_load_for_a_bounded_time_and_never_delays_a_put) {
  QueueRig rig;
  const auto load = [&] {
    for (int i = 0; i < 32; i++) rig.send("t", 8192, RequestKind::batch);
  };
  load();
  EXPECT_EQ(rig.queue.size(), 0U);
  EXPECT_TRUE(rig.queue.loading(rig.now));
  rig.queue.set_pacing(true);
  load();
  rig.advance(10ms, 32);
  EXPECT_EQ(rig.running.size(), 0U);
  rig.advance(10ms);
  EXPECT_EQ(rig.running.size(), 1U);
  rig.advance(80ms);
  EXPECT_EQ(rig.running.size(), 32U);
  load();
  rig.send("t");
  rig.advance(0ms);
  EXPECT_EQ(rig.queue.size(), 0U);
}

TEST(FairQueue, accounts_for_every_request_in_random_schedules) {
  for (uint64_t seed = 1; seed <= 30; seed++) {
    SCOPED_TRACE(seed);
    base::SeededRandom random(seed);
    QueueRig rig;
    for (int step = 0; step < 100; step++) {
      rig.queue.set_pacing(random.chance(0.5));
      for (auto n = random.below(100); n > 0; n--) {
        const auto bytes = random.below(1 << 20);
        const auto kind = random.chance(0.9) ? RequestKind::batch : RequestKind::write;
        const std::chrono::milliseconds patience(1 + random.below(1000));
        rig.send(random.chance(0.2) ? "a" : "b", bytes, kind, patience);
      }
      const auto finished = random.below(60);
      rig.advance(std::chrono::milliseconds(random.below(200)), finished);
    }
    rig.advance(1s, SIZE_MAX);
    ASSERT_EQ(rig.sent, rig.refused + rig.started["a"] + rig.started["b"]);
    rig.flood("b", 5000);
    ASSERT_EQ(rig.running.size(), 4096U);
  }
}

TEST(RateLimiter, allows_one_second_of_burst_and_then_the_rate) {
  RateLimiter limiter;
  size_t allowed = 0;
  for (base::Instant now{1h}; now.since_boot <= 1h + 10s; now = now + 1ms)
    for (; limiter.wait(50, now) == 0s; allowed++) limiter.take(50, now);
  EXPECT_EQ(allowed, 550U);
  EXPECT_EQ(limiter.wait(50, {1h + 10s}), 20ms);
}

TEST(TableSize, ignores_one_lagging_replica_and_does_not_fall_while_a_partition_is_down) {
  base::SeededRandom random(1);
  const auto a = model::PartitionId::draw(random), b = model::PartitionId::draw(random);
  EXPECT_EQ(table_size({{a, {900, 10, 10}}, {b, {0, 5, 5}}}, 500), 15U);
  EXPECT_EQ(table_size({{a, {10}}, {b, {}}}, 500), 500U);
  EXPECT_EQ(table_size({{a, {600}}, {b, {}}}, 500), 600U);
}

TEST(ScrubRate, follows_the_size_unless_it_is_fixed) {
  repair::ScrubSchedule sized({}, {}), fixed({.follows_size = false}, {});
  sized.set_size(uint64_t{100} << 30, 1000);
  EXPECT_EQ(sized.rate_kib(), 1024U);
  for (auto* schedule : {&sized, &fixed}) schedule->set_size(uint64_t{8} << 40, 1000);
  EXPECT_EQ(sized.rate_kib(), 14202U);
  EXPECT_EQ(fixed.rate_kib(), 1024U);
}

}  // namespace
}  // namespace cantle::proto::admission
