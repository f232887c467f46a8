#include "lib/client/txn/logic/seen_positions.h"

#include <algorithm>

namespace cantle::proto::txn {

bool is_unchanged_since(const model::TxnPosition& seen, const model::TxnPosition& position,
                        std::span<const model::Version> stamps) {
  if (position.partition != seen.partition || position.epoch != seen.epoch) return false;
  const auto newest = model::quorum_version(seen.epoch, seen.lsn);
  return std::ranges::all_of(stamps, [&](const model::Version& stamp) { return stamp <= newest; });
}

}  // namespace cantle::proto::txn
