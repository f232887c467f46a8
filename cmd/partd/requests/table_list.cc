#include "cmd/partd/requests/table_list.h"

#include "lib/common/model/access/policy.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::partd {

model::TablesReply list_tables(const Tables& tables, const std::set<std::string>& names, const rpc::Caller& caller) {
  model::TablesReply reply;
  for (const auto& name : names) {
    if (caller.table_scoped && !caller.principal->reads.contains(name)) continue;
    const auto map = tables.installed(name);
    if (!map || map->dropped) continue;
    reply.tables.push_back({name, std::string(to_string(map->replication)), std::string(to_string(map->keyspace)),
                            map->partitions.size(), model::default_ttl_ms(*map)});
  }
  return reply;
}

}  // namespace cantle::partd
