// Blocking reads of one instant. They keep their snapshots while stdin or the output is slow, and release them before
// partc exits. After a fatal signal, the servers release them when the connections close.
#pragma once

#include <functional>
#include <string>

#include "lib/client/scan/instant_scan.h"
#include "lib/control/partc/pages.h"

namespace cantle::partc {

// While it exists, the loop also runs whenever partc waits for stdin or its output. At its end, or if a write to stdout
// fails, it calls `release(done)` and waits for `done`. Only one guard may exist at a time.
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

// One scan, of any table and level; see client::InstantScan.
class InstantScan {
 public:
  InstantScan(client::Client& client, base::Duration timeout, client::InstantScanOptions options = {});

  // It refers to this object.
  client::PageSource pages() { return std::bind_front(&InstantScan::page, this); }
  bool standby() const { return scan_.standby(); }  // known after the first page
  std::shared_ptr<const model::Mark> mark() const { return scan_.mark(); }

 private:
  base::Result<model::ScanReply> page(const model::ScanRequest& request);

  client::Client& client_;
  client::InstantScan scan_;
  const base::Duration timeout_;
  const SnapshotGuard guard_;
};

}  // namespace cantle::partc
