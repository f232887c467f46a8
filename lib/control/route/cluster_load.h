// ClusterLoad: what all tables together put on each server, so that one table can be planned against the rest.
//
// Replicas count where they will be once the stored goals are reached. A distribution group counts as one table, its
// primary, with the sizes of all its members. Sizes are in KiB.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "lib/control/route/group.h"

namespace cantle::route {

struct Load {
  int64_t replicas = 0, leaders = 0, kib = 0;
  void add(const Load& other, int64_t times = 1) {
    replicas += times * other.replicas;
    leaders += times * other.leaders;
    kib += times * other.kib;
  }
  friend bool operator==(const Load&, const Load&) = default;
};

// What the running servers report.
struct Sizes {
  std::map<model::PartitionId, int64_t> partitions;  // the largest replica
  std::map<model::ServerId, int64_t> room;           // see room_of(); absent: unlimited
  friend bool operator==(const Sizes&, const Sizes&) = default;
};
// How much a plan may add to a disk: half of the free space above a margin. A server that was relieved of replicas
// because it was full therefore does not get enough of them back to fill up again.
int64_t room_of(uint64_t total_bytes, uint64_t free_bytes);

// The rest of the cluster as one table sees it. The default is a cluster without other tables or data.
struct Background {
  std::map<model::ServerId, Load> servers = {};  // from the other tables
  std::map<uint32_t, Load> totals = {};          // the same by replica count, counting each partition once
  std::map<model::ServerId, int64_t> room = {};
  std::vector<int64_t> sizes = {};  // of the table's own partitions, in key order; missing ones are 0
  bool complete = true;             // false: a map or size is unknown, so nothing moves for the sake of other tables
};

class ClusterLoad {
 public:
  // Without `sizes`, every partition counts as empty. `complete`: no table is missing from `tables`.
  ClusterLoad(const Maps& tables, const std::optional<Sizes>& sizes, bool complete = true);

  // `table` need not exist yet.
  Background background(const model::TableUuid& table) const;
  // Records a plan that is being committed.
  void replace(const model::TableUuid& table, std::map<model::ServerId, Load> servers);
  Load on(const model::ServerId& server) const;
  Load on(const model::ServerId& server, const model::TableUuid& table) const;

 private:
  struct TableLoad {
    uint32_t replicas = 0;
    Load total;
    std::map<model::ServerId, Load> servers;
    std::vector<int64_t> sizes;
  };
  void add_table(const model::Metadata& map, std::vector<int64_t> sizes);

  std::map<model::TableUuid, TableLoad> tables_;
  Background all_;
};

}  // namespace cantle::route
