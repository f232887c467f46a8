// Where to split, and onto which servers.
#pragma once

#include <string>
#include <vector>

#include "cmd/splitter/cluster.h"
#include "cmd/splitter/split_plan.h"

namespace cantle::splitter {

// Of what is begun: how it is followed.
struct FollowFlags {
  bool dry_run = false, no_wait = false, progress = false;
  std::string timeout;  // how long to wait; empty: for ever
};

struct SplitFlags : FollowFlags {
  std::string table, partition;
  std::string at;                      // a key or point; empty: the median by bytes
  std::vector<std::string> low, high;  // servers in slot order; empty: the parent's
  std::string data_dir;                // sample here instead of asking a server
  std::string index_dir;
  std::string file;  // apply: the plan
};

// Sets a missing flags.partition to the one that contains flags.at.
base::Status default_partition(Cluster& cluster, SplitFlags& flags);

// The split as it would be committed: checked as far as it can be checked before. Refusals
//   conflict   the partition is being split or moved, a server is not there
//   invalid    the point is not inside; the partition cannot be split, with the reason (S50)
// The children of a quorum table begin where their parent stands; those that are to be elsewhere are moved when it is
// split, and until then stand in the same slots as far as they can.
struct SplitMade {
  client::SplitPlan plan;
  std::vector<model::ServerId> low, high;  // where they are moved; empty: nowhere
  std::string coordinates{};               // of the split point in a spatial table
};
base::Result<SplitMade> make_plan(Cluster& cluster, const SplitFlags& flags);
// Of a plan that was made earlier: are the servers there?
base::Status check_servers(Cluster& cluster, const model::Metadata& map, const model::Partition& parent,
                           const model::ops::SplitPartition& split);

}  // namespace cantle::splitter
