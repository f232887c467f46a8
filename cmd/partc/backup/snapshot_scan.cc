#include "cmd/partc/backup/snapshot_scan.h"

#include <utility>

#include "cmd/partc/tool.h"
#include "lib/io/loop.h"
#include "lib/wire/codec.h"

namespace cantle::backup {

SnapshotScan::SnapshotScan(client::Client& client, const model::KeyMapping& mapping, model::ServerId server,
                           model::ScanRequest request, base::Duration timeout)
    : client_(client),
      mapping_(mapping),
      mapped_(!mapping.is_identity()),
      server_(std::move(server)),
      request_(std::move(request)),
      timeout_(timeout) {
  request_page();
}

// A server has few snapshot slots, so an unfinished scan frees its slot by skipping to the end.
SnapshotScan::~SnapshotScan() {
  if (!pending_ || !receive_page() || cursor_.kept == 0) return;
  cursor_.bound.assign(model::kRoutingKeyMax, '\xff');
  request_.cursor = model::encode_cursor(cursor_);
  request_page();
  (void)receive_page();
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
  auto& loop = client_.loop();
  loop.refresh_now();
  pending_ = std::make_shared<std::optional<base::Result<model::ScanReply>>>();
  if (server_.name.empty()) {
    client_.scan(request_, timeout_,
                 [slot = pending_](base::Result<model::ScanReply> page) { *slot = std::move(page); });
  } else {
    client_.call(server_, "scan", wire::encode(request_), timeout_,
                 [slot = pending_](const base::Result<std::string_view>& reply) {
                   *slot = reply.and_then([](auto bytes) { return wire::decode<model::ScanReply>(bytes); });
                 });
  }
  // Requests are sent at the end of a loop iteration.
  const auto sent = std::make_shared<bool>(false);
  loop.post([sent] { *sent = true; });
  loop.run_for(timeout_, [&] { return *sent; });
}

base::Status SnapshotScan::receive_page() {
  const auto slot = std::exchange(pending_, nullptr);
  if (!client_.loop().run_for(timeout_ + partc::kSlack, [&] { return slot->has_value(); }))
    return base::fail(base::Code::unavailable, "timed out waiting for records");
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
