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

// Takes the mark of a scan.
class ScanMarker : public std::enable_shared_from_this<ScanMarker> {
 public:
  ScanMarker(Client& client, MapPtr map, model::Interval keys, const ReadDeadline& deadline, Done<SnapshotSet> done)
      : client_(client),
        map_(std::move(map)),
        keys_(std::move(keys)),
        deadline_(deadline),
        done_(Cancellation::carry(std::move(done))) {}

  void attempt() {
    if (cancellation_.cancelled()) return fail(Cancellation::error());
    auto wanted = mark_request({map_});
    wanted.snapshots = true;
    if (const auto keys = model::key_mapping(*map_).scan_interval(keys_); !keys.empty())
      wanted.tables.front().keys = keys;
    marker_.attempt_async(std::move(wanted), std::bind_front(&ScanMarker::answered, shared_from_this()));
  }

 private:
  void answered(const base::Result<model::Mark>& mark) {
    if (mark) return finish(*mark);
    if (deadline_.passed() && !(marker_.is_queued() && deadline_.may_queue())) return fail(mark.error());
    // The table may have been created again since its map was cached.
    client_.maps().fetch(map_->name, map_, {}, kMapTimeout,
                         std::bind_front(&ScanMarker::retry, shared_from_this(), mark.error()));
  }

  void retry(const base::Error& error, const base::Result<MapPtr>& fresh) {
    if (!client_alive_) return;
    if (!fresh && !is_transient(fresh.error())) return fail(fresh.error());
    if (!is_transient(error) && (!fresh || (*fresh)->table == map_->table)) return fail(error);
    if (fresh) map_ = *fresh;
    const auto pause = backoff_.next();
    client_.after(pause + base::Duration(client_.loop().random().below(pause.count())),
                  std::bind_front(&ScanMarker::attempt, shared_from_this()));
  }

  void finish(const model::Mark& mark) {
    if (mark.ranges.empty()) return fail({base::Code::malformed, "the server's mark has no snapshots"});
    SnapshotSet set{map_, {}, std::ranges::any_of(mark.ranges, model::may_be_partial, &model::MarkRange::fence)};
    set.mark = std::make_shared<const model::Mark>(mark);
    for (const auto& range : mark.ranges) set.snapshots.push_back({range.keys.begin, range.server, range.snapshot});
    done_(std::move(set));
  }

  // An attempt can fail inside the call.
  void fail(const base::Error& error) {
    client_.defer([done = done_, error] { done(base::fail(error)); });
  }

  Client& client_;
  const base::Lifetime::Token client_alive_ = client_.alive();  // the map source outlives it
  MapPtr map_;
  const model::Interval keys_;
  const ReadDeadline deadline_;
  const Done<SnapshotSet> done_;
  const Cancellation cancellation_ = Cancellation::current();
  Marker marker_{client_};
  base::Backoff backoff_{std::chrono::milliseconds(10), std::chrono::milliseconds(400)};
};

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

void take_snapshots(Client& client, const MapPtr& map, const model::Interval& keys, const ReadDeadline& deadline,
                    Done<SnapshotSet> done) {
  std::make_shared<ScanMarker>(client, map, keys, deadline, std::move(done))->attempt();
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

void HeldSnapshots::take(Client& client, const MapPtr& map, const model::Interval& keys, const ReadDeadline& deadline,
                         Done<Ptr> done) {
  take_snapshots(client, map, keys, deadline, [&client, done = std::move(done)](base::Result<SnapshotSet> set) {
    if (!set) return done(base::fail(std::move(set).error()));
    done(hold(client, std::move(*set)));
  });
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
