// SeenPositions: the last position of each partition that a read has returned to this coordinator or client.
//
// If no key of a read has changed since positions that were seen before the read began, all its values were current
// at the moment when it began. It then needs no second round.
#pragma once

#include <map>
#include <span>

#include "lib/common/model/messages/txn_peer_messages.h"

namespace cantle::proto::txn {

// Whether keys that were read at `position` with these stamps have not changed since `seen`.
bool is_unchanged_since(const model::TxnPosition& seen, const model::TxnPosition& position,
                        std::span<const model::Version> stamps);

class SeenPositions {
 public:
  void add(const model::TxnPosition& position) {
    if (positions_.size() >= kPositionsMax) positions_.clear();
    positions_[position.partition] = position;
  }
  // Of no partition if there is none.
  model::TxnPosition find(const model::PartitionId& partition) const {
    const auto found = positions_.find(partition);
    return found != positions_.end() ? found->second : model::TxnPosition{};
  }

 private:
  static constexpr size_t kPositionsMax = 16384;
  std::map<model::PartitionId, model::TxnPosition> positions_;
};

}  // namespace cantle::proto::txn
