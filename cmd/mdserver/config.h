// Config: what a mdserver is told on its command line or in its file (man page mdserver.8).
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/daemon/app.h"
#include "lib/common/metrics/flags.h"

namespace cantle::mdserver {

struct Config {
  daemon::DaemonFlags own;
  std::string coord;    // URL
  std::string cluster;  // name
  std::string token;    // the cluster's shared secret; empty: none
  std::string rack;
  uint32_t session_ms = 4000;  // of the coordination service
  metrics::Flags monitoring{};
  uint32_t map_copies = 3;
};

}  // namespace cantle::mdserver
