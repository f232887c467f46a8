// zkctl table undrop: creates a table with the definition of a dropped one, and copies its records out of the trash.
#pragma once

#include <cstdint>
#include <string>

#include "cmd/zkctl/cli/verb_list.h"
#include "cmd/zkctl/tool.h"

namespace cantle::zkctl::undrop {

struct UndropFlags {
  std::string table, as, timeout = "30s";
  uint32_t replicas = 0;  // 0: as many as the dropped table had
  bool accept_loss = false, force = false;
};

base::Result<int> table_undrop(Tool& tool, const UndropFlags& flags);

// Opens a table that a restore or undrop left incomplete.
base::Status accept_incomplete(Tool& tool, const std::string& table, base::Duration timeout);

void add_undrop_verb(cli::App& app, Verbs& verbs, UndropFlags& f);

}  // namespace cantle::zkctl::undrop
