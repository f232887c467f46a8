// Blocking calls for consistent scans, which release their snapshots even if stdout is closed.
#pragma once

#include <memory>

#include "cmd/partc/bulk/pages.h"
#include "lib/client/scan/instant_scan.h"

namespace cantle::partc {

// Calls `release(done)` and waits for `done` when a consistent scan ends: at its limit, on an error, or when stdout is
// closed. Only one guard may exist at a time.
class SnapshotGuard {
 public:
  using Release = std::function<void(const std::function<void()>& done)>;
  SnapshotGuard(io::Loop& loop, Release release);
  ~SnapshotGuard();
  SnapshotGuard(const SnapshotGuard&) = delete;
  SnapshotGuard& operator=(const SnapshotGuard&) = delete;

 private:
  std::function<void()> release_and_wait_;
};

class InstantScan {
 public:
  // `request` must be a consistent, linearizable scan of a quorum table.
  static base::Result<std::unique_ptr<InstantScan>> open(client::Client& client, const client::MapPtr& map,
                                                         const model::ScanRequest& request, base::Duration timeout);
  InstantScan(io::Loop& loop, std::shared_ptr<client::InstantScan> scan, base::Duration timeout);

  base::Result<model::ScanReply> page(const model::ScanRequest& request);
  bool standby() const { return scan_->standby(); }

 private:
  io::Loop& loop_;
  const std::shared_ptr<client::InstantScan> scan_;
  const base::Duration timeout_;
  const SnapshotGuard guard_;
};

}  // namespace cantle::partc
