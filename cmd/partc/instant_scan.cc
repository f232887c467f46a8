#include "cmd/partc/instant_scan.h"

#include <utility>

#include "lib/client/await.h"
#include "lib/client/scanned_table.h"
#include "lib/common/daemon/descriptor.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

constexpr base::Duration kBlockedLoopInterval = std::chrono::milliseconds(200);

SnapshotGuard::SnapshotGuard(io::Loop& loop, Release release) {
  release_and_wait_ = [&loop, release = std::move(release)] {
    loop.refresh_now();  // the output may have been slow
    (void)client::await<base::Nothing>(loop, kSlack, [&](const auto& done) { release([done] { done(base::ok()); }); });
  };
  daemon::before_closed_output_exit(release_and_wait_);
  daemon::while_blocked([&loop, due = loop.refresh_now() + kBlockedLoopInterval]() mutable {
    if (loop.refresh_now() < due) return;
    loop.run_for(std::chrono::milliseconds(2), [] { return false; });
    due = loop.now() + kBlockedLoopInterval;
  });
}

SnapshotGuard::~SnapshotGuard() {
  daemon::while_blocked(nullptr);
  daemon::before_closed_output_exit(nullptr);
  release_and_wait_();
}

InstantScan::InstantScan(client::Client& client, base::Duration timeout, client::InstantScanOptions options)
    : client_(client),
      scan_(client, std::move(options)),
      timeout_(timeout),
      guard_(client.loop(), [this](const std::function<void()>& done) { scan_.release(done); }) {}

base::Result<model::ScanReply> InstantScan::page(const model::ScanRequest& request) {
  const auto before = client_.map_in_hand(request.table);
  client_.loop().refresh_now();  // the output may have been slow
  const auto limit = timeout_ * client::kStreamPatience + client::kSnapshotGrace + kSlack;
  auto reply = client::await<model::ScanReply>(client_.loop(), limit,
                                               [&](const auto& done) { scan_.scan(request, timeout_, done); });
  if (reply && before)
    TRY(client::check_scanned_table(client_, request.table, before->table, before->keyspace, request.cursor.empty()));
  return reply;
}

}  // namespace cantle::partc
