// RangeCounts: remembers how many records each chunk of a counted key range has, so that the next count reads only the
// chunks that were written meanwhile. Pure.
//
// A chunk's count holds for every snapshot that was taken after the chunk's last write, until one of its records
// expires. Forgetting is always safe. The owner calls written() before a change becomes visible, and clear() before and
// after the index changes in any other way.
#pragma once

#include <absl/container/btree_map.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/interval.h"

namespace cantle::store {

class RangeCounts {
 public:
  static constexpr uint32_t kReadRows = 1024;  // a read that stops at this limit makes two chunks
  static constexpr size_t kChunksMax = 65536;  // in all; further records are read by every count
  static constexpr size_t kFiltersMax = 4;     // for each extent, because a write has to look at all of them
  static constexpr base::Duration kIdleMax = std::chrono::minutes(10);

  struct Query {
    model::ExtentId extent;
    model::Interval part;  // the keys of the extent that the partition has
    std::string filter;    // names the records that count
    uint64_t moment = 0;   // now() when the snapshot was taken
    base::WallMs as_of = 0;
  };
  struct Row {
    std::string_view key;
    bool counts = false;
    base::WallMs expires_ms = 0;
  };
  struct Known {
    uint64_t count = 0;
    std::optional<model::Interval> unknown;  // the first keys that must be read; empty if `count` covers all
  };

  Known find(const Query& query, model::Interval keys, base::Instant now);
  // `rows` are all live records in `keys`, and none has expired. `stopped`: a limit ended the read.
  void learn(const Query& query, const model::Interval& keys, std::span<const Row> rows, bool stopped);

  uint64_t now() const { return clock_; }
  void written(model::ExtentId extent, std::string_view key) {
    clock_++;
    if (!extents_.empty()) invalidate(extent, key);
  }
  void clear();
  void expire(base::Instant now);

 private:
  struct Chunk {
    uint64_t written = 0;  // no earlier than its last write
    std::optional<uint32_t> count{};
    base::WallMs expires_ms = 0;  // the earliest; 0: none
  };
  using Chunks = absl::btree_map<std::string, Chunk>;  // by first key, starting with ""
  struct Filtered {
    std::string filter;
    base::Instant used;
    Chunks chunks;
  };

  Filtered* lookup(const Query& query);
  void invalidate(model::ExtentId extent, std::string_view key);
  void split(Chunks& chunks, const std::string& key);
  static void record(Chunks& chunks, uint64_t moment, const model::Interval& keys, std::span<const Row> rows);

  std::map<model::ExtentId, std::vector<Filtered>> extents_;
  size_t chunks_ = 0;
  uint64_t clock_ = 0;
  base::Instant expire_at_{};
};

}  // namespace cantle::store
