// DiskWatch: detects that a replica's disk has stalled.
#pragma once

#include <optional>

#include "lib/common/base/time.h"

namespace cantle::proto::quorum {

constexpr base::Duration kDiskStill = std::chrono::seconds(1);  // with unsynced blocks and no completed sync

class DiskWatch {
 public:
  // Call this at every step: checks can be far apart, so they cannot tell when the disk became busy.
  void observe(base::Instant now, bool busy);
  void synced() { busy_since_.reset(); }
  bool check_stalled(base::Instant now, bool busy);
  std::optional<base::Instant> next_check() const;

 private:
  std::optional<base::Instant> busy_since_;
  base::Instant checked_at_{};
};

}  // namespace cantle::proto::quorum
