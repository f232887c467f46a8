#include "cmd/zkctl/hosts/write_sample.h"

#include <algorithm>

namespace cantle::zkctl {
namespace {

constexpr base::Duration kWriteSampleTime = std::chrono::milliseconds(500);

using LogEnds = std::map<model::AssignmentId, uint64_t>;

LogEnds read_log_ends(Tool& tool, const Overview& o, base::Duration timeout) {
  LogEnds ends;
  for (const auto& [id, status] : ask_again(tool, o.nodes, o.partds, {}, timeout))
    if (status)
      for (const auto& table : status->tables)
        for (const auto& replica : table.partitions)
          if (replica.state == "serving") ends[replica.assignment] = replica.end.lsn.value;
  return ends;
}

}  // namespace

WriteSample::WriteSample(Tool& tool, const Overview& o, base::Duration timeout) {
  const auto began = tool.loop().refresh_now();
  before_ = read_log_ends(tool, o, timeout);
  tool.loop().run_for(kWriteSampleTime, [] { return false; });
  elapsed_ms_ = static_cast<uint64_t>(std::max<int64_t>(1, base::to_ms(tool.loop().refresh_now() - began)));
  after_ = read_log_ends(tool, o, timeout);
}

uint64_t WriteSample::records(const model::Partition& partition) const {
  std::vector<uint64_t> counts;
  for (const auto& a : partition.assignments)
    if (before_.contains(a.id) && after_.contains(a.id))
      counts.push_back(after_.at(a.id) - std::min(after_.at(a.id), before_.at(a.id)));
  std::sort(counts.begin(), counts.end());
  return counts.empty() ? 0 : counts[(counts.size() - 1) / 2];
}

}  // namespace cantle::zkctl
