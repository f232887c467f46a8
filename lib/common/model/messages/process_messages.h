// What a partd knows about processes that are not registered: gateways, and servers that are down.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "lib/common/model/fields.h"

namespace cantle::model {

constexpr std::chrono::seconds kCertificateWarning = std::chrono::days(14);  // as in CantleCertificateExpiring
constexpr std::chrono::seconds kGatewayReportEvery{5}, kGatewayReportLifetime{20};
constexpr size_t kGatewaysMax = 256, kGatewayReportBytesMax = 1024;

struct CertificateExpiry {
  std::string flag;    // that names the file
  int64_t expiry = 0;  // Unix time in seconds
  CANTLE_FIELDS(flag, expiry)
};

// The `gateway.report` request.
struct GatewayReport {
  std::string name;  // the program and its first listening address
  std::string host;  // the system host name
  std::vector<CertificateExpiry> certificates{};
  CANTLE_FIELDS(name, host, certificates)
};

// The reply to `processes`.
struct ProcessesReply {
  std::vector<GatewayReport> gateways;
  std::map<std::string, std::string> last_addresses;  // by server ID
  CANTLE_FIELDS(gateways, last_addresses)
};

}  // namespace cantle::model
