// The subcommands for disk space and stored formats.
#pragma once

#include "cmd/zkctl/cli/verb_list.h"
#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

struct StorageFlags {
  std::string table;   // name or UUID; empty: all
  std::string server;  // empty: every partition server that is not marked dead
  bool accept_loss = false;
  std::string timeout = "10m";
};

base::Result<int> table_size(Tool& tool, const StorageFlags& flags);
base::Result<int> trash_list(Tool& tool, const StorageFlags& flags);
base::Result<int> trash_purge(Tool& tool, const StorageFlags& flags);
base::Result<int> node_compact(Tool& tool, const StorageFlags& flags);
base::Result<int> upgrade(Tool& tool, const StorageFlags& flags);

void add_storage_verbs(cli::App& app, Verbs& verbs, StorageFlags& f);

}  // namespace cantle::zkctl
