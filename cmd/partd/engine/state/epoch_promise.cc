#include "cmd/partd/engine/state/epoch_promise.h"

#include "lib/common/base/check.h"

namespace cantle::store {

void EpochPromise::seal(model::Epoch epoch) {
  promised_ = std::max(promised_, epoch);
  note_block(epoch);
  unsynced_++;
}

void EpochPromise::seal_durable(model::Epoch epoch) {
  CHECK(syncing());
  unsynced_--;
  durable_ = std::max(durable_, epoch);
}

void EpochPromise::snapshot_installed(model::Epoch highest) { note_block(highest); }

}  // namespace cantle::store
