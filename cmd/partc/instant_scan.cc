#include "cmd/partc/instant_scan.h"

#include <algorithm>

#include "cmd/partc/catalog.h"
#include "lib/client/marker.h"
#include "lib/daemon/output_stream.h"
#include "lib/io/loop.h"
#include "lib/model/messages/unknown_method.h"
#include "lib/model/scan_filter.h"
#include "lib/wire/codec.h"

namespace cantle::partc {

constexpr base::Duration kKeepSnapshotsEvery = model::kScanKeptIdle / 5;

base::Result<std::unique_ptr<InstantScan>> InstantScan::open(client::Client& client, client::MapPtr map,
                                                             const model::ScanRequest& request,
                                                             base::Duration timeout) {
  auto wanted = client::mark_request({map});
  wanted.snapshots = true;
  if (const auto keys = model::key_mapping(*map).scan_interval({request.begin, request.end}); !keys.empty())
    wanted.tables.front().keys = keys;
  auto mark = client::Marker(client).take(wanted, timeout);
  if (!mark && model::is_unknown_method(mark.error())) return nullptr;
  TRY(mark);
  if (marked_state(*mark, map->table).any_closed)
    warn("warning: table " + map->name +
         " is a standby, so the scan can hold part of a transaction; scan the primary for a consistent result");
  return std::make_unique<InstantScan>(client, std::move(map), std::move(*mark), timeout);
}

InstantScan::InstantScan(client::Client& client, client::MapPtr map, model::Mark mark, base::Duration timeout)
    : client_(client), map_(std::move(map)), mark_(std::move(mark)), pages_(client::pages_of(client, timeout)) {
  keep_alive_.start(kKeepSnapshotsEvery, kKeepSnapshotsEvery);
  daemon::before_closed_output_exit([this] { release(); });
}

InstantScan::~InstantScan() {
  daemon::before_closed_output_exit(nullptr);
  release();
}

base::Result<model::ScanReply> InstantScan::page(model::ScanRequest request) {
  TRY_ASSIGN(auto start, model::scan_start(model::key_mapping(*map_), request));
  TRY(model::enter_box(*map_, request, start));
  // A cursor cannot have an empty bound.
  if (start.bound.empty())
    start.bound = start.below ? std::string(model::kRoutingKeyMax + 1, '\xff') : std::string(1, 0);
  const auto range = std::partition_point(mark_.ranges.begin(), mark_.ranges.end(), [&](const model::MarkRange& r) {
    return !r.keys.end.empty() && (start.below ? r.keys.end < start.bound : r.keys.end <= start.bound);
  });
  if (range == mark_.ranges.end()) return model::ScanReply{};
  request.cursor = model::encode_cursor({request.reverse, start.bound, {}, range->snapshot, range->server});
  return pages_(request);
}

std::shared_ptr<size_t> InstantScan::tell_servers(bool release) {
  std::map<model::ServerId, std::vector<uint64_t>> snapshots;
  for (const auto& range : mark_.ranges) snapshots[range.server].push_back(range.snapshot);
  auto pending = std::make_shared<size_t>(snapshots.size());
  for (const auto& [server, numbers] : snapshots)
    client_.call(server, "scan.keep", wire::encode(model::ScanKeepRequest{map_->name, numbers, release}),
                 kKeepSnapshotsEvery, [pending](const base::Result<std::string_view>&) { --*pending; });
  return pending;
}

// A failure is ignored, because idle snapshots expire.
void InstantScan::release() {
  client_.loop().refresh_now();  // the output may have been slow
  const auto pending = tell_servers(true);
  client_.loop().run_for(kKeepSnapshotsEvery, [&] { return *pending == 0; });
}

}  // namespace cantle::partc
