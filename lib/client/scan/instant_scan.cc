#include "lib/client/scan/instant_scan.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "lib/client/marker.h"
#include "lib/client/scan_release.h"
#include "lib/common/base/backoff.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/scan_filter.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

namespace {

constexpr base::Duration kKeepSnapshotsEvery = model::kScanKeptIdle / 5;
constexpr uint64_t kCursorRenewalMs = 250;

bool wants_instant(const model::Metadata& map, const model::ScanRequest& request) {
  return request.consistent && map.replication == model::Replication::quorum && model::is_linearizable(request.level);
}

// Takes the mark of a scan.
class ScanMarker : public std::enable_shared_from_this<ScanMarker> {
 public:
  using Marked = std::function<void(const MapPtr&, const base::Result<model::Mark>&)>;

  ScanMarker(Client& client, MapPtr map, const model::ScanRequest& request, base::Duration timeout, Marked done)
      : client_(client),
        map_(std::move(map)),
        keys_{request.begin, request.end},
        deadline_(client.loop().refresh_now() + timeout),
        done_(std::move(done)) {}

  void attempt() {
    auto wanted = mark_request({map_});
    wanted.snapshots = true;
    if (const auto keys = model::key_mapping(*map_).scan_interval(keys_); !keys.empty())
      wanted.tables.front().keys = keys;
    marker_.attempt_async(std::move(wanted), std::bind_front(&ScanMarker::answered, shared_from_this()));
  }

 private:
  void answered(const base::Result<model::Mark>& mark) {
    if (mark || client_.loop().now() >= deadline_) return done_(map_, mark);
    // The table may have been created again since its map was cached.
    client_.maps().fetch(map_->name, map_, {}, kMapTimeout,
                         std::bind_front(&ScanMarker::retry, shared_from_this(), mark.error()));
  }

  void retry(const base::Error& error, const base::Result<MapPtr>& fresh) {
    if (!fresh && !is_transient(fresh.error())) return done_(map_, base::fail(fresh.error()));
    if (!is_transient(error) && (!fresh || (*fresh)->table == map_->table)) return done_(map_, base::fail(error));
    if (fresh) map_ = *fresh;
    const auto pause = backoff_.next();
    client_.after(pause + base::Duration(client_.loop().random().below(pause.count())),
                  std::bind_front(&ScanMarker::attempt, shared_from_this()));
  }

  Client& client_;
  MapPtr map_;
  const model::Interval keys_;
  const base::Instant deadline_;
  const Marked done_;
  Marker marker_{client_};
  base::Backoff backoff_{std::chrono::milliseconds(10), std::chrono::milliseconds(400)};
};

ScanSnapshots snapshots_of(const model::Mark& mark) {
  ScanSnapshots snapshots;
  for (const auto& range : mark.ranges) snapshots.push_back({range.keys.begin, range.server, range.snapshot});
  return snapshots;
}

base::Result<std::string> snapshot_cursor(const model::Metadata& map, const ScanSnapshots& snapshots,
                                          const model::ScanRequest& request) {
  TRY_ASSIGN(auto start, model::scan_start(model::key_mapping(map), request));
  TRY(model::enter_box(map, request, start));
  // A cursor cannot have an empty bound.
  if (start.bound.empty())
    start.bound = start.below ? std::string(model::kRoutingKeyMax + 1, '\xff') : std::string(1, 0);
  const auto snapshot = snapshot_at(snapshots, start);
  return model::encode_cursor({request.reverse, start.bound, {}, snapshot->number, snapshot->server});
}

// Without `memory`, nothing is read ahead.
ReadAheadOptions snapshot_source(Client& client, const MapPtr& map, const ScanSnapshots& snapshots, size_t memory) {
  ReadAheadOptions options{.map = map, .memory = memory};
  options.source = [&client, map, snapshots](model::ScanRequest request, base::Duration timeout,
                                             const Done<model::ScanReply>& done) {
    const auto cursor = snapshot_cursor(*map, snapshots, request);
    if (!cursor) return client.defer([done, cursor] { done(base::fail(cursor.error())); });
    request.cursor = *cursor;
    client.scan(std::move(request), timeout, done);
  };
  if (memory != 0)
    for (const auto& snapshot : snapshots) options.snapshot_bounds.push_back(snapshot.begin);
  return options;
}

// A failure is ignored: idle snapshots expire, and the next page reports that.
void send_scan_keep(Client& client, const std::string& table, const ScanSnapshots& snapshots, bool release,
                    const std::function<void()>& done = {}) {
  std::map<model::ServerId, std::vector<uint64_t>> by_server;
  for (const auto& snapshot : snapshots) by_server[snapshot.server].push_back(snapshot.number);
  const auto pending = std::make_shared<size_t>(by_server.size());
  for (const auto& [server, numbers] : by_server)
    client.call(server, kRpc.scan_keep, wire::encode(model::ScanKeepRequest{table, numbers, release}),
                kKeepSnapshotsEvery, [pending, done](const base::Result<std::string_view>&) {
                  if (--*pending == 0 && done) done();
                });
}

void renew_snapshots(Client& client, const std::string& table, InstantCursor& cursor) {
  const auto now = client.loop().wall_ms();
  if (now >= cursor.renewed_ms && now - cursor.renewed_ms < kCursorRenewalMs) return;
  cursor.renewed_ms = now;
  send_scan_keep(client, table, cursor.snapshots, false);
}

// Returns the cursor that continues at `position`. A box can skip snapshots, so those before it are released.
std::string advance_instant(Client& client, const std::string& table, InstantCursor cursor,
                            const std::string& position) {
  const auto& all = cursor.snapshots;
  auto first = all.begin(), last = all.end();
  const auto next = model::decode_cursor(position);
  if (next && next->reverse) first = snapshot_at(all, {next->bound, true}) + 1;
  if (next && !next->reverse) last = snapshot_at(all, {next->bound, false});
  send_scan_keep(client, table, ScanSnapshots(first, last), true);
  if (!next) return {};
  cursor.snapshots.erase(first, last);
  cursor.position = position;
  renew_snapshots(client, table, cursor);
  return encode_instant_cursor(cursor);
}

void read_instant_page(Client& client, const MapPtr& map, InstantCursor cursor, model::ScanRequest request,
                       base::Duration timeout, const Done<model::ScanReply>& done) {
  const bool first = !is_instant_cursor(request.cursor);
  request.cursor = cursor.position;
  renew_snapshots(client, map->name, cursor);
  scan_full_page(client, snapshot_source(client, map, cursor.snapshots, 0), std::move(request), timeout,
                 [&client, map, cursor, first, done](base::Result<model::ScanReply> page) {
                   if (page) page->cursor = advance_instant(client, map->name, cursor, page->cursor);
                   if (!page && first) send_scan_keep(client, map->name, cursor.snapshots, true);
                   done(std::move(page));
                 });
}

}  // namespace

