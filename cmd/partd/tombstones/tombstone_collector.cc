#include "cmd/partd/tombstones/tombstone_collector.h"

#include <algorithm>
#include <set>

#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

using base::Code;
namespace tombstones = proto::tombstones;

namespace {

constexpr base::Duration kCollectTick = std::chrono::milliseconds(500);
constexpr base::Duration kTickPerReplica = std::chrono::milliseconds(1);  // bounds the cost with many replicas
constexpr base::Duration kSyncTimeout = std::chrono::seconds(2);
// Above this density, tombstones are collected early. It bounds both their share of a scan and the rows that
// collection reads for each of them.
constexpr uint64_t kRecordsPerTombstone = 8;
// Queue libraries watch absent keys all the time, so a longer hold would turn off early collection for them.
constexpr base::Duration kRedisStampHold = std::chrono::minutes(10);

}  // namespace

void TombstoneCollector::start(rpc::Server& server, std::function<base::Duration()> page_pause,
                               std::optional<base::Duration> early_grace) {
  early_grace_ = early_grace;
  page_pause_ = std::move(page_pause);
  server.handle(kRpc.horizon_sync, [this](const rpc::Call& call, const rpc::Responder& responder) {
    const auto reply = serve_sync(call.params);
    reply ? responder.ok(wire::encode(*reply)) : responder.fail(reply.error());
  });
  tick_timer_.start(kCollectTick);
}

void TombstoneCollector::hold_for_stamp(const model::PartitionId& partition, base::Duration time) {
  const auto tenure = engine_.replicas().find(partition);
  const auto map = tenure ? tables_.by_uuid(tenure->table) : nullptr;
  if (map && map->options.contains(model::kRedisFormatOption)) time = std::min(time, kRedisStampHold);
  holds_.add(partition, engine_.replicas().visible(partition), loop_.now(), time);
}

void TombstoneCollector::report(model::StatusReply& reply) const {
  const auto rounds =
      std::count_if(jobs_.begin(), jobs_.end(), [](const auto& j) { return j.second->collection.in_round(); });
  reply.counts.push_back({"tombstones_collected", collected_});
  reply.counts.push_back({"tombstone_rounds", static_cast<uint64_t>(rounds)});
}

std::optional<TombstoneCollector::Replica> TombstoneCollector::eligible(const model::PartitionId& partition) const {
  if (stopped_) return std::nullopt;
  const auto tenure = engine_.replicas().find(partition);
  const auto map = tenure && tenure->whole ? tables_.by_uuid(tenure->table) : nullptr;
  const auto* p = map && !map->dropped ? map->find(partition) : nullptr;
  if (p == nullptr || model::find_assignment(*p, tenure->id.assignment) == nullptr) return std::nullopt;
  const std::chrono::seconds grace(model::number_option(*map, "tombstone_grace"));
  if (grace.count() == 0) return std::nullopt;
  Replica replica{partition, p->min_txnseq, p->interval, tenure->mode == store::LogMode::quorum, {}, grace};
  replica.may_collect_early = replica.quorum && !map->options.contains("tombstone_grace");
  if (replica.quorum) return replica;
  if (p->state != model::PartitionState::active || !p->moves.empty() || push_.machine().heal(partition) != 0)
    return std::nullopt;
  for (const auto& a : p->assignments) {
    if (a.state != model::AssignmentState::available) return std::nullopt;
    if (a.id != tenure->id.assignment) replica.peers.push_back(a.server);
  }
  return replica;
}

TombstoneCollector::JobPtr TombstoneCollector::job_for(const model::PartitionId& partition) {
  const auto replica = eligible(partition);
  if (!replica) {
    jobs_.erase(partition);
    return nullptr;
  }
  auto& job = jobs_[partition];
  if (!job || job->replica != *replica)
    job = std::make_shared<Job>(Job{*replica, {replica->quorum, replica->peers.size(), loop_.now()}});
  return job;
}

