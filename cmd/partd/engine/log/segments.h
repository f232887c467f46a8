// Segments: what each journal segment holds, and how much of each log other replicas still need.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/log/block_index.h"

namespace cantle::store {

// What retention asks of a segment.
struct SegmentInfo {
  bool known = false;                             // `last` is complete
  std::map<model::PartitionId, model::Lsn> last;  // highest LSN of each partition in it
  uint64_t newest_ms = 0;
  // As halves of the overlay may hold it that have values in it; a scan may go on with one after it was applied.
  std::vector<std::weak_ptr<File>> files;
  uint64_t oldest_ms = 0;
  bool sampled = false;  // it was known; `last` now has only a few logs that are likely to keep it
  bool held() const {
    return std::any_of(files.begin(), files.end(), [](const auto& f) { return !f.expired(); });
  }
};

class Segments {
 public:
  Segments(const Environment& env, Catalog& catalog) : env_(env), catalog_(catalog) {}

  void note_segment(const Frame& frame);
  void footprint(const model::PartitionId& partition, base::Footprint& f) const { blocks_.footprint(partition, f); }
  void hold_file(uint64_t segment, const std::shared_ptr<File>& file);
  bool needed(uint64_t number, const SegmentInfo& info) const;
  void learn(uint64_t number, std::function<void()> done = nullptr);
  void add_segment(uint64_t segment) { segments_.try_emplace(segment); }
  void erase_oldest() {
    segments_.erase(segments_.begin());
    current_ = nullptr;
  }
  void erase_after(uint64_t segment) {
    segments_.erase(segments_.upper_bound(segment), segments_.end());
    current_ = nullptr;
  }
  void set_needed(const TenureId& id, model::Lsn from) { needed_from_[id] = from; }
  void forget_needed(const TenureId& id) { needed_from_.erase(id); }

  const std::map<uint64_t, SegmentInfo>& all() const { return segments_; }
  const std::map<TenureId, model::Lsn>& needed_from() const { return needed_from_; }
  uint64_t oldest_ms() const;  // when the journal starts; 0: unknown
  BlockIndex& blocks() { return blocks_; }

 private:
  void note_map(const BlockMap& map);
  void sample(SegmentInfo& info) const;
  bool wants(const TenureRow* row, model::Lsn last) const;

  const Environment& env_;
  Catalog& catalog_;

  std::map<uint64_t, SegmentInfo> segments_;
  // The segment of the last frame, or null.
  std::pair<const uint64_t, SegmentInfo>* current_ = nullptr;
  BlockIndex blocks_{env_, [this](const BlockMap& map) { note_map(map); }};
  // The replica that last kept a segment, which needed() checks first.
  struct Holder {
    uint64_t segment = 0;
    TenureId id;
    model::Lsn last;
  };
  mutable Holder holder_;
  bool learning_ = false;
  std::map<TenureId, model::Lsn> needed_from_;
};

}  // namespace cantle::store
