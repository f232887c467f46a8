// The gateways that have reported to a partition server; see lib/gateway/status_reporter.h. No I/O.
#pragma once

#include <set>

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

struct GatewayEntry {
  std::string host, program, address;
  auto operator<=>(const GatewayEntry&) const = default;  // NOLINT(modernize-use-nullptr): false positive
};

inline std::set<GatewayEntry> list_gateways(const Overview& o) {
  std::set<GatewayEntry> gateways;
  for (const auto& [id, reply] : o.processes) {
    if (!reply) continue;
    for (const auto& report : reply->gateways) {
      const size_t space = report.name.find(' ');
      gateways.insert(
          {report.host, report.name.substr(0, space), space == std::string::npos ? "" : report.name.substr(space + 1)});
    }
  }
  return gateways;
}

}  // namespace cantle::zkctl
