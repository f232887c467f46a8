#include "cmd/respgate/server/logic/group_queue.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "lib/common/base/random.h"

namespace cantle::respgate {
namespace {

using JobIds = std::vector<std::vector<uint64_t>>;

class RespGroupQueue : public testing::Test {
 protected:
  void add(std::vector<uint64_t> keys = {}, std::vector<uint64_t> replica_sets = {}) {
    queue_.add({.id = ++last_, .ops = 2, .keys = std::move(keys), .replica_sets = std::move(replica_sets)}, now_);
  }
  JobIds take() {
    JobIds ids;
    for (const auto& group : queue_.take(now_)) {
      started_.push_back(group.id);
      ids.push_back(group.jobs);
    }
    return ids;
  }
  void start_two() {
    for (uint64_t id = 1; id <= 2; ++id) {
      add();
      EXPECT_EQ(take(), JobIds(1, {id}));
    }
  }

  GroupQueue queue_;
  base::Instant now_;
  uint64_t last_ = 0;
  std::vector<uint64_t> started_;
};

TEST_F(RespGroupQueue, jobs_wait_only_while_two_groups_run) {
  start_two();
  add();
  add();
  EXPECT_TRUE(take().empty());
  queue_.finished(started_[1]);
  EXPECT_EQ(take(), JobIds(1, {3, 4}));
}

TEST_F(RespGroupQueue, stalled_groups_delay_other_jobs_only_briefly) {
  start_two();
  add();
  EXPECT_TRUE(take().empty());
  EXPECT_EQ(queue_.next_deadline(now_), now_ + kGroupWaitMax);
  now_ = now_ + kGroupWaitMax;
  EXPECT_EQ(take().size(), 1U);
  now_ = now_ + kKeyWaitMax;
  add();
  EXPECT_EQ(take().size(), 1U);
}

TEST_F(RespGroupQueue, a_large_job_runs_at_once_and_alone) {
  start_two();
  queue_.add({.id = ++last_, .ops = 2, .bytes = 2 * kGroupBytesMax}, now_);
  add();
  EXPECT_EQ(take(), JobIds(1, {3}));
}

TEST_F(RespGroupQueue, jobs_that_need_a_stalled_key_stay_apart_from_others) {
  add({7});
  take();
  add({7, 8});
  add({7});
  EXPECT_TRUE(take().empty());
  now_ = now_ + kKeyWaitMax;
  add({9});
  EXPECT_EQ(take(), (JobIds{{2, 3}, {4}}));
}

TEST_F(RespGroupQueue, random_schedules_keep_the_invariants) {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    base::SeededRandom random(seed);
    std::map<uint64_t, std::pair<GroupQueue::Job, base::Instant>> waiting;
    std::map<uint64_t, std::vector<uint64_t>> locked;  // by group
    for (int step = 0; step < 300 || !queue_.idle(); ++step) {
      for (auto count = step < 300 ? random.below(3) : 0; count > 0; --count) {
        const GroupQueue::Job job{.id = ++last_,
                                  .ops = 1 + random.below(256),
                                  .bytes = random.below(60000),
                                  .keys = {random.below(seed * 9), random.below(seed * 9)},
                                  .replica_sets = {random.below(3), random.below(3)}};
        waiting[job.id] = {job, now_};
        queue_.add(job, now_);
      }
      if (!locked.empty() && random.chance(0.3)) queue_.finished(locked.extract(locked.begin()).key());
      for (const auto& group : queue_.take(now_)) {
        const auto home = waiting.at(group.jobs.at(0)).first.replica_sets[0];
        std::vector<uint64_t> keys;
        size_t ops = 0, bytes = 0;
        for (const auto id : group.jobs) {
          const auto [job, arrived] = waiting.at(id);
          waiting.erase(id);
          ASSERT_LE(now_ - arrived, kKeyWaitMax) << seed;
          ASSERT_GT(std::ranges::count(job.replica_sets, home), 0) << seed;
          for (const auto& [other, held] : locked)
            ASSERT_TRUE(now_ - arrived == kKeyWaitMax || std::ranges::find_first_of(held, job.keys) == held.end())
                << seed;
          keys.insert(keys.end(), job.keys.begin(), job.keys.end());
          ops += job.ops;
          bytes += job.bytes;
        }
        ASSERT_TRUE(ops <= kGroupOpsMax && bytes <= kGroupBytesMax) << seed;
        locked[group.id] = keys;
      }
      ASSERT_TRUE(waiting.empty() || !locked.empty()) << seed;
      const auto next = now_ + std::chrono::microseconds(random.below(5000));
      now_ = std::min(next, queue_.next_deadline(now_).value_or(next));
    }
    ASSERT_TRUE(waiting.empty()) << seed;
  }
}

}  // namespace
}  // namespace cantle::respgate