tombstones::View TombstoneCollector::view_of(const Replica& replica) const {
  const auto& state = engine_.replicas().tombstone_state(replica.partition);
  const bool early = replica.may_collect_early && std::ranges::binary_search(with_many_, replica.partition);
  return {.now = loop_.now(),
          .wall = push_.safe_time(),
          .grace = replica.grace,
          .has_tombstones = std::binary_search(with_tombstones_.begin(), with_tombstones_.end(), replica.partition),
          .floor = state.floor,
          .horizon = state.horizon.at(replica.keys),
          .applied = engine_.replicas().applied(replica.partition).value_or(model::LogPoint{}).lsn,
          .mark = state.mark,
          .mark_ms = state.mark_ms,
          .early_grace = early ? early_grace_ : std::nullopt,
          .oldest_stamp = honors_holds_ ? holds_.oldest(replica.partition) : std::nullopt};
}

bool TombstoneCollector::lacks_space() const {
  const auto status = engine_.status();
  return status.read_only || tombstones::is_space_short(status.disk.free, status.disk.total) ||
         tombstones::is_space_short(status.index.disk_free, status.index.disk_total);
}

void TombstoneCollector::tick() {
  with_tombstones_ = engine_.sweeper().with_tombstones();
  with_many_ = with_tombstones_.empty() ? with_tombstones_ : engine_.sweeper().with_tombstone_per(kRecordsPerTombstone);
  holds_.expire(loop_.now());
  honors_holds_ = holds_.empty() || with_many_.empty() || !lacks_space();
  std::set<model::PartitionId> partitions(with_tombstones_.begin(), with_tombstones_.end());
  for (const auto& [partition, job] : jobs_) partitions.insert(partition);
  for (const auto& partition : partitions)
    if (const auto job = job_for(partition)) step(job, tombstones::Tick{});
  tick_timer_.start(kCollectTick + kTickPerReplica * std::ssize(partitions));
}

void TombstoneCollector::step(const JobPtr& job, const tombstones::Input& input) {
  for (const auto& effect : job->collection.step(view_of(job->replica), input))
    std::visit([&](const auto& e) { this->perform(job, e); }, effect);
}

void TombstoneCollector::answer(const JobPtr& job, const tombstones::Input& input) {
  if (job_for(job->replica.partition) == job) step(job, input);
}

void TombstoneCollector::perform(const JobPtr& job, const tombstones::StoreFloor& e) {
  push_.input(push::VersionSeen{e.version});
  save(job, [e](model::TombstoneState& state) { state.floor = std::max(state.floor, e.version); });
}

void TombstoneCollector::perform(const JobPtr& job, const tombstones::StoreHorizon& e) {
  save(job, [e, r = job->replica](model::TombstoneState& state) {
    state.raise({{{r.keys, e.version}}, r.txnseq}, r.keys);
  });
}

void TombstoneCollector::perform(const JobPtr& job, const tombstones::StoreMark& e) {
  save(job, [e](model::TombstoneState& state) {
    state.mark = e.lsn;
    state.mark_ms = e.wall;
  });
}

void TombstoneCollector::save(const JobPtr& job, store::Sweeper::TombstoneChange change) {
  const auto saved = lifetime_.guard([this, job](const base::Status& s) {
    push_.replica_changed(job->replica.partition);
    s ? answer(job, tombstones::Stored{}) : answer(job, tombstones::Failed{});
  });
  engine_.sweeper().change_state(job->replica.partition, std::move(change), saved);
}

void TombstoneCollector::perform(const JobPtr& job, const tombstones::Scan& e) {
  if (scans_.empty()) scan_timer_.start(page_pause_());
  scans_.emplace_back(job, e);
}

