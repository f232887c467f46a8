// The decisions behind partd's memory budget.
#include <gtest/gtest.h>

#include "cmd/partd/admission/logic/memory_shortage.h"
#include "cmd/partd/admission/logic/value_budget.h"
#include "cmd/partd/watch/shared_parts.h"
#include "lib/common/model/messages/watch_messages.h"
#include "lib/common/wire/codec.h"

namespace cantle::proto::admission {
namespace {

using namespace std::chrono_literals;

TEST(ValueBudget, requests_that_have_started_can_finish_and_released_values_make_room) {
  constexpr uint64_t kValue = uint64_t{1} << 20;
  ValueBudget budget;
  ValueBudget::Hold first, second;
  ASSERT_TRUE(budget.take(first, 100 * kValue)) << "without a limit, nothing is counted";
  budget.limit(4 * kValue, [](bool full) { return full ? base::fail(base::Code::overloaded, "full") : base::ok(); });
  ASSERT_TRUE(budget.take(first, 2 * kValue));
  EXPECT_FALSE(budget.take(second, kValue));
  EXPECT_TRUE(budget.take(second, kRequestBytes));
  EXPECT_TRUE(budget.take(first, kValue));
  {
    ValueBudget::Hold written;
    ASSERT_TRUE(budget.admit_step());
    budget.charge(written, kValue);
    EXPECT_FALSE(budget.admit_step());
    EXPECT_FALSE(budget.take(first, kValue));
    EXPECT_TRUE(budget.admit_reply(kValue));
  }
  EXPECT_TRUE(budget.admit_step());
  first.release();
  EXPECT_TRUE(budget.take(second, kValue));
}

class LastingShortage : public testing::Test {
 protected:
  // Returns how long it took until lasting() changed, or `limit`.
  base::Duration observe(MemoryPressure pressure, base::Duration limit = 1h) {
    const bool before = shortage.lasting();
    base::Duration spent{};
    for (; spent < limit && shortage.lasting() == before; spent += 100ms) shortage.observe(now = now + 100ms, pressure);
    return spent;
  }
  void SetUp() override { observe(MemoryPressure::none, 1s); }

  MemoryShortage shortage;
  base::Instant now{};
};

TEST_F(LastingShortage, short_bursts_and_throttling_are_tolerated) {
  for (int i = 0; i < 20; i++) {
    ASSERT_EQ(observe(MemoryPressure::refuse, 4s), 4s);
    ASSERT_EQ(observe(MemoryPressure::throttle, 5s), 5s);
  }
  EXPECT_FALSE(shortage.lasting());
}

TEST_F(LastingShortage, brief_relief_does_not_hide_it) {
  for (int i = 0; i < 10 && !shortage.lasting(); i++) {
    observe(MemoryPressure::refuse, 1s);
    observe(MemoryPressure::none, 200ms);
  }
  EXPECT_TRUE(shortage.lasting());
}

TEST_F(LastingShortage, it_does_not_end_while_requests_are_throttled) {
  EXPECT_EQ(observe(MemoryPressure::refuse), 5s);
  EXPECT_EQ(observe(MemoryPressure::throttle), 1h);
  EXPECT_EQ(observe(MemoryPressure::none), 10s);
}

TEST_F(LastingShortage, each_relapse_doubles_the_wait) {
  for (const auto calm : {10s, 20s, 40s, 80s, 160s, 320s, 600s, 600s}) {
    ASSERT_EQ(observe(MemoryPressure::refuse), 5s);
    EXPECT_EQ(observe(MemoryPressure::none), calm);
  }
  observe(MemoryPressure::none, 10min);
  observe(MemoryPressure::refuse);
  EXPECT_EQ(observe(MemoryPressure::none), 10s);
}

model::WatchChange change(const std::string& key, size_t bytes) {
  model::WatchChange made;
  made.key = key;
  made.value = std::string(bytes, 'v');
  return made;
}

TEST(SharedParts, replies_with_other_positions_and_neighbours_have_the_same_large_change) {
  model::WatchReply one, other;
  one.results.emplace_back().changes = {change("large", 100000)};
  other.results.emplace_back().position.lsn = model::Lsn{7};
  other.results.emplace_back().changes = {change("a", 1), change("large", 100000), change("z", 1)};
  const auto one_bytes = wire::encode(one), other_bytes = wire::encode(other);
  const auto large = wire::encode(change("large", 100000));
  EXPECT_TRUE(partd::watch::shared_parts(one_bytes) == std::vector<std::string_view>{large});
  EXPECT_TRUE(partd::watch::shared_parts(other_bytes) == std::vector<std::string_view>{large});
}

TEST(SharedParts, many_small_changes_form_one_part) {
  model::WatchReply reply;
  auto& changes = reply.results.emplace_back().changes;
  std::string run;
  for (int i = 0; i < 100; i++) run += wire::encode(changes.emplace_back(change(std::to_string(i), 100)));
  const auto bytes = wire::encode(reply);
  EXPECT_TRUE(partd::watch::shared_parts(bytes) == std::vector<std::string_view>{run});
  changes.resize(3);
  EXPECT_TRUE(partd::watch::shared_parts(wire::encode(reply)).empty());
}

}  // namespace
}  // namespace cantle::proto::admission
