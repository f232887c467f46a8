#include "cmd/zkctl/explain_fields.h"

#include <algorithm>

namespace cantle::zkctl {
namespace {

void add_or_null(daemon::Json& json, std::string_view name, std::optional<uint64_t> number) {
  number ? json.member(name, *number) : json.key(name).null();
}
void add_or_null(daemon::Json& json, std::string_view name, const std::string& text) {
  text.empty() ? json.key(name).null() : json.member(name, text);
}

// Log entries that `replica` has not acknowledged. The leader also knows this for a follower that is down.
std::optional<uint64_t> lag_behind(const model::StatusPartition* leader, const model::Assignment& replica) {
  if (leader == nullptr || !leader->quorum) return std::nullopt;
  if (leader->assignment == replica.id) return 0;
  for (const auto& follower : leader->quorum->replicas)
    if (follower.server == replica.server)
      return leader->end.lsn.value - std::min(follower.acked, leader->end.lsn).value;
  return std::nullopt;
}

void add_replica_fields(daemon::Json& json, const model::StatusPartition& replica) {
  json.member("role", replica.role).member("status", replica.state);
  json.member("end_lsn", replica.end.lsn.value).member("applied_lsn", replica.applied.value);
  if (!replica.quorum) return;
  json.member("commit_lsn", replica.quorum->commit.value).member("epoch", replica.quorum->epoch.value);
  add_or_null(json, "leader", replica.quorum->leader.name);
}

}  // namespace

void add_partition_fields(Tool& tool, daemon::Json& json, const model::Metadata& map, const model::Partition& partition,
                          const Nodes& nodes, const Partds& partds, bool fenced) {
  const auto reach = reach_of(tool, map, partition, nodes, partds);
  const auto* leading = model::find_assignment(partition, reach.leader);
  const auto* leader = leading != nullptr ? copy_of(partds, partition, *leading) : nullptr;
  json.member("table", map.name).member("partition", to_string(partition.id)).member("region", partition.region.value);
  json.bytes("begin", partition.interval.begin).bytes("end", partition.interval.end);
  json.member("state", name_of(partition.state));
  json.member("readable", reach.reads >= model::Level::majority)
      .member("writable", !fenced && reach.writes >= model::Level::majority);
  std::optional<uint64_t> epoch, max_lag;
  json.key("replicas").array();
  for (const auto& assignment : partition.assignments) {
    const auto node = nodes.find(assignment.server);
    json.object().member("server", assignment.server.name).member("slot", assignment.slot);
    json.member("state", name_of(assignment.state)).member("live", node != nodes.end() && node->second.live());
    const auto lag = lag_behind(leader, assignment);
    add_or_null(json, "lag", lag);
    if (lag) max_lag = std::max(max_lag.value_or(0), *lag);
    if (const auto* replica = copy_of(partds, partition, assignment)) {
      add_replica_fields(json, *replica);
      if (replica->quorum) epoch = std::max<uint64_t>(epoch.value_or(0), replica->quorum->epoch.value);
    }
    json.end();
  }
  json.end();
  add_or_null(json, "leader", reach.leader.name);
  add_or_null(json, "epoch", epoch);
  add_or_null(json, "lag", max_lag);
}

void add_server_fields(daemon::Json& json, const model::StatusReply& status) {
  json.member("ready", status.ready).member("read_only", status.read_only).member("pusher", status.pusher);
  json.key("replicas").array();
  for (const auto& table : status.tables)
    for (const auto& replica : table.partitions) {
      json.object().member("table", table.name).member("partition", to_string(replica.id));
      add_replica_fields(json.member("region", replica.region.value), replica);
      json.end();
    }
  json.end();
}

void add_operation_fields(daemon::Json& json, const OpEntry& operation) {
  json.member("table", operation.table).member("region", operation.region.value).member("what", operation.what);
  json.member("phase", operation.phase).member("driver", operation.driver);
}

}  // namespace cantle::zkctl
