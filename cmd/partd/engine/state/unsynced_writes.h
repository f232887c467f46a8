// UnsyncedWrites: the appends and truncations of a quorum log that are not durable yet.
//
// Invariant: they become durable in the order in which they were made.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "cmd/partd/engine/state/fifo.h"
#include "lib/common/base/footprint.h"
#include "lib/common/base/result.h"
#include "lib/common/model/block.h"

namespace cantle::store {

// An appended block that is not durable yet.
struct Flying {
  model::LogPoint end;
  uint32_t bytes = 0;
};

class UnsyncedWrites {
 public:
  using Waiter = std::function<void(base::Result<model::LogPoint>)>;

  void append(const model::LogPoint& end, uint32_t bytes);
  void truncate(const model::LogPoint& keep);
  // False if a later truncation has removed the block from the log.
  bool append_durable(const model::LogPoint& end);
  void truncate_durable(const model::LogPoint& keep);
  void drop_appends_after(model::Lsn keep);
  // Registers the sender of a duplicate block. notify() answers it once the original is durable or truncated.
  void wait_for(const model::LogPoint& end, Waiter waiter) { waiters_.emplace_back(end, std::move(waiter)); }
  void notify(model::Lsn durable);

  size_t blocks() const { return appends_.size(); }
  uint64_t bytes() const { return bytes_; }
  bool empty() const { return appends_.empty() && truncations_.empty() && waiters_.empty(); }
  // Durable blocks after this point are no longer part of the log.
  std::optional<model::LogPoint> lowest_truncation() const;
  bool truncates(model::Lsn lsn) const { return !truncations_.empty() && lowest_truncation()->lsn < lsn; }
  std::optional<model::LogPoint> point_at(model::Lsn last) const;
  void footprint(base::Footprint& f) const { f.add_tail(appends_); }

 private:
  Fifo<Flying> appends_;
  Fifo<model::LogPoint> truncations_;
  std::vector<std::pair<model::LogPoint, Waiter>> waiters_;
  uint64_t bytes_ = 0;
};

}  // namespace cantle::store
