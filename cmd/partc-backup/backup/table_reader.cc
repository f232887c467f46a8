#include "cmd/partc-backup/backup/table_reader.h"

#include <algorithm>
#include <list>

#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/mark_messages.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/control/copy/redis_table.h"
#include "lib/redis/keys.h"

namespace cantle::backup {
namespace {

constexpr int kFailuresBeforeSkip = 3;
constexpr base::Duration kRetryPause = std::chrono::milliseconds(200);
// The other replicas' snapshots must not expire while one replica is awaited.
constexpr base::Duration kReplicaTimeout = model::kScanKeptIdle * 4 / 5;
constexpr base::Duration kReaderStopWait = std::chrono::seconds(2);
constexpr base::Duration kKeepSnapshotEvery = model::kScanKeptIdle / 5;

}  // namespace

base::Status TableReader::read_partition(const RecordSink& sink, const std::function<void()>& undo) {
  auto& loop = client_.loop();
  std::optional<base::Instant> deadline;
  for (;;) {
    // A retry gets the whole link, because a snapshot that is read slowly can be cut off.
    spool_.set_disabled(deadline.has_value());
    bool sink_failed = false;
    auto status = attempt([&](const Record& record) {
      auto taken = sink(record);
      sink_failed = !taken;
      return taken;
    });
    if (status) return done_ ? refresh_map() : status;
    stop_readers();
    if (sink_failed || status.error().code == base::Code::denied) return status;
    const auto failed_at = position_;
    undo();
    if (!deadline || position_ != failed_at) deadline = loop.refresh_now() + timeout_;
    if (loop.refresh_now() >= *deadline)
      return base::fail(std::move(status).error().wrap("cannot read region " +
                                                       to_string(map_->find(position_)->region) + " of table " +
                                                       map_->name + " (see zkctl status)"));
    loop.run_for(kRetryPause, [] { return false; });
    if (auto fresh = refresh_map(); !fresh && fresh.error().code == base::Code::no_such_table) return fresh;
  }
}

base::Status TableReader::attempt(const RecordSink& sink) {
  const bool quorum = map_->replication == model::Replication::quorum;
  model::ScanRequest request;
  request.table = map_->name;
  request.txnseq = map_->txnseq;
  request.hop = false;
  request.backup = request.consistent = true;
  if (!position_.empty()) request.cursor = model::encode_cursor({false, position_, {}});
  std::list<SnapshotScan> scans;
  if (quorum) {
    request.level = model::Level::linearizable;
    scans.emplace_back(client_.loop(), reader_of({}), spool_, model::key_mapping(*map_), model::ServerId{}, request,
                       timeout_);
  } else {
    request.level = model::Level::one;
    TRY_ASSIGN(const auto servers, choose_servers());
    for (const auto& server : servers)
      scans.emplace_back(client_.loop(), reader_of(server), spool_, model::key_mapping(*map_), server, request,
                         kReplicaTimeout);
  }
  for (auto& scan : scans) TRY(advance(scan));
  const auto newer = [](const Record& a, const Record& b) { return a.version > b.version; };
  // The sink may wait for remote storage for longer than a server keeps an idle snapshot.
  bool in_sink = false;
  io::Timer keep_alive(client_.loop(), [&] {
    for (const auto& scan : scans)
      if (in_sink) keep_snapshot(scan.cursor());
  });
  keep_alive.start(kKeepSnapshotEvery, kKeepSnapshotEvery);
  const auto& mapping = model::key_mapping(*map_);
  const bool has_messages = client::has_redis_pages(*map_);
  const auto pass = [&](const Record& record) -> base::Status {
    if (has_messages && respgate::is_message_key(mapping.user_key(record.key))) return base::ok();
    in_sink = true;
    auto status = sink(record);
    in_sink = false;
    return status;
  };
  TRY(client::merge_live(scans, newer, pass, [this](SnapshotScan& scan) { return advance(scan); }));
  for (const auto& scan : scans) {
    if (scan.end() != scans.front().end())
      return base::fail(base::Code::stale_route, "the partition was split or merged while it was being read");
    failures_.erase(scan.server());
  }
  position_ = scans.front().end();
  done_ = position_.empty();
  return base::ok();
}

client::ReadAhead& TableReader::reader_of(const model::ServerId& server) {
  if (server.name.empty())
    return readers_.try_emplace(std::nullopt, client_, client::ReadAheadOptions{.store = &spool_}).first->second;
  const auto& replicas = map_->find(position_)->assignments;
  const auto index =
      static_cast<size_t>(std::ranges::find(replicas, server, &model::Assignment::server) - replicas.begin());
  const client::ReadAheadOptions options{
      .source = std::bind_front(&TableReader::read_replica, this, index), .map = map_, .store = &spool_};
  return readers_.try_emplace(index, client_, options).first->second;
}

void TableReader::read_replica(size_t index, const model::ScanRequest& request, base::Duration timeout,
                               client::Done<model::ScanReply> done) {
  auto cursor = model::decode_cursor(request.cursor).value_or(model::ScanCursor{});
  if (cursor.kept == 0) {
    const auto& replicas = map_->find(cursor.bound)->assignments;
    if (index >= replicas.size() || failures_[replicas[index].server] >= kFailuresBeforeSkip)
      return client_.defer(
          std::bind_front(std::move(done), base::fail(base::Code::unavailable, "the replica is skipped")));
    cursor.server = replicas[index].server;
  }
  client_.connections().call(
      cursor.server,
      {kRpc.scan, wire::encode(request), {client::kLargeReplyTimeout, timeout, true}, client::Channel::bulk},
      [done](const base::Result<std::string_view>& reply) {
        done(reply.and_then([](auto bytes) { return wire::decode<model::ScanReply>(bytes); }));
      });
}

void TableReader::keep_snapshot(const model::ScanCursor& cursor) {
  if (cursor.kept == 0) return;
  // A backup that waits for its storage is not idle.
  const model::ScanKeepRequest request{.table = map_->name, .snapshots = {cursor.kept}, .reading = true};
  client_.call(cursor.server, kRpc.scan_keep, wire::encode(request), kKeepSnapshotEvery,
               [](const base::Result<std::string_view>&) {});
}

// Snapshots that are not released in time expire by themselves.
void TableReader::stop_readers() {
  client_.loop().refresh_now();
  for (auto& [index, reader] : readers_) reader.stop();
  client_.loop().run_for(kReaderStopWait,
                         [&] { return std::ranges::all_of(readers_, [](const auto& r) { return r.second.idle(); }); });
  readers_.clear();
}

// Leaves out the servers that keep failing, if the others satisfy the consistency level.
base::Result<std::vector<model::ServerId>> TableReader::choose_servers() {
  const auto& partition = *map_->find(position_);
  std::vector<model::ServerId> healthy, failing;
  std::set<uint32_t> healthy_slots, readable_slots;
  size_t slots = model::slot_count(partition);
  for (const auto& move : partition.moves)
    if (move.adds() && !model::answers_reads(model::find_assignment(partition, move.to)->state)) slots--;
  for (const auto& replica : partition.assignments) {
    if (!model::answers_reads(replica.state) || model::given_up(partition, replica.id)) continue;
    const bool usable = failures_[replica.server] < kFailuresBeforeSkip;
    (usable ? healthy : failing).push_back(replica.server);
    readable_slots.insert(replica.slot);
    if (usable) healthy_slots.insert(replica.slot);
  }
  const size_t needed = level_ == model::Level::all ? slots : level_ == model::Level::one ? 1 : slots / 2 + 1;
  if (healthy_slots.size() >= needed) {
    skipped_.insert(failing.begin(), failing.end());
    return healthy;
  }
  if (readable_slots.size() < needed)
    return base::fail(base::Code::no_quorum,
                      "too few replicas are available for --level " + std::string(to_string(level_)));
  for (const auto& server : failing) {
    failures_[server] = kFailuresBeforeSkip - 1;
    healthy.push_back(server);
  }
  return healthy;
}

base::Status TableReader::advance(SnapshotScan& scan) {
  auto status = scan.next();
  if (status || scan.server().name.empty()) return status;
  if (status.error().txnseq <= map_->txnseq.value) failures_[scan.server()]++;
  return base::fail(std::move(status).error().wrap("server " + scan.server().name));
}

base::Status TableReader::refresh_map() {
  TRY_ASSIGN(auto map, cluster_.map(map_->name));
  if (map->table != map_->table)
    return base::fail(base::Code::no_such_table, "table " + map_->name + " was dropped while it was being read");
  map_ = std::move(map);
  return base::ok();
}

}  // namespace cantle::backup
