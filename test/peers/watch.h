// Watch latency beside etcd's, and the cost of idle watchers.
//
// Run `peers --only watch --rounds 4 --seconds 4`. One connection sends 200 puts per second and another watches the
// leader. Latency runs from sending a put to decoding its event, so it includes the syncs. Each idle watcher has its
// own connection and a prefix between the keys that 64 connections write. Watchers renew every 3 s, so a round must be
// longer.
#pragma once

#include <string>

#include "test/bench/bench.h"

namespace cantle::peers {

void run_watch(int rounds, double seconds, const std::string& dir, bench::Bench& report);

}  // namespace cantle::peers
