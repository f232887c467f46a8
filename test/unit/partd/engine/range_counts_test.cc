// Remembered counts match a model, for old and new snapshots.
#include "cmd/partd/engine/index/range_counts.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "lib/common/base/random.h"
#include "lib/common/model/expiry.h"

namespace cantle::store {
namespace {

constexpr model::ExtentId kExtent{1};

struct CountedSnapshot {
  std::map<std::string, base::WallMs> expiries;  // of the live records
  uint64_t moment = 0;

  // Up to `limit` records, and the key after them.
  std::pair<std::vector<RangeCounts::Row>, std::optional<std::string>> read(const model::Interval& keys, size_t limit,
                                                                            const RangeCounts::Query& query) const {
    std::vector<RangeCounts::Row> rows;
    for (auto it = expiries.lower_bound(keys.begin); it != expiries.end() && keys.contains(it->first); ++it) {
      if (rows.size() == limit) return {rows, it->first};
      rows.push_back({it->first, it->first.ends_with(query.filter), it->second});
    }
    return {rows, std::nullopt};
  }
};

uint64_t live_count(const std::vector<RangeCounts::Row>& rows, base::WallMs now) {
  return std::ranges::count_if(rows,
                               [&](const auto& row) { return row.counts && !model::has_expired(row.expires_ms, now); });
}

uint64_t count_with(RangeCounts& counts, const CountedSnapshot& snapshot, const RangeCounts::Query& query,
                    model::Interval keys, size_t& rows_read) {
  for (uint64_t total = 0;;) {
    auto known = counts.find(query, keys, {});
    total += known.count;
    if (!known.unknown) return total;
    auto part = *known.unknown;
    const auto [rows, next] = snapshot.read(part, 8, query);
    part.end = next.value_or(part.end);
    rows_read += rows.size();
    total += live_count(rows, query.as_of);
    if (std::ranges::none_of(rows, [&](const auto& row) { return model::has_expired(row.expires_ms, query.as_of); }))
      counts.learn(query, part, rows, next.has_value());
    keys.begin = part.end;
    if (part.end.empty() || keys.empty()) return total;
  }
}

TEST(RangeCounts, match_a_model_under_random_changes) {
  base::SeededRandom random(11);
  const auto key = [&] { return std::to_string(1000 + random.below(600)); };
  RangeCounts counts;
  std::vector<CountedSnapshot> snapshots(4);
  CountedSnapshot current;
  size_t rows_read = 0, rows_covered = 0;
  for (base::WallMs now = 1; now < 6000; now++) {
    const auto written = key();
    counts.written(kExtent, written);
    current.expiries[written] = random.chance(0.05) ? now + random.below(300) : 0;
    if (random.chance(0.3)) current.expiries.erase(written);
    if (random.chance(0.001)) counts.clear();
    current.moment = counts.now();
    snapshots[random.chance(0.9) ? 0 : random.below(snapshots.size())] = current;

    const auto& snapshot = snapshots[random.chance(0.7) ? 0 : random.below(snapshots.size())];
    const RangeCounts::Query query{
        kExtent, {}, random.chance(0.95) ? "" : std::to_string(random.below(5)), snapshot.moment, now};
    const model::Interval keys{random.chance(0.5) ? "" : key(), random.chance(0.5) ? "" : key()};
    if (keys.empty()) continue;
    const auto all = snapshot.read(keys, SIZE_MAX, query).first;
    rows_covered += all.size();
    ASSERT_EQ(count_with(counts, snapshot, query, keys, rows_read), live_count(all, now)) << "at " << now;
  }
  EXPECT_LT(rows_read, rows_covered / 2);
}

}  // namespace
}  // namespace cantle::store
