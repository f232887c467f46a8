// routegen's subcommands. Each returns its exit status or an error.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/daemon/app.h"
#include "lib/common/metrics/flags.h"

namespace cantle::routegen {

struct Flags {
  std::string table, file;
  uint32_t replicas = 0;
  bool repair = false, leaders = false, moves = false;
  std::string rate, copies;  // empty: leave the table option as it is
  std::string timeout = "24h";
  bool dry_run = false, no_wait = false, wait = false, progress = false;
  std::string box{};  // draw: the part of the plane to show
};

struct WatchFlags {
  std::string level = "steady", dead_timeout = "5m", hold_down = "5m", settle = "10s", interval = "1s";
  metrics::Flags monitoring{};
};

struct SimulateFlags {
  uint32_t buckets = 4096, servers = 10, replicas = 3, racks = 0, events = 100;
  std::string placement = "spread", kind = "mixed";
  uint64_t seed = 1;
  bool each = false;
};

base::Result<int> plan(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> diff(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> apply(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> cancel(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> status(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> table(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> draw(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<int> watch(const daemon::GlobalFlags& global, const WatchFlags& flags);
base::Result<int> simulate(const daemon::GlobalFlags& global, const SimulateFlags& flags);

}  // namespace cantle::routegen
