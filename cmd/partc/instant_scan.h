// InstantScan: client::InstantScan with blocking calls. It also releases its snapshots if stdout is closed.
#pragma once

#include <memory>

#include "cmd/partc/bulk/pages.h"
#include "lib/client/scan/instant_scan.h"

namespace cantle::partc {

class InstantScan {
 public:
  // `request` must be a consistent, linearizable scan of a quorum table.
  static base::Result<std::unique_ptr<InstantScan>> open(client::Client& client, const client::MapPtr& map,
                                                         const model::ScanRequest& request, base::Duration timeout);
  InstantScan(io::Loop& loop, std::shared_ptr<client::InstantScan> scan, base::Duration timeout);
  ~InstantScan();
  InstantScan(const InstantScan&) = delete;
  InstantScan& operator=(const InstantScan&) = delete;

  base::Result<model::ScanReply> page(const model::ScanRequest& request);
  bool standby() const { return scan_->standby(); }

 private:
  void release();

  io::Loop& loop_;
  const std::shared_ptr<client::InstantScan> scan_;
  const base::Duration timeout_;
};

}  // namespace cantle::partc
