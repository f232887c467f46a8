// The consistency level of a request that does not specify one: the table options read_level and write_level.
#pragma once

#include "lib/common/model/map/metadata.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::model {

// The table's read_level. If that is unset: linearizable for a quorum table, `push_default` for a push table.
inline Level default_read_level(const Metadata& table, Level push_default) {
  if (const auto set = table.options.find("read_level"); set != table.options.end())
    return set->second == "one" ? Level::one : Level::majority;
  return table.replication == Replication::quorum ? Level::linearizable : push_default;
}

// The table's write_level, or majority. A quorum table always commits on a majority.
inline Level default_write_level(const Metadata& table) {
  const auto set = table.options.find("write_level");
  if (set == table.options.end() || table.replication == Replication::quorum) return Level::majority;
  return set->second == "one" ? Level::one : set->second == "all" ? Level::all : Level::majority;
}

}  // namespace cantle::model
