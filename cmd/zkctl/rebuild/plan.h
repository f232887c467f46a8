// Derives a cluster's coordination data from the inventories of its servers. Pure.
//
// Invariants
//   * No table gets a map older than one that any server has seen committed.
//   * A table's new epoch is above all its epochs in the inventories, with a margin for lost servers.
//   * The epoch is on a new timeline if the table may have lost writes. Its leaders then record that in the map.
//   * Servers keep their numbers. A lost server gets a new one, so its old directory can never rejoin.
#pragma once

#include <map>
#include <set>

#include "cmd/zkctl/rebuild/inventory.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::rebuild {

constexpr uint64_t kEpochMargin = 1'000'000;
constexpr uint64_t kTimelineEpochMargin = 10'000;  // a timeline has about a million epochs
constexpr uint32_t kServerNumberMargin = 1000;

struct PlanOptions {
  std::set<model::ServerId> lost;
  std::set<model::TxnId> chosen;  // resolves ambiguous maps
  bool new_timeline = false;      // the data directories are old copies
  base::WallMs now = 0;           // for new timelines
  uint64_t random = 0;
};

struct TablePlan {
  wire::MetadataFile file;
  bool dropped = false;
  std::vector<model::ServerId> metadata_servers;
  std::map<model::Region, model::Voters> voters;  // quorum tables
  model::Epoch epoch{};
};

struct ServerPlan {
  coord::NodeInfo info;
  std::string instance;
};

struct Plan {
  coord::Format format;
  model::Epoch epoch;  // of the tables on timeline 0
  uint32_t last_server_number = 0;
  std::map<model::ServerId, ServerPlan> servers;
  std::vector<TablePlan> tables;
  std::vector<std::string> warnings;
};

base::Result<Plan> make_plan(const std::vector<Inventory>& inventories, const PlanOptions& options);

}  // namespace cantle::rebuild
