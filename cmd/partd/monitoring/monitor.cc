#include "cmd/partd/monitoring/monitor.h"

#include <algorithm>

#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/marks/fenced_tables.h"
#include "cmd/partd/service.h"
#include "cmd/partd/serving.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {
namespace {

constexpr base::Duration kPruneLoadEvery = std::chrono::minutes(5);
constexpr size_t kKeyRangeCharactersMax = 120;

bool is_leaderless(const model::StatusPartition& replica) {
  if (replica.role == "leader") return replica.quorum->lease_ms == 0;
  if (replica.role == "learner") return false;  // it has no vote; the voters report a missing leader
  return replica.state == "seeking" || (replica.role == "follower" && replica.quorum->doing != "follows");
}

// The target of a move is expected to lag until it has been bootstrapped.
bool is_move_target(const model::Metadata* map, const model::PartitionId& id, const model::ServerId& server) {
  const auto* partition = map != nullptr ? map->partitions.find(id) : nullptr;
  const auto* assignment = partition != nullptr ? model::find_assignment(*partition, server) : nullptr;
  return assignment != nullptr && !model::answers_reads(assignment->state);
}

void collect_replica(metrics::Scrape& scrape, const std::string& table, const model::Metadata* map,
                     const model::StatusPartition& replica) {
  scrape.add("cantle_replicas", 1, {table, replica.state});
  if (!replica.quorum) return scrape.raise("cantle_replication_lag_entries", replica.lag.value_or(0), {table});
  size_t lagging = 0;
  auto slowest = replica.end.lsn;
  for (const auto& follower : replica.quorum->replicas) {
    if (is_move_target(map, replica.id, follower.server)) continue;
    lagging += follower.state != "joined" ? 1 : 0;
    slowest = std::min(slowest, follower.acked);
  }
  scrape.raise("cantle_replication_lag_entries", replica.end.lsn.value - slowest.value, {table});
  scrape.add("cantle_leaders", replica.role == "leader", {table});
  scrape.add("cantle_leaderless_replicas", is_leaderless(replica), {table});
  scrape.add("cantle_lagging_followers", lagging, {table});
}

void collect_verdict(metrics::Scrape& scrape, const model::StatusReply& status) {
  scrape.add("cantle_unfit", status.verdict.clock == model::ClockState::wrong, {"clock-wrong"});
  scrape.add("cantle_unfit", status.verdict.clock == model::ClockState::unconfirmed, {"clock-unconfirmed"});
  scrape.add("cantle_unfit", status.verdict.disk_full, {"disk-full"});
  scrape.add("cantle_unfit", status.verdict.cut_off, {"cut-off"});
  scrape.add("cantle_unfit", status.verdict.slow, {"slow"});
  scrape.add("cantle_unfit", status.verdict.memory_short, {"memory-short"});
  scrape.add("cantle_unreachable_peers", status.unreachable.size());
}

void collect_status(metrics::Scrape& scrape, const model::StatusReply& status, const Tables& tables) {
  collect_verdict(scrape, status);
  scrape.add("cantle_ready", status.ready);
  scrape.add("cantle_read_only", !status.read_only.empty());
  scrape.add("cantle_coordination_connected", status.coord == "connected");
  if (status.clock_offset_ms)
    scrape.add("cantle_clock_offset_seconds", static_cast<double>(*status.clock_offset_ms) / 1000);
  for (const auto& problem : status.problems) scrape.add("cantle_conditions", 1, {problem.kind});
  for (const auto& metric : metrics::catalog())
    for (const auto& count : status.counts)
      if (count.name == metric.status_count) scrape.add(metric.name, count.value);
  for (const auto& count : status.counts)
    if (count.name == "txn_oldest_lock_ms")
      scrape.add("cantle_txn_oldest_lock_seconds", static_cast<double>(count.value) / 1000);
  bool has_push_replica = false;
  for (const auto& table : status.tables)
    for (const auto& replica : table.partitions) {
      collect_replica(scrape, table.name, tables.installed(table.name).get(), replica);
      has_push_replica = has_push_replica || (replica.lag && !replica.quorum);
    }
  scrape.add("cantle_replpush_missing", has_push_replica && status.pusher == "missing");
}

}  // namespace

Monitor::Monitor(io::Loop& loop, Service& service)
    : loop_(loop),
      service_(service),
      rpc_(service.server(), metrics::slow_log_methods(), std::bind_front(&LoadTracker::record, &load_)) {}

base::Status Monitor::start(const metrics::Flags& flags) {
  set_slow_ms(flags.slow_request_ms);
  service_.server().handle(kRpc.partition_load,
                           [this](const rpc::Call&, const rpc::Responder& responder) { serve_load(responder); });
  jobs_.emplace(loop_, *service_.session(), service_.layout()).start(service_.server(), !flags.listen.empty());
  prune_timer_.start(kPruneLoadEvery, kPruneLoadEvery);
  return endpoint_.listen(flags);
}

std::optional<model::PartitionLoad> Monitor::describe(const model::PartitionId& partition) const {
  const auto replica = service_.engine()->replicas().find(partition);
  const auto map = replica ? service_.serving()->tables().by_uuid(replica->table) : nullptr;
  if (!map) return std::nullopt;
  auto keys = model::key_mapping(*map).describe(replica->interval);
  if (const auto shown = base::first_characters(keys, kKeyRangeCharactersMax); shown.size() < keys.size())
    keys = std::string(shown) + "...";
  return model::PartitionLoad{partition, map->name, replica->region, keys};
}

void Monitor::serve_load(const rpc::Responder& responder) {
  if (service_.serving() == nullptr) return responder.fail({base::Code::unavailable, "starting"});
  const auto now_us = static_cast<uint64_t>(loop_.refresh_now().since_boot / std::chrono::microseconds(1));
  responder.ok(wire::encode(model::LoadReply{service_.identity()->incarnation, now_us, load_.partitions()}));
}

void Monitor::collect(metrics::Scrape& scrape) {
  rpc_.collect(scrape);
  load_.collect(scrape);
  jobs_->collect(scrape);
  scrape.add("cantle_journal_sync_duration_seconds", service_.executor().task_times(store::Lane::journal));
  scrape.add("cantle_index_write_duration_seconds", service_.executor().task_times(store::Lane::apply));
  if (service_.serving() == nullptr) return scrape.add("cantle_ready", false);
  const auto status = service_.serving()->status();
  collect_status(scrape, status, service_.serving()->tables());
  const auto fenced = marks::fenced_tables(*service_.engine(), service_.serving()->tables()).tables;
  for (const auto& table : status.tables)
    scrape.add("cantle_table_fenced", std::ranges::count(fenced, table.uuid) > 0,
               {table.name, jobs_->is_mirrored(table.name) ? "true" : "false"});
}

}  // namespace cantle::partd
