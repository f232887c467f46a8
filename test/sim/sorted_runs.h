// Makes a simulated store keep its few records in sorted runs.
#pragma once

#include "cmd/partd/engine/engine.h"
#include "lib/store/index/runs/run_list.h"

namespace cantle::sim {

// Blocks hold a few rows, and a merge takes several transactions.
inline void use_sorted_runs(store::EngineConfig& config) {
  config.runs_from = 0;
  config.run_block_bytes = 256;
  config.slice_bytes = 1024;
}

inline store::Db records_db(const store::EngineConfig& config) {
  return config.runs_from == 0 ? store::Db::pieces : store::Db::records;
}

}  // namespace cantle::sim
