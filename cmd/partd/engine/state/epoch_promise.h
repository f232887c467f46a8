// EpochPromise: the epoch below which a replica has promised to reject leaders. A seal block makes it durable.
//
// Invariant: promised() and durable() never decrease, even when a snapshot replaces the log.
#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/common/model/ids.h"

namespace cantle::store {

class EpochPromise {
 public:
  EpochPromise(model::Epoch promised, model::Epoch highest)
      : promised_(promised), durable_(promised), highest_(highest) {}

  // Each call must be followed by one of seal_durable().
  void seal(model::Epoch epoch);
  void seal_durable(model::Epoch epoch);
  void note_block(model::Epoch epoch) { highest_ = std::max(highest_, epoch); }
  void snapshot_installed(model::Epoch highest);

  model::Epoch promised() const { return promised_; }
  model::Epoch durable() const { return durable_; }
  model::Epoch highest() const { return highest_; }  // of any block or seal, including truncated blocks
  bool syncing() const { return unsynced_ > 0; }

 private:
  model::Epoch promised_, durable_, highest_;
  uint32_t unsynced_ = 0;
};

}  // namespace cantle::store
