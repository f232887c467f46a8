#include "lib/client/scan/snapshots.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "lib/client/cancellation.h"
#include "lib/client/marker.h"
#include "lib/common/base/backoff.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/scan_filter.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

namespace {

constexpr base::Duration kKeepSnapshotsEvery = model::kScanKeptIdle / 5;

// Takes the mark of a scan. `map` is replaced if the table has been created again since it was cached.
io::Task<model::Mark> mark_with_snapshots(Client& client, MapPtr& map, const model::Interval& keys,
                                          const ReadDeadline& deadline) {
  Marker marker(client);
  base::Backoff backoff(std::chrono::milliseconds(10), std::chrono::milliseconds(400));
  // The map source outlives the client, and knows nothing of cancellation scopes.
  const auto fetch_map = [&](const auto& done) {
    const auto fetched = [alive = client.alive(), done](base::Result<MapPtr> fresh) {
      if (alive) done(std::move(fresh));
    };
    client.maps().fetch(map->name, map, {}, kMapTimeout, Cancellation::carry(fetched));
  };
  while (!Cancellation::current().cancelled()) {
    auto wanted = mark_request({map});
    wanted.snapshots = true;
    if (const auto routed = model::key_mapping(*map).scan_interval(keys); !routed.empty())
      wanted.tables.front().keys = routed;
    if (backoff.failures() > 0) client.servers().refresh([] {});
    auto mark = co_await marker.send(std::move(wanted), client.loop().now());
    if (mark || (deadline.passed() && !(marker.is_queued() && deadline.may_queue()))) co_return mark;
    const auto fresh = co_await io::await_result<MapPtr>(fetch_map);
    if (!fresh && !is_transient(fresh.error())) co_return base::fail(fresh.error());
    if (!is_transient(mark.error()) && (!fresh || (*fresh)->table == map->table)) co_return mark;
    if (fresh) map = *fresh;
    const auto pause = backoff.next();
    co_await io::sleep(client, pause + base::Duration(client.loop().random().below(pause.count())));
  }
  co_return base::fail(Cancellation::error());
}

base::Result<std::string> snapshot_cursor(const model::Metadata& map, const ScanSnapshots& snapshots,
                                          const model::ScanRequest& request) {
  TRY_ASSIGN(auto start, model::scan_start(model::key_mapping(map), request));
  TRY(model::enter_box(map, request, start));
  // A cursor cannot have an empty bound.
  if (start.bound.empty())
    start.bound = start.below ? std::string(model::kRoutingKeyMax + 1, '\xff') : std::string(1, 0);
  const auto snapshot = snapshot_at(snapshots, start);
  const auto table_tag = model::decode_cursor(request.cursor).value_or(model::ScanCursor{}).lsn;
  return model::encode_cursor({request.reverse, start.bound, table_tag, snapshot->number, snapshot->server});
}

}  // namespace

io::Task<SnapshotSet> take_snapshots(Client& client, MapPtr map, model::Interval keys, ReadDeadline deadline) {
  auto mark = co_await mark_with_snapshots(client, map, keys, deadline);
  if (mark && mark->ranges.empty()) mark = base::fail(base::Code::malformed, "the server's mark has no snapshots");
  if (!mark) {
    co_await return_to_loop(client);
    co_return base::fail(mark.error());
  }
  SnapshotSet set{map, {}, std::ranges::any_of(mark->ranges, model::may_be_partial, &model::MarkRange::fence)};
  for (const auto& range : mark->ranges) set.snapshots.push_back({range.keys.begin, range.server, range.snapshot});
  set.mark = std::make_shared<const model::Mark>(std::move(*mark));
  co_return set;
}

ReadAheadOptions snapshot_source(Client& client, const MapPtr& map, const ScanSnapshots& snapshots, size_t memory) {
  ReadAheadOptions options{.map = map, .memory = memory};
  options.source = [&client, map, snapshots](model::ScanRequest request, base::Duration timeout,
                                             const Done<model::ScanReply>& done) {
    const auto cursor = snapshot_cursor(*map, snapshots, request);
    if (!cursor) return client.defer([done, cursor] { done(base::fail(cursor.error())); });
    request.cursor = *cursor;
    request.consistent = true;
    client.scan(std::move(request), timeout, done);
  };
  if (memory != 0)
    for (const auto& snapshot : snapshots) options.snapshot_bounds.push_back(snapshot.begin);
  return options;
}

void send_scan_keep(Client& client, const std::string& table, const ScanSnapshots& snapshots, KeepAction action,
                    std::function<void()> done, bool reading) {
  struct Pending {
    size_t replies = 0;
    std::function<void()> done;
    void count() {
      if (--replies == 0 && done) done();
    }
  };
  std::map<model::ServerId, std::vector<uint64_t>> by_server;
  for (const auto& snapshot : snapshots) by_server[snapshot.server].push_back(snapshot.number);
  const auto pending = std::make_shared<Pending>(Pending{by_server.size() + 1, std::move(done)});
  for (const auto& [server, numbers] : by_server) {
    const model::ScanKeepRequest request{table, numbers, action == KeepAction::release, action == KeepAction::attach,
                                         reading};
    client.call(server, kRpc.scan_keep, wire::encode(request), kKeepSnapshotsEvery,
                [pending](const base::Result<std::string_view>&) { pending->count(); });
  }
  pending->count();
}

HeldSnapshots::Ptr HeldSnapshots::hold(Client& client, SnapshotSet set) {
  auto held = std::make_shared<HeldSnapshots>(client, std::move(set));
  held->keep_alive();
  return held;
}

io::Task<HeldSnapshots::Ptr> HeldSnapshots::take(Client& client, MapPtr map, model::Interval keys,
                                                 ReadDeadline deadline) {
  CO_TRY_ASSIGN(auto set, co_await take_snapshots(client, std::move(map), std::move(keys), deadline));
  co_return hold(client, std::move(set));
}

HeldSnapshots::HeldSnapshots(Client& client, SnapshotSet set)
    : client_(client), client_alive_(client.alive()), set_(std::move(set)) {}

// The owner may be a callback that a connection is destroying, so the request has to wait.
HeldSnapshots::~HeldSnapshots() {
  if (released_ || !client_alive_) return;
  client_.defer(
      [client = &client_, set = set_] { send_scan_keep(*client, set.map->name, set.snapshots, KeepAction::release); });
}

ReadAheadOptions HeldSnapshots::source(size_t memory) const {
  auto options = snapshot_source(client_, set_.map, set_.snapshots, memory);
  options.source = [read = std::move(options.source), reading = reading_](
                       model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
    *reading = true;
    read(std::move(request), timeout, std::move(done));
  };
  return options;
}

void HeldSnapshots::release(std::function<void()> done) {
  released_ = true;
  send_scan_keep(client_, set_.map->name, set_.snapshots, KeepAction::release, std::move(done));
}

void HeldSnapshots::keep_alive() {
  if (released_) return;
  send_scan_keep(client_, set_.map->name, set_.snapshots, KeepAction::attach, {}, std::exchange(*reading_, false));
  client_.after(kKeepSnapshotsEvery, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->keep_alive();
  });
}

}  // namespace cantle::client
