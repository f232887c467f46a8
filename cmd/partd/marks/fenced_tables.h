// Lists the tables that this server closes to ordinary writers (lib/common/model/fence.h).
#pragma once

#include <map>

#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/tables.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/timeline.h"

namespace cantle::partd::marks {

// Whether each table is closed. Followers are left out, because their fences may be outdated.
inline std::map<model::TableUuid, bool> fence_states(store::Engine& engine, const Tables& tables) {
  std::map<model::TableUuid, bool> closed;
  for (const auto& replica : tables.copies()) {
    const auto map = tables.installed(replica.table);
    if (!map || map->dropped || map->table != replica.copy.table) continue;
    const bool logged = map->replication == model::Replication::quorum;
    if (logged && (replica.role != "leader" || replica.state != "serving")) continue;
    closed[map->table] |= model::is_closed(
        model::effective_fence(logged ? engine.replicas().fence(replica.copy.partition) : 0, starts_closed(*map)));
  }
  return closed;
}

inline model::FencedTables fenced_tables(store::Engine& engine, const Tables& tables) {
  model::FencedTables fenced;
  for (const auto& [table, closed] : fence_states(engine, tables))
    if (closed) fenced.tables.push_back(table);
  return fenced;
}

}  // namespace cantle::partd::marks
