// splitter auto: measures all tables and performs what proto::AutoSplit decides, until SIGINT or SIGTERM.
#pragma once

#include <string>

#include "lib/common/daemon/app.h"
#include "lib/common/metrics/flags.h"

namespace cantle::splitter {

struct AutoFlags {
  std::string interval = "5s";
  metrics::Flags monitoring{};
};

base::Result<int> run_auto(const daemon::GlobalFlags& global, const AutoFlags& flags);

}  // namespace cantle::splitter
