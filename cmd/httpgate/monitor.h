// Monitor: httpgate's metrics and slow-request log.
//
// Ownership: it must outlive the gateway that reports to it.
#pragma once

#include "cmd/httpgate/gateway.h"
#include "lib/common/io/tls.h"
#include "lib/common/metrics/requests.h"

namespace cantle::httpgate {

class Monitor {
 public:
  explicit Monitor(base::Clock& clock) : clock_(clock) {}

  void set_slow_ms(uint32_t ms) { requests_.set_slow_ms(ms); }

  void record(std::string_view operation, int status, base::Duration took, std::string_view table) {
    const auto error = status >= 400 ? std::to_string(status) : std::string();
    requests_.record({operation, took, error, table}, clock_.now());
  }

  void collect(metrics::Scrape& scrape, const Gateway& gateway, const io::Tls* https) const {
    requests_.collect(scrape);
    scrape.add("cantle_connections", gateway.connections());
    scrape.add("cantle_gateway_tokens", gateway.tokens());
    scrape.add("cantle_gateway_watches", gateway.watches());
    if (https == nullptr) return;
    if (const auto at = https->expiry()) scrape.add("cantle_certificate_expiry_timestamp_seconds", *at, {"https"});
  }

 private:
  base::Clock& clock_;
  metrics::Requests requests_{{"get", "scan", "put", "delete", "batch", "append", "incr", "touch", "multi_get", "txn"}};
};

}  // namespace cantle::httpgate
