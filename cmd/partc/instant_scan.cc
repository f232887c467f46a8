#include "cmd/partc/instant_scan.h"

#include <utility>

#include "cmd/partc/tool.h"
#include "lib/client/await.h"
#include "lib/common/base/check.h"
#include "lib/common/daemon/output_stream.h"

namespace cantle::partc {

constexpr base::Duration kLastMarkAttempt = std::chrono::seconds(20);  // which may start just before the timeout

SnapshotGuard::SnapshotGuard(io::Loop& loop, Release release) {
  release_and_wait_ = [&loop, release = std::move(release)] {
    loop.refresh_now();  // the output may have been slow
    (void)client::await<base::Nothing>(loop, kSlack, [&](const auto& done) { release([done] { done(base::ok()); }); });
  };
  daemon::before_closed_output_exit(release_and_wait_);
}

SnapshotGuard::~SnapshotGuard() {
  daemon::before_closed_output_exit(nullptr);
  release_and_wait_();
}

base::Result<std::unique_ptr<InstantScan>> InstantScan::open(client::Client& client, const client::MapPtr& map,
                                                             const model::ScanRequest& request,
                                                             base::Duration timeout) {
  const auto begin = [&](const auto& done) {
    client::InstantScan::open(client, map, request, timeout, client::kReadAheadBytes, done);
  };
  TRY_ASSIGN(auto opened,
             client::await<std::shared_ptr<client::InstantScan>>(client.loop(), timeout + kLastMarkAttempt, begin));
  CHECK(opened != nullptr);
  if (opened->standby())
    warn("warning: table " + map->name +
         " is a standby, so the scan can hold part of a transaction; scan the primary for a consistent result");
  return std::make_unique<InstantScan>(client.loop(), std::move(opened), timeout);
}

InstantScan::InstantScan(io::Loop& loop, std::shared_ptr<client::InstantScan> scan, base::Duration timeout)
    : loop_(loop),
      scan_(std::move(scan)),
      timeout_(timeout),
      guard_(loop, std::bind_front(&client::InstantScan::release, scan_.get())) {}

base::Result<model::ScanReply> InstantScan::page(const model::ScanRequest& request) {
  return client::await<model::ScanReply>(loop_, timeout_ + model::kScanKeptIdle,
                                         [&](const auto& done) { scan_->scan(request, timeout_, done); });
}

}  // namespace cantle::partc
