// LeaderRanking: which servers should lead, judging by their speed and their rack. One for all partitions of a server.
//
// It affects only the order and timing of elections, so servers need not agree on it.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/quorum.h"

namespace cantle::proto {

class LeaderRanking {
 public:
  struct Speeds {
    std::set<model::ServerId> slow;  // by their verdict; may include this server
    // While this server's disk is slow: itself, and the peers whose disk is not known to be much faster.
    std::set<model::ServerId> no_faster_disk;
    base::Duration disk_allowance{};  // see health::Speed
  };
  void set_speeds(Speeds speeds) { speeds_ = std::move(speeds); }
  void set_racks(std::map<model::ServerId, std::string> racks) { racks_ = std::move(racks); }
  // Empty: any rack.
  void set_leader_racks(const model::PartitionId& partition, const std::vector<std::string>& racks);

  bool in_leader_rack(const model::PartitionId& partition, const model::ServerId& server) const;
  // Lower is better. Speed comes before the rack.
  int rank(const model::PartitionId& partition, const model::ServerId& server) const;
  // Whether a majority could commit much sooner than this server's disk allows.
  bool faster_majority(const model::Voters& voters) const;
  base::Duration disk_allowance() const { return speeds_.disk_allowance; }

 private:
  Speeds speeds_;
  std::map<model::ServerId, std::string> racks_;
  std::map<model::PartitionId, std::vector<std::string>> leader_racks_;
};

}  // namespace cantle::proto
