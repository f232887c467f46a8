#include "cmd/partd/engine/state/expiry_ranges.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <string>

namespace cantle::store {
namespace {

TEST(ExpiryRanges, cover_every_record_within_the_memory_limit) {
  constexpr size_t kLimit = 4000;
  ExpiryRanges ranges(kLimit);
  std::map<std::string, base::WallMs> records;
  std::mt19937 random(1);
  for (int step = 0; step < 3000; step++) {
    const auto key = std::to_string(random() % 300);
    const bool deleted = random() % 3 == 0;
    ranges.apply({{1}, key, records[key] = 1 + random() % 1000, deleted});
    if (deleted) records.erase(key);
    const Part part{{1}, {key, std::to_string(random() % 300)}};
    if (step % 5 == 0)
      for (const auto& range : ranges.take_due({part}, random() % 1000, 50)) {
        ASSERT_TRUE(part.interval.contains(range.part.interval));
        for (const auto& [k, ms] : records)
          if (range.part.interval.contains(k)) ranges.apply({{1}, k, ms});
      }
    ASSERT_LT(ranges.bytes(), kLimit * 5 / 4);
    for (const auto& [k, ms] : records) ASSERT_LE(ranges.next_due({{1}, {k, k + '\0'}}), ms) << k;
  }
  ranges.drop({1});
  EXPECT_EQ(ranges.bytes(), 0U);
}

TEST(ExpiryRanges, stay_narrow_and_leave_out_distant_keys_when_merged) {
  ExpiryRanges ranges(100000);
  for (int i = 100000; i < 120000; i++)
    for (const char* prefix : {"a", "z:with:a:long:prefix:"}) ranges.apply({{1}, prefix + std::to_string(i), 5});
  EXPECT_EQ(ranges.next_due({{1}, {"b", "y"}}), ExpiryRanges::kNever);
  uint64_t widest = 0;
  for (const auto& range : ranges.take_due({Part{{1}, {}}}, 5, UINT64_MAX)) widest = std::max(widest, range.rows);
  EXPECT_GT(widest, 1U);
  EXPECT_LT(widest, 1000U);
}

}  // namespace
}  // namespace cantle::store
