// ExpiryRanges: an in-memory summary of where the index holds records with a TTL, and when they are due.
//
// Each such record starts as a range of one key. Above the memory limit, neighbouring ranges are merged, so a search
// reads more rows per expired record but never misses one. Ranges belong to extents, which survive splits and merges.
//
// Invariants
//   * The ranges of an extent are disjoint. With those that take_due() has handed out, they cover its TTL records.
//   * A range is only a hint: its records may have been deleted or renewed.
//
// Threads: the loop's. Report a change after its index transaction has committed.
#pragma once

#include <absl/container/btree_map.h>

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/time.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

constexpr size_t kExpiryRangesBytes = size_t{3} << 20;

class ExpiryRanges {
 public:
  static constexpr base::WallMs kNever = UINT64_MAX;
  struct Range {
    Part part;
    base::WallMs due_ms = 0;
    uint64_t rows = 1;  // an estimate of the rows to read
  };
  // A record with a TTL, or the tombstone of an expired one, that was stored in the index.
  struct Change {
    model::ExtentId extent;
    std::string key;
    base::WallMs expires_ms = 0;
    bool deleted = false;
  };

  explicit ExpiryRanges(size_t bytes_max = kExpiryRangesBytes) : bytes_max_(bytes_max) {}

  void add(Range range);
  void apply(const Change& change);
  // `records`: a block payload that bypassed the memtable.
  void add_records(const std::vector<Part>& parts, std::string_view records);
  // After a restart: the pieces that may hold TTL records are due at once, so that a search locates them.
  void add_unsearched(model::ExtentId extent, const ExtentRow& row);
  void drop(model::ExtentId extent);

  base::WallMs next_due(const Part& part) const;
  // Removes the first due ranges within `parts`, until they have `rows_max` rows. Add back what is still needed.
  std::vector<Range> take_due(const std::vector<Part>& parts, base::WallMs now, uint64_t rows_max);
  size_t bytes() const { return bytes_; }

 private:
  struct Span {
    std::string end;
    base::WallMs due_ms = 0;
    uint64_t rows = 0;
  };
  using Spans = absl::btree_map<std::string, Span>;  // by first key

  void insert(Spans& spans, Spans::iterator before, std::string begin, Span span);
  Spans::iterator erase(Spans& spans, Spans::iterator at);
  void split_at(Spans& spans, const std::string& key);
  void shrink();
  void merge_neighbours(Spans& spans);

  size_t bytes_max_, bytes_ = 0;
  size_t shrink_at_ = bytes_max_;
  std::map<model::ExtentId, Spans> extents_;
};

}  // namespace cantle::store