void TombstoneCollector::scan_next() {
  while (!scans_.empty() && job_for(scans_.front().first->replica.partition) != scans_.front().first)
    scans_.pop_front();
  if (scans_.empty()) return;
  const auto job = scans_.front().first;
  const auto scan = scans_.front().second;
  const bool erase = scan.purpose == tombstones::Scan::Purpose::erase;
  // The grace period of an expired record counts from its expiry, not from its version.
  const auto grace_ms = static_cast<uint64_t>(base::to_ms(job->replica.grace));
  const auto select = [scan, grace_ms, by_lsn = job->replica.quorum, wall = push_.safe_time()](std::string_view,
                                                                                               const store::Found& f) {
    const bool waits = !scan.early && scan.purpose != tombstones::Scan::Purpose::verify;
    if (waits && f.expires_ms != 0 && f.expires_ms + grace_ms > wall) return false;
    // The bound of a quorum scan is an LSN on any timeline.
    return scan.selects(by_lsn ? model::quorum_version({}, model::quorum_lsn(f.version)) : f.version, f.deleted);
  };
  const auto scanned = lifetime_.guard([this, job, erase](base::Result<store::SweepPage> page) {
    scans_.pop_front();
    if (!scans_.empty()) scan_timer_.start(page_pause_());
    if (!page) return answer(job, tombstones::Failed{});
    if (erase) collected_ += page->rows.size();
    answer(job, tombstones::Scanned{std::move(page->rows), std::move(page->next)});
  });
  engine_.sweeper().sweep(job->replica.partition, {scan.from, select, erase}, scanned);
}

void TombstoneCollector::perform(const JobPtr& job, const tombstones::Sync& e) {
  const auto& replica = job->replica;
  const model::HorizonSync request{replica.partition, replica.txnseq, e.target, e.rows};
  rpc::call(links_, replica.peers[e.peer], kRpc.horizon_sync, request, kSyncTimeout,
            lifetime_.guard([this, job, peer = e.peer](const base::Result<model::HorizonSyncReply>& reply) {
              reply ? answer(job, tombstones::Synced{peer, *reply}) : answer(job, tombstones::Failed{});
            }));
}

base::Result<model::HorizonSyncReply> TombstoneCollector::serve_sync(std::string_view params) {
  TRY_ASSIGN(auto request, wire::decode<model::HorizonSync>(params));
  auto& rows = request.rows;
  if (rows.size() > store::kSweepPageRows)
    return base::fail(Code::too_large, "more than " + std::to_string(store::kSweepPageRows) + " rows");
  if (std::any_of(rows.begin(), rows.end(), [&](const auto& row) { return row.version > request.target; }))
    return base::fail(Code::invalid, "a row is newer than the target horizon");
  const auto job = job_for(request.partition);
  if (!job || job->replica.quorum || job->replica.txnseq != request.txnseq)
    return base::fail(Code::unavailable, "no push replica here is ready to collect under that map; retry later");

  const auto& state = engine_.replicas().tombstone_state(request.partition);
  std::erase_if(rows, [&](const auto& row) { return row.version <= state.horizon.at(row.key); });
  std::vector<store::Offer> offers;
  for (const auto& row : rows) offers.push_back({row.key, row.version});
  TRY_ASSIGN(const auto lacking, engine_.readers().lacking(request.partition, offers));
  // Anti-entropy does not copy the tombstone of an absent key, so the round could wait for it forever.
  std::string missing;
  for (const uint32_t i : lacking)
    if (rows[i].deleted && rows[i].version <= state.floor)
      wire::append_record(missing,
                          {model::Op::del, rows[i].key, "", rows[i].version, 0, 0, 0, rows[i].expires_ms.value_or(0)});
  const model::Interval no_keys{"-", "-"};
  if (!missing.empty())
    TRY(engine_.integrity().replace(request.partition, no_keys, std::move(missing), [](const base::Status&) {}));
  // Replication may never deliver a record below the floor: it is dropped if it comes from an ended partition's log.
  const auto is_old_record = [&](uint32_t i) { return !rows[i].deleted && rows[i].version <= state.floor; };
  if (const auto old = std::find_if(lacking.begin(), lacking.end(), is_old_record); old != lacking.end())
    repair_.fetch_missing(request.partition, rows[*old].key);

  step(job, tombstones::Asked{request.target});
  const auto view = view_of(job->replica);
  return model::HorizonSyncReply{job->collection.verified(view), view.horizon, lacking.empty()};
}

}  // namespace cantle::partd
