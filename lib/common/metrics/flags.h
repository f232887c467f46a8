// The monitoring flags of a daemon.
#pragma once

#include <cstdint>
#include <string>

namespace CLI {
class App;
}

namespace cantle::metrics {

struct Flags {
  std::string listen;  // empty: no endpoint
  uint32_t slow_request_ms = 500;
};

// --metrics-listen and --list-metrics.
void add_flags(CLI::App& app, Flags& flags, const std::string& program);
// --slow-request-ms, for daemons that serve clients.
void add_slow_request_flag(CLI::App& app, Flags& flags);

}  // namespace cantle::metrics
