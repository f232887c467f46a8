// BlockIndex: a cache of block positions for the newest part of the journal, shared by all logs and readers.
//
// New frames extend it forwards. After a miss, one scanner extends it backwards, a segment at a time. So catching up
// reads the journal at most twice: once to map it, and each log's own blocks once more.
//
// Invariants
//   * The maps have no gap up to the journal's end, so a lookup sees every truncation that follows its block.
//   * Beyond EngineConfig::block_index_bytes, the oldest maps are dropped. Those used in the last minute are kept, and
//     their runs move to unlinked temporary files.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "lib/store/journal/block_map.h"

namespace cantle::store {

class BlockIndex {
 public:
  // `sealed` sees each completed map of new frames.
  BlockIndex(const Environment& env, std::function<void(const BlockMap&)> sealed)
      : env_(env), sealed_(std::move(sealed)) {}

  void add(const Frame& frame);
  // The next frame will be at this position.
  void continue_at(const JournalPosition& at);
  void forget_below(uint64_t segment);
  void tick(bool low_space);

  struct Query {
    model::PartitionId partition;
    uint64_t begins = 0;  // journal sequence; earlier frames belong to another replica
    model::Lsn from;
    bool superseded = false;  // a later replica may have reused the LSNs, so the search goes back to `begins`
  };
  // unavailable: call extend(). not_found: the block is not retained. corrupt: a segment could not be read.
  base::Result<LogCursor> find(const Query& query);
  // Scans until find() has an answer. Calls `progress`, if any, once, after the next segment.
  void extend(const Query& query, std::function<void()> progress);

  size_t bytes() const;  // of the sealed maps in memory
  void footprint(const model::PartitionId& partition, base::Footprint& f) const { open_.footprint(partition, f); }

 private:
  struct Cached {
    BlockMap map;
    base::Instant keep_until{};
  };
  const BlockMap& oldest() const { return maps_.empty() ? open_ : maps_.front().map; }
  bool complete() const;
  void scan();
  void scanned(const JournalPosition& before, base::Result<BlockMap> map);
  void trim();
  void spill(const BlockMap& map);

  const Environment& env_;
  std::function<void(const BlockMap&)> sealed_;

  std::deque<Cached> maps_;  // oldest first
  BlockMap open_;
  uint64_t first_segment_ = 1;

  std::map<std::pair<model::PartitionId, uint64_t>, Query> wanted_;  // the lowest of each log
  std::vector<std::function<void()>> waiters_;
  std::optional<base::Error> scan_error_;
  base::Instant retry_at_{};
  bool scanning_ = false, spilling_ = false, low_space_ = false;
  std::shared_ptr<RunSpiller> spiller_ = std::make_shared<RunSpiller>(env_.disk, "journal/blocks.tmp");
};

}  // namespace cantle::store
