// Survey: what the running servers report about their replicas. Each server is asked at most once per survey.
#pragma once

#include <map>
#include <set>

#include "cmd/zkctl/recover/plan.h"
#include "cmd/zkctl/tool.h"

namespace cantle::recovery {

class Survey {
 public:
  Survey(zkctl::Tool& tool, const Servers& servers) : tool_(tool), servers_(servers) {}

  // Fails if the server of a replica is registered but does not answer.
  base::Result<Observed> observe(const model::Metadata& map, const model::Partition& partition);

 private:
  struct Report {
    std::set<model::AssignmentId> stored;
    std::set<model::PartitionId> rebuilding, leading;
  };
  const base::Result<Report>& report_of(const model::ServerId& server);

  zkctl::Tool& tool_;
  const Servers& servers_;
  std::map<model::ServerId, base::Result<Report>> reports_;
};

}  // namespace cantle::recovery
