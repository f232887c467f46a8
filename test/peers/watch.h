// Watch latency beside etcd's, and the cost of idle watchers. test/bench/README.md has the method.
#pragma once

#include <string>

#include "test/bench/bench.h"

namespace cantle::peers {

void run_watch(int rounds, double seconds, const std::string& dir, bench::Bench& report);

}  // namespace cantle::peers
