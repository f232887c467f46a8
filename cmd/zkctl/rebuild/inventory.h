// Inventory: what zkctl rebuild needs from the data directory of one stopped server. It holds no records.
#pragma once

#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/coord/layout.h"

namespace cantle::rebuild {

struct KnownTable {
  model::TableUuid uuid;
  model::TxnSeq seen;             // the newest map known to be committed; may lag
  model::TxnId seen_txnid;        // metadata servers only
  std::vector<std::string> maps;  // metadata servers only: the newest ones, committed or not
  CANTLE_FIELDS(uuid, seen, seen_txnid, maps)
};

struct HeldReplica {
  model::TableUuid table;
  model::AssignmentId assignment;
  model::LogToken end;  // of a quorum log
  model::Epoch epoch;   // the highest used or promised
  bool intact = true;
  CANTLE_FIELDS(table, assignment, end, epoch, intact)
};

struct Inventory {
  model::ServerId server;
  coord::Role role = coord::Role::partd;
  model::ClusterUuid cluster;
  uint32_t format = 1;
  model::ServerNumber number;
  std::string instance;
  std::vector<KnownTable> tables;
  std::vector<HeldReplica> replicas;
  CANTLE_FIELDS(server, role, cluster, format, number, instance, tables, replicas)
};

// An empty `index_dir` means the default. conflict: the server is running.
base::Result<Inventory> take_inventory(const std::string& data_dir, const std::string& index_dir);
base::Status save_inventory(const Inventory& inventory, const std::string& path);
// Reads a saved inventory or a data directory.
base::Result<Inventory> load_inventory(const std::string& path);

}  // namespace cantle::rebuild
