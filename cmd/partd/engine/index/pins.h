// Pins: a state of one partition that stays while others write, for scans of many pages.
#pragma once

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/readers.h"

namespace cantle::store {

constexpr size_t kPinsMax = 384;  // of the index's 512 reader slots
constexpr uint32_t kPinRetryMs = 200;

struct Part;
struct PinnedIndex;

// Keeps a snapshot of the index and the memtable until its last copy is destroyed. The index file grows meanwhile, so
// the holder must limit that time.
class Pin {
 public:
  model::Lsn at() const;  // it has the log exactly up to here
  const model::Interval& interval() const;
  const std::vector<Part>& parts() const;
  uint64_t moment() const;  // of RangeCounts

 private:
  friend class Pins;
  struct State;
  explicit Pin(std::shared_ptr<State> state) : state_(std::move(state)) {}
  std::shared_ptr<State> state_;
};

class Pins {
 public:
  Pins(const Environment& env, Catalog& catalog, Memtable& memtable, Applier& applier)
      : env_(env), catalog_(catalog), memtable_(memtable), applier_(applier) {}

  // overloaded: kPinsMax are open.
  void pin(const model::PartitionId& partition, std::function<void(base::Result<Pin>)> done);
  // The visible states of several partitions now. They count as one pin.
  base::Result<std::vector<Pin>> pin_together(const std::vector<model::PartitionId>& partitions);
  // Reads one page on a read thread. The pages of pins that were taken together are read one after another.
  void scan_async(const Pin& pin, const ScanRange& range, std::function<void(base::Result<ScanRows>)> done);
  void report(EngineStatus& status) const;

 private:
  const Environment& env_;
  Catalog& catalog_;
  Memtable& memtable_;
  Applier& applier_;

  std::vector<std::weak_ptr<PinnedIndex>> open_;
  uint64_t scanned_rows_ = 0;
};

}  // namespace cantle::store
