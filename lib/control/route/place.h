// Placement of a single partition, which considers the load from all tables. planner.h balances whole tables.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/map/partition.h"

namespace cantle::route {

struct Candidate {
  model::ServerId id;
  std::string rack;       // empty: not shared with any other server
  uint32_t weight = 100;  // 0: takes no new replicas
  uint64_t assignments = 0;
  uint64_t free_bytes = 0;  // 0: unknown
  std::string host = {};    // empty: not shared with any other server
  bool slow = false;
  bool in_leader_rack = false;
};

// Chooses `count` servers, spread over as many hosts and then racks as possible. Prefers leader racks, then servers
// that are not slow, then empty ones, then the fewest assignments per weight, then free space.
// `racks_taken` and `hosts_taken` are those of the replicas that stay.
// unavailable: too few candidates.
base::Result<std::vector<model::ServerId>> place(std::vector<Candidate> candidates, size_t count,
                                                 std::vector<std::string> racks_taken = {},
                                                 const std::vector<std::string>& hosts_taken = {});

struct Replacement {
  model::ServerId from, to;
  friend bool operator==(const Replacement&, const Replacement&) = default;
};
// The moves that put the partition on `servers`, each in its listed slot where possible. It ignores hosts and racks;
// see move_order.h.
std::vector<Replacement> replacements(const model::Partition& partition, const std::vector<model::ServerId>& servers);

}  // namespace cantle::route
