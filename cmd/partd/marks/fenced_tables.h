// Lists the tables that this server closes to ordinary writers (lib/model/fence.h).
#pragma once

#include <set>

#include "cmd/partd/tables.h"
#include "lib/model/fence.h"
#include "lib/model/timeline.h"

namespace cantle::partd::marks {

// Followers are left out, because their fences may be outdated.
inline model::FencedTables fenced_tables(store::Engine& engine, const Tables& tables) {
  std::set<model::TableUuid> fenced;
  for (const auto& replica : tables.copies()) {
    const auto map = tables.installed(replica.table);
    if (!map || map->dropped || map->table != replica.copy.table) continue;
    const bool logged = map->replication == model::Replication::quorum;
    if (logged && (replica.role != "leader" || replica.state != "serving")) continue;
    if (model::is_closed(
            model::effective_fence(logged ? engine.fence(replica.copy.partition) : 0, starts_closed(*map))))
      fenced.insert(map->table);
  }
  return {{fenced.begin(), fenced.end()}};
}

}  // namespace cantle::partd::marks
