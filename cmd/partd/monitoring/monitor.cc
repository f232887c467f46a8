#include "cmd/partd/monitoring/monitor.h"

#include "cmd/partd/service.h"
#include "cmd/partd/serving.h"
#include "lib/base/printable.h"
#include "lib/model/key_mapping.h"
#include "lib/wire/codec.h"

namespace cantle::partd {
namespace {

constexpr base::Duration kPruneLoadEvery = std::chrono::minutes(5);
constexpr size_t kKeyRangeCharactersMax = 120;

bool is_leaderless(const model::StatusPartition& replica) {
  if (replica.role == "leader") return replica.quorum->lease_ms == 0;
  return replica.state == "seeking" || (replica.role == "follower" && replica.quorum->doing != "follows");
}

void collect_replica(metrics::Scrape& scrape, const std::string& table, const model::StatusPartition& replica) {
  scrape.add("cantle_replicas", 1, {table, replica.state});
  scrape.raise("cantle_replication_lag_entries", replica.lag.value_or(0), {table});
  if (!replica.quorum) return;
  const auto& followers = replica.quorum->replicas;
  scrape.add("cantle_leaders", replica.role == "leader", {table});
  scrape.add("cantle_leaderless_replicas", is_leaderless(replica), {table});
  scrape.add("cantle_lagging_followers",
             std::count_if(followers.begin(), followers.end(), [](const auto& f) { return f.state != "joined"; }),
             {table});
}

void collect_status(metrics::Scrape& scrape, const model::StatusReply& status) {
  scrape.add("cantle_ready", status.ready);
  scrape.add("cantle_read_only", !status.read_only.empty());
  scrape.add("cantle_coordination_connected", status.coord == "connected");
  if (status.clock_offset_ms)
    scrape.add("cantle_clock_offset_seconds", static_cast<double>(*status.clock_offset_ms) / 1000);
  for (const auto& problem : status.problems) scrape.add("cantle_conditions", 1, {problem.kind});
  for (const auto& metric : metrics::catalog())
    for (const auto& count : status.counts)
      if (count.name == metric.status_count) scrape.add(metric.name, count.value);
  bool has_push_replica = false;
  for (const auto& table : status.tables)
    for (const auto& replica : table.partitions) {
      collect_replica(scrape, table.name, replica);
      has_push_replica = has_push_replica || (replica.lag && !replica.quorum);
    }
  scrape.add("cantle_replpush_missing", has_push_replica && status.pusher == "missing");
}

}  // namespace

Monitor::Monitor(io::Loop& loop, Service& service)
    : loop_(loop),
      service_(service),
      rpc_(service.server(), {"get", "scan", "put", "delete", "batch", "cas", "append", "incr"},
           std::bind_front(&LoadTracker::record, &load_)) {}

base::Status Monitor::start(const metrics::Flags& flags) {
  set_slow_ms(flags.slow_request_ms);
  service_.server().handle("partition.load",
                           [this](const rpc::Call&, const rpc::Responder& responder) { serve_load(responder); });
  prune_timer_.start(kPruneLoadEvery, kPruneLoadEvery);
  return endpoint_.listen(flags);
}

std::optional<model::PartitionLoad> Monitor::describe(const model::PartitionId& partition) const {
  const auto replica = service_.engine()->find(partition);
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
  scrape.add("cantle_journal_sync_duration_seconds", service_.executor().task_times(store::Lane::journal));
  scrape.add("cantle_index_write_duration_seconds", service_.executor().task_times(store::Lane::apply));
  if (service_.serving() == nullptr) return scrape.add("cantle_ready", false);
  collect_status(scrape, service_.serving()->status());
}

}  // namespace cantle::partd
