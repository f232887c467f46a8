// Pins: a state of one partition that stays while others write, for scans of many pages.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/memtable.h"

namespace cantle::store {

struct PinnedIndex;

class Pins {
 public:
  Pins(const Environment& env, Catalog& catalog, Memtable& memtable)
      : env_(env), catalog_(catalog), memtable_(memtable) {}

  base::Result<Engine::Pin> pin_now(const model::PartitionId& partition);
  base::Result<std::vector<Engine::Pin>> pin_together(const std::vector<model::PartitionId>& partitions);
  void scan_pin(const Engine::Pin& pin, const ScanRange& range,
                std::function<void(base::Result<Engine::ScanRows>)> done);
  void report(EngineStatus& status) const;

 private:
  const Environment& env_;
  Catalog& catalog_;
  Memtable& memtable_;

  std::vector<std::weak_ptr<PinnedIndex>> open_;
  uint64_t scanned_rows_ = 0;
};

}  // namespace cantle::store
