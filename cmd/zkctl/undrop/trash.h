// Finds a dropped table and its replicas in the servers' trash.
#pragma once

#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"
#include "cmd/zkctl/undrop/sources.h"

namespace cantle::zkctl::undrop {

struct Trashed {
  model::TableUuid uuid{};
  coord::DroppedTable table{};
  std::vector<Source> replicas{};
  std::string silent{};   // the servers that did not answer, each with the reason
  std::string crowded{};  // the servers that may lack the space for a second copy
};

// `table` is a name or a UUID. no_such_table: it is not in the trash; conflict: several tables there had this name.
base::Result<Trashed> find_in_trash(Tool& tool, const std::string& table, base::Duration timeout);

}  // namespace cantle::zkctl::undrop
