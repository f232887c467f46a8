#include "cmd/partc/top/rates.h"

namespace cantle::partc {
namespace {

void add_server_rates(std::map<model::PartitionId, PartitionRate>& rates, const model::ServerId& server,
                      const model::LoadReply& before, const model::LoadReply& after) {
  if (before.incarnation != after.incarnation || after.clock_us <= before.clock_us) return;
  const double seconds = static_cast<double>(after.clock_us - before.clock_us) / 1e6;
  const auto per_second = [&](uint64_t count) { return static_cast<double>(count) / seconds; };
  std::map<model::PartitionId, model::PartitionLoad> earlier;
  for (const auto& load : before.partitions) earlier[load.id] = load;
  for (const auto& load : after.partitions) {
    auto& old = earlier[load.id];
    // The counters restart when a replica leaves the server and comes back.
    if (load.reads < old.reads || load.writes < old.writes || load.bytes < old.bytes || load.time_us < old.time_us)
      old = {};
    const double reads = per_second(load.reads - old.reads), writes = per_second(load.writes - old.writes);
    if (reads + writes == 0) continue;
    auto& rate = rates[load.id];
    rate.id = load.id;
    rate.table = load.table;
    rate.keys = load.keys;
    rate.region = load.region;
    rate.reads += reads;
    rate.writes += writes;
    rate.bytes += per_second(load.bytes - old.bytes);
    rate.time_us += per_second(load.time_us - old.time_us);
    if (reads + writes <= rate.busiest_requests) continue;
    rate.busiest = server;
    rate.busiest_requests = reads + writes;
  }
}

}  // namespace

std::vector<PartitionRate> rates_between(const LoadSample& before, const LoadSample& after) {
  std::map<model::PartitionId, PartitionRate> rates;
  for (const auto& [server, reply] : after)
    if (before.contains(server)) add_server_rates(rates, server, before.at(server), reply);
  std::vector<PartitionRate> list;
  list.reserve(rates.size());
  for (auto& [id, rate] : rates) list.push_back(std::move(rate));
  return list;
}

}  // namespace cantle::partc
