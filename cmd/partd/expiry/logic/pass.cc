#include "cmd/partd/expiry/logic/pass.h"

#include <algorithm>

namespace cantle::proto::expiry {

bool Pass::start(base::Instant now, base::WallMs wall, uint64_t fingerprint, base::WallMs earliest_ms) {
  if (running_ || now < pause_until_ || wall < (fingerprint == fingerprint_ ? earliest_ms_ : earliest_ms)) return false;
  running_ = true;
  fingerprint_ = fingerprint;
  earliest_ms_ = UINT64_MAX;
  idle_pages_ = 0;
  return true;
}

std::vector<model::RowVersion> Pass::page(base::WallMs wall, std::vector<model::RowVersion> rows) {
  std::erase_if(rows, [&](const model::RowVersion& row) {
    const auto expires_ms = row.expires_ms.value_or(UINT64_MAX);
    if (expires_ms > wall) earliest_ms_ = std::min(earliest_ms_, expires_ms);
    return expires_ms > wall;
  });
  if (rows.empty()) idle_pages_++;
  return rows;
}

void Pass::finish(base::Instant now, bool complete) {
  running_ = false;
  if (!complete) fingerprint_.reset();
  pause_until_ = now + std::max(kPassPause, kPausePerIdlePage * idle_pages_);
}

}  // namespace cantle::proto::expiry
