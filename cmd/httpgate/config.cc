#include "cmd/httpgate/config.h"

#include "lib/common/base/printable.h"
#include "lib/gateway/setup.h"

namespace cantle::httpgate {

using base::Code;
using gateway::positive_duration;

base::Result<io::TlsSettings> https_settings(const Flags& flags) {
  return gateway::listener_tls(flags.global, {"https", flags.https_cert, flags.https_key});
}

base::Result<GatewayOptions> gateway_options(const Flags& flags) {
  GatewayOptions options;
  options.ignore_accept = flags.ignore_accept;
  options.tokens_max = flags.max_tokens;
  options.http.connections_max = flags.max_connections;
  options.http.body_bytes_max = flags.max_body_kib << 10;
  options.http.unsent_bytes_max = flags.max_output_mib << 20;
  TRY_ASSIGN(options.timeout, positive_duration("--timeout", flags.timeout));
  TRY_ASSIGN(options.http.read_timeout, positive_duration("--read-timeout", flags.read_timeout));
  TRY_ASSIGN(options.http.idle_timeout, positive_duration("--idle-timeout", flags.idle_timeout));
  TRY_ASSIGN(options.drain_delay, gateway::drain_delay(flags.drain_delay, flags.drain_seconds));

  options.hosts = flags.allow_host;
  for (const auto& host : options.hosts)
    if (host != "*" && host.find_first_of(":/*") != std::string::npos)
      return base::fail(Code::usage, "--allow-host " + base::excerpt(host) + ": give a host name without a port, or *");
  TRY_ASSIGN(const auto addresses, gateway::listen_addresses(flags.listen));
  for (const auto& address : addresses) options.hosts.push_back(address.host);
  // Over HTTPS, a browser checks the host name against the certificate.
  TRY_ASSIGN(const auto https, https_settings(flags));
  if (flags.allow_host.empty() && !https.cert.empty() && (https.mode.empty() || https.mode == "require"))
    options.hosts = {"*"};
  return options;
}

}  // namespace cantle::httpgate
