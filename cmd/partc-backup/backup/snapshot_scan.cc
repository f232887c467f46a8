#include "cmd/partc-backup/backup/snapshot_scan.h"

#include <utility>

#include "lib/client/transport/hedge.h"
#include "lib/common/io/loop.h"
#include "lib/control/partc/tool.h"

namespace cantle::backup {

SnapshotScan::SnapshotScan(io::Loop& loop, client::ReadAhead& pages, PageSpool& spool, const model::KeyMapping& mapping,
                           model::ServerId server, model::ScanRequest request, base::Duration timeout)
    : loop_(loop),
      pages_(pages),
      spool_(spool),
      mapping_(mapping),
      mapped_(!mapping.is_identity()),
      server_(std::move(server)),
      request_(std::move(request)),
      timeout_(timeout) {
  request_page();
}

base::Status SnapshotScan::next() {
  position_++;
  while (done() && pending_) {
    TRY(receive_page());
    if (cursor_.kept != 0) request_page();
  }
  if (done()) return base::ok();
  const auto& row = page_[position_];
  if (mapped_) routing_key_ = mapping_.routing_key(row.key);
  record_ = {mapped_ ? routing_key_ : row.key, row.value, row.expires_ms.value_or(0), row.version};
  if (row.deleted.value_or(false)) record_.value.reset();
  return base::ok();
}

void SnapshotScan::request_page() {
  pending_ = std::make_shared<std::optional<base::Result<model::ScanReply>>>();
  pages_.scan(request_, timeout_, [slot = pending_](base::Result<model::ScanReply> page) { *slot = std::move(page); });
  // Requests are sent at the end of a loop iteration.
  const auto sent = std::make_shared<bool>(false);
  loop_.post([sent] { *sent = true; });
  loop_.run_for(timeout_, [&] { return *sent; });
}

base::Status SnapshotScan::receive_page() {
  const auto slot = std::exchange(pending_, nullptr);
  const auto began = loop_.refresh_now();
  if (!loop_.run_for(timeout_ + client::kLargeReplyTimeout + partc::kSlack, [&] { return slot->has_value(); }))
    return base::fail(base::Code::unavailable, "timed out waiting for records");
  spool_.waited(loop_.refresh_now() - began);
  TRY_ASSIGN(auto reply, std::move(**slot));
  page_ = std::move(reply.records);
  position_ = 0;
  request_.cursor = std::move(reply.cursor);
  cursor_ = {};
  if (request_.cursor.empty()) return base::ok();
  TRY_ASSIGN(cursor_, model::decode_cursor(request_.cursor));
  return base::ok();
}

}  // namespace cantle::backup
