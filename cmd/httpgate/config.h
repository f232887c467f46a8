// The flags of httpgate, and the settings that follow from them.
#pragma once

#include "cmd/httpgate/gateway.h"
#include "lib/common/daemon/app.h"
#include "lib/common/metrics/flags.h"

namespace cantle::httpgate {

struct Flags {
  daemon::GlobalFlags global;
  metrics::Flags monitoring;
  std::vector<std::string> listen{"127.0.0.1:7480"}, endpoints, allow_host;
  std::string https_cert, https_key;
  std::string timeout = "10s", read_timeout = "10s", idle_timeout = "60s";
  size_t max_connections = http::Options().connections_max;
  size_t max_body_kib = http::Options().body_bytes_max >> 10;
  size_t max_output_mib = http::Options().unsent_bytes_max >> 20;
  size_t max_tokens = GatewayOptions().tokens_max;
  uint32_t drain_seconds = 30;
  std::string drain_delay = "3s";
  bool ignore_accept = false;
};

// For the HTTP listeners: --https-cert, or else the certificate and mode of the cluster connections.
base::Result<io::TlsSettings> https_settings(const Flags& flags);
base::Result<GatewayOptions> gateway_options(const Flags& flags);

}  // namespace cantle::httpgate
