// Detects that a table was dropped and created again while it was being scanned.
#pragma once

#include "lib/client/client.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::client {

// Call it when a page arrives. `uuid` and `keyspace` are from the map by which the caller decodes the
// keys. A first page may come from a new table with the same kind of keys; any other change is a conflict.
inline base::Status check_scanned_table(const Client& client, const std::string& table, const model::TableUuid& uuid,
                                        model::Keyspace keyspace, bool first_page) {
  const auto now = client.map_in_hand(table);
  if (!now || now->table == uuid) return base::ok();
  if (first_page && model::dimensions(now->keyspace) == model::dimensions(keyspace)) return base::ok();
  return base::fail(base::Code::conflict, "table " + table + " was created again with keyspace " +
                                              std::string(to_string(now->keyspace)) + "; start the scan again");
}

}  // namespace cantle::client
