// Decides which stored ranges a backup of format 2 reads again to find damage.
//
// Invariants
//   * Every range that was last read a period ago or earlier is chosen.
//   * Backups at regular intervals read similar amounts: with a period of 7 days, a daily one reads about a seventh.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace cantle::backup {

// Each backup reads at least this much, so a small table is checked completely every time.
constexpr uint64_t kRereadBytesMin = uint64_t{16} << 20;

struct StoredRange {
  uint64_t bytes = 0, read_ms = 0;  // read_ms 0: unknown
};

struct RereadTimes {
  uint64_t now_ms = 0, previous_ms = 0;  // the starts of this backup and of the one before it
  uint64_t period_ms = 0;                // 0: read everything
};

// Returns indexes of ranges that are not empty, the least recently read first.
std::vector<size_t> ranges_to_reread(const std::vector<StoredRange>& ranges, const RereadTimes& times);

}  // namespace cantle::backup
