#include "cmd/partd/quorum/logic/replica/disk_watch.h"

namespace cantle::proto::quorum {

namespace {
constexpr base::Duration kDiskCheckEvery = std::chrono::milliseconds(100);
}  // namespace

void DiskWatch::observe(base::Instant now, bool busy) {
  if (busy)
    busy_since_ = busy_since_.value_or(now);
  else
    busy_since_.reset();
}

bool DiskWatch::check_stalled(base::Instant now, bool busy) {
  observe(now, busy);
  checked_at_ = now;
  return busy_since_ && now - *busy_since_ >= kDiskStill;
}

std::optional<base::Instant> DiskWatch::next_check() const {
  if (!busy_since_) return std::nullopt;
  const auto stalls_at = *busy_since_ + kDiskStill;
  return checked_at_ < stalls_at ? stalls_at : checked_at_ + kDiskCheckEvery;
}

}  // namespace cantle::proto::quorum