void InstantScan::open(Client& client, const MapPtr& map, const model::ScanRequest& request, base::Duration timeout,
                       size_t memory, const Done<std::shared_ptr<InstantScan>>& done) {
  if (!wants_instant(*map, request)) return done(nullptr);
  const auto marked = [&client, memory, done](const MapPtr& table, const base::Result<model::Mark>& mark) {
    if (!mark) return done(base::fail(mark.error()));
    done(std::make_shared<InstantScan>(client, table, *mark, memory));
  };
  std::make_shared<ScanMarker>(client, map, request, timeout, marked)->attempt();
}

InstantScan::InstantScan(Client& client, MapPtr map, const model::Mark& mark, size_t memory)
    : client_(client),
      map_(std::move(map)),
      snapshots_(snapshots_of(mark)),
      standby_(std::ranges::any_of(mark.ranges, model::is_closed, &model::MarkRange::fence)),
      pages_(client, snapshot_source(client, map_, snapshots_, memory)),
      keep_alive_(client.loop(), [this] { send_scan_keep(client_, map_->name, snapshots_, false); }) {
  keep_alive_.start(kKeepSnapshotsEvery, kKeepSnapshotsEvery);
}

void InstantScan::scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
  pages_.scan(std::move(request), timeout, std::move(done));
}

void InstantScan::release(const std::function<void()>& done) {
  keep_alive_.stop();
  send_scan_keep(client_, map_->name, snapshots_, true, done);
  pages_.stop();
}

void scan_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
               const Done<model::ScanReply>& done) {
  if (is_instant_cursor(request.cursor)) {
    const auto cursor = decode_instant_cursor(request.cursor);
    if (!cursor) return client.defer([done, cursor] { done(base::fail(cursor.error())); });
    if (request.consistent) return read_instant_page(client, map, *cursor, std::move(request), timeout, done);
    request.cursor = cursor->position;
  }
  const auto position = model::decode_cursor(request.cursor);
  if (!wants_instant(*map, request) || (position && position->kept != 0))
    return scan_full_page(client, std::move(request), timeout, done);
  const auto marked = [&client, request, timeout, done](const MapPtr& table, const base::Result<model::Mark>& mark) {
    if (!mark) return done(base::fail(mark.error()));
    read_instant_page(client, table, {request.cursor, client.loop().wall_ms(), snapshots_of(*mark)}, request, timeout,
                      done);
  };
  std::make_shared<ScanMarker>(client, map, request, timeout, marked)->attempt();
}

void end_paged_scan(Client& client, const std::string& table, const std::string& cursor,
                    const std::function<void()>& done) {
  const auto instant = decode_instant_cursor(cursor);
  instant ? send_scan_keep(client, table, instant->snapshots, true, done) : release_scan(client, table, cursor, done);
}

}  // namespace cantle::client
