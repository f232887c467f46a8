// WriteSample: the records that partitions have logged between two status polls, half a second apart.
#pragma once

#include <map>

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

class WriteSample {
 public:
  // Asks the servers that have answered for `o`, and runs the tool's loop meanwhile.
  WriteSample(Tool& tool, const Overview& o, base::Duration timeout);

  // The median of the replicas, which ignores one that is stalled or catching up.
  uint64_t records(const model::Partition& partition) const;
  uint64_t per_second(uint64_t count) const { return count * 1000 / elapsed_ms_; }

 private:
  std::map<model::AssignmentId, uint64_t> before_, after_;  // the ends of the logs
  uint64_t elapsed_ms_ = 1;
};

}  // namespace cantle::zkctl
