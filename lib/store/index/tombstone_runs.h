// TombstoneRuns: key ranges that are known to hold no live record, so that scans can seek past their tombstones.
//
// Tombstones stay in the index for the table's grace period. A run describes the memtable and the index together, is
// learned from a scan that passed it, and is kept in memory only. Forgetting a run is always safe. The owner must call
// put() before a live record becomes visible, and clear() before the index changes in any other way that can add one.
//
// Threads: the loop's. A view() never changes and may be read on any thread, but is released on the loop's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/common/model/ids.h"
#include "lib/common/model/interval.h"

namespace cantle::store {

constexpr size_t kRunTombstonesMin = 256;   // shorter runs are not remembered
constexpr size_t kRunsMax = 4096;           // beyond it, all are forgotten
constexpr size_t kRacingPutsMax = 1 << 16;  // beyond it, the result of a background scan is discarded

struct TombstoneRun {
  model::ExtentId extent;
  model::Interval keys;  // `end` is never empty
};

class TombstoneRuns {
 public:
  using Ranges = std::map<std::string, std::string, std::less<>>;  // begin to end; disjoint
  // Null if the extent has none.
  std::shared_ptr<const Ranges> view(model::ExtentId extent) const;
  static const Ranges::value_type* find(const Ranges* ranges, std::string_view key);

  // From a scan of the current state.
  void add(const std::vector<TombstoneRun>& runs);
  // From one scan at a time that runs while records are written: its state is that of begin_scan().
  void begin_scan() { racing_.emplace(); }
  void end_scan(const std::vector<TombstoneRun>& runs);

  void put(model::ExtentId extent, std::string_view key) {
    if (size_ != 0 || racing_) split(extent, key);
  }
  void clear();

 private:
  void split(model::ExtentId extent, std::string_view key);
  Ranges& edit(model::ExtentId extent);
  void limit();

  std::map<model::ExtentId, std::shared_ptr<Ranges>> extents_;
  size_t size_ = 0;
  std::optional<std::vector<std::pair<model::ExtentId, std::string>>> racing_;  // puts since begin_scan()
};

}  // namespace cantle::store
