// LogHistory: where each epoch of a quorum log starts, and its split and merge markers. Both are in log order, and
// outlive the journal segments that held their blocks.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "lib/common/model/cut.h"
#include "lib/store/index/rows.h"
#include "lib/store/journal/quorum_log.h"

namespace cantle::store {

class LogHistory {
 public:
  LogHistory(std::vector<model::EpochStart> epochs, std::vector<model::CutMark> markers)
      : epochs_(std::move(epochs)), markers_(std::move(markers)) {}
  // Up to the row's applied point. The row itself may also describe later blocks.
  explicit LogHistory(const TenureRow& row);

  void append(const model::BlockHeader& h, const std::optional<model::CutMark>& marker, model::Lsn commit);
  // Adds a repaired block in the middle of the log. Its epoch may start earlier than was known.
  void insert(const model::BlockHeader& h, const std::optional<model::CutMark>& marker);
  void truncate(model::Lsn keep);
  // Keeps the last `kept` epochs up to `applied`, where recovery and snapshots start, and all later ones.
  void prune(model::Lsn applied, size_t kept);

  const EpochTable& epochs() const { return epochs_; }
  const model::CutTable& markers() const { return markers_; }

 private:
  EpochTable epochs_;
  model::CutTable markers_;
};

}  // namespace cantle::store
