#include "cmd/partd/requests/index_problems.h"

#include <string>

#include "lib/store/index/runs/run_list.h"

namespace cantle::partd {

std::vector<model::StatusProblem> index_problems(const model::ServerId& server, const store::EngineStatus& status,
                                                 const store::IndexHealth& health) {
  std::vector<model::StatusProblem> problems;
  const auto add = [&](const char* kind, const std::string& text, const std::string& fix) {
    problems.push_back({kind, {}, {}, text, fix});
  };
  if (status.merges_behind)
    add("merges-behind",
        "the index has " + std::to_string(status.runs) + " sorted runs (limit " +
            std::to_string(store::kSortedRunsMax) + ") and " + std::to_string(status.merge_bytes >> 20) +
            " MiB to merge, which slows reads and writes",
        status.read_only ? "make room for the index; merges need free space"
                         : "reduce the write rate (table option max_rate), add servers or use a faster disk");
  // Without probes, nothing is lost as long as the index stays in memory.
  if (!health.faulting) return problems;
  const std::string blocking = "reads from disk run on the event loop and delay all requests, because ";
  if (health.probe_failure == store::ProbeFailure::mincore)
    add("blocking-reads", blocking + "the kernel refuses mincore(2)",
        "allow mincore in the system call filter and restart " + server.name);
  if (health.probe_failure == store::ProbeFailure::page_size)
    add("blocking-reads", blocking + "the index was created on a kernel with larger pages",
        "use such a kernel again, or add a new server and run zkctl node drain " + server.name);
  return problems;
}

}  // namespace cantle::partd
