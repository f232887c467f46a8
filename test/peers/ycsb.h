// The YCSB core workloads A to F (Cooper et al., SoCC 2010). test/bench/README.md has the method.
#pragma once

#include <cstdint>
#include <string>

#include "test/bench/bench.h"

namespace cantle::peers {

struct YcsbOptions {
  uint64_t records = 1000000;
  double seconds = 30;  // per workload and store
};

// Starts, loads, measures and stops one store at a time under `dir`.
void run_ycsb(const YcsbOptions& options, const std::string& dir, bench::Bench& report);

}  // namespace cantle::peers
