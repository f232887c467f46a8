// BlockLocator: the sparse map from a quorum log's LSNs to journal positions.
//
// It covers the frames that recovery would read, which must be found without waiting. BlockIndex finds older ones.
#pragma once

#include <cstdint>

#include "lib/store/journal/journal_format.h"
#include "lib/store/journal/quorum_log.h"

namespace cantle::store {

class BlockLocator {
 public:
  // Takes the log's frames in journal order.
  void add(const Frame& frame) {
    if (is_log_block(frame.header.kind)) index_.add(frame.header.first, frame.at);
    if (frame.header.kind == model::BlockKind::truncate) index_.cut(frame.header.prev_lsn, frame.at);
  }
  void forget_below(uint64_t segment) { index_.forget_below(segment); }

  const LogIndex& index() const { return index_; }

 private:
  LogIndex index_;
};

}  // namespace cantle::store
