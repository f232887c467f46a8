// Lists a cluster's tables and servers, for tools.
//
// A listing takes many reads, so a table or server can disappear during it. It is then left out. Any other error fails
// the listing, because a partial list would look complete.
//
// These functions run the event loop until they have their answer, so do not call them from a callback.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/client/metadata/md_client.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/sync_session.h"
#include "lib/control/proto/reshape/driver.h"

namespace cantle::client {

// Includes dropped tables whose servers have not released them yet.
base::Result<std::vector<std::string>> list_tables(coord::SyncSession& session, const coord::Layout& layout);
// no_such_table: also for a dropped table.
base::Result<MdClient::MapPtr> read_table_map(MdClient& md, const std::string& table, base::Duration timeout);
// The maps of those tables that still exist. `timeout` applies to each.
base::Result<std::vector<MdClient::MapPtr>> read_table_maps(MdClient& md, const std::vector<std::string>& tables,
                                                            base::Duration timeout);

base::Result<std::set<model::ServerId>> live_partds(coord::SyncSession& session, const coord::Layout& layout);
// What the driver of a split, merge or move sees. `read_map` is called after the servers' reports were read, so that
// the map is not older than they are. A leader record that cannot be read is left out.
base::Result<proto::World> read_world(coord::SyncSession& session, const coord::Layout& layout,
                                      const std::string& distribution,
                                      const std::function<base::Result<MdClient::MapPtr>()>& read_map);

// The values of a directory's children, by name. A missing directory is empty.
base::Result<std::map<std::string, std::string>> read_children(coord::SyncSession& session,
                                                               const std::string& directory);

// The same for a directory with one znode per server. It skips values that `parse` rejects; zkctl fsck reports those.
//   list_servers(session, layout.active(), coord::parse_active)  // the registered servers
//   list_servers(session, layout.infos(), coord::parse_info)     // all that have ever joined
template <class T>
base::Result<std::map<model::ServerId, T>> list_servers(coord::SyncSession& session, const std::string& directory,
                                                        base::Result<T> (*parse)(std::string_view)) {
  TRY_ASSIGN(const auto values, read_children(session, directory));
  std::map<model::ServerId, T> servers;
  for (const auto& [name, text] : values)
    if (auto value = parse(text)) servers.emplace(model::ServerId{name}, std::move(*value));
  return servers;
}

}  // namespace cantle::client
