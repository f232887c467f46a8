#include "cmd/zkctl/create/defaults.h"

#include <algorithm>

#include "lib/client/replica_choice.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/scale_options.h"
#include "lib/control/route/sizing.h"

namespace cantle::zkctl {
namespace {

constexpr const char* kSplitBytesMaxDefault = "16G";

base::Status add_redis_defaults(TableCreateFlags& flags) {
  if ((flags.has_keyspace && flags.keyspace != "hash") || (flags.has_replication && flags.replication != "quorum"))
    return base::fail(base::Code::usage, "--redis creates a quorum hash table; omit --keyspace and --replication");
  flags.keyspace = "hash";
  flags.replication = "quorum";
  flags.has_keyspace = flags.has_replication = true;
  // A later --option overrides this one.
  flags.options.insert(flags.options.begin(), std::string(model::kRedisFormatOption) + "=" + model::kRedisPagedValue);
  return base::ok();
}

// Servers that are down or dead count too, so that an outage never leaves a new table with fewer replicas.
base::Result<uint32_t> fitting_replicas(Tool& tool, const TableCreateFlags& flags) {
  if (!flags.servers.empty()) return static_cast<uint32_t>(split_list(flags.servers).size());
  TRY_ASSIGN(const auto nodes, tool.nodes());
  const auto servers = static_cast<uint32_t>(std::ranges::count_if(
      nodes, [](const auto& node) { return node.second.info && node.second.info->role == coord::Role::partd; }));
  if (servers == 0 || servers >= flags.replicas) return flags.replicas;
  return flags.replication == "quorum" ? 1 : servers;
}

}  // namespace

base::Result<TableCreateFlags> with_table_defaults(Tool& tool, TableCreateFlags flags) {
  if (flags.redis) TRY(add_redis_defaults(flags));
  if (!flags.has_replicas) {
    TRY_ASSIGN(flags.replicas, fitting_replicas(tool, flags));
  }
  if (flags.replication == "push") flags.options.insert(flags.options.begin(), "read_level=majority");
  flags.grows = true;
  return flags;
}

// An explicit bucket count stays as it is.
void add_growth_options(const TableCreateFlags& flags, model::ops::CreateTable& op) {
  op.options.try_emplace(model::kPlacementOption, model::kCopysetsValue);
  op.options.try_emplace(model::kSplitBytesMaxOption, kSplitBytesMaxDefault);
  if (op.keyspace == model::Keyspace::hash && flags.buckets == 0)
    op.options.try_emplace(model::kBucketsPerServerOption, std::to_string(route::kBucketsPerServerAdvised));
  if (op.keyspace == model::Keyspace::hash && flags.hash.empty() && op.options.contains(model::kRedisFormatOption))
    op.options.try_emplace(std::string(model::kHashOption), model::kSlotsHash);
  // An absent option means the same, and needs no newer cluster format.
  for (const char* name : {model::kPlacementOption, model::kSplitBytesMaxOption, model::kBucketsPerServerOption})
    if (const auto it = op.options.find(name); it != op.options.end() && it->second == model::default_option(name))
      op.options.erase(it);
}

void record_replica_choice(Tool& tool, const TableCreateFlags& flags, const model::ops::CreateTable& op) {
  if (op.replicas >= client::kReplicasDefault) return;
  const bool chosen = flags.has_replicas || !flags.servers.empty();
  // If this fails, zkctl status still reports the table once the cluster has grown.
  (void)client::write_replica_choice(tool.session(), tool.at(), op.name,
                                     chosen ? client::ReplicaChoice::chosen : client::ReplicaChoice::automatic);
}

}  // namespace cantle::zkctl
