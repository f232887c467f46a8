// Transactions, compared with plain puts and with etcd's Txn. test/bench/README.md has the method.
#pragma once

#include <string>

#include "test/bench/bench.h"

namespace cantle::peers {

void run_txn(int rounds, double seconds, const std::string& dir, bench::Bench& report);

}  // namespace cantle::peers
