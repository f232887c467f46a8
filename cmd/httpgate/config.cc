#include "cmd/httpgate/config.h"

#include "lib/base/printable.h"
#include "lib/daemon/duration.h"

namespace cantle::httpgate {

using base::Code;

namespace {

base::Result<base::Duration> positive_duration(const std::string& flag, const std::string& text) {
  auto duration = daemon::parse_duration(text);
  if (!duration) return base::fail(std::move(duration).error().wrap(flag));
  if (duration->count() == 0) return base::fail(Code::usage, flag + " must be greater than 0");
  return duration;
}

}  // namespace

base::Result<std::vector<io::Address>> listen_addresses(const Flags& flags) {
  std::vector<io::Address> addresses;
  for (const auto& text : flags.listen) {
    const auto address = io::parse_address(text);
    if (!address) return base::fail(Code::usage, "--listen: " + address.error().text);
    addresses.push_back(*address);
  }
  if (addresses.empty()) return base::fail(Code::usage, "--listen needs at least one address");
  return addresses;
}

base::Result<io::TlsSettings> https_settings(const Flags& flags) {
  if (flags.https_cert.empty() != flags.https_key.empty())
    return base::fail(Code::usage, "set both --https-cert and --https-key, or neither");
  io::TlsSettings settings{.cert = flags.https_cert, .key = flags.https_key};
  if (const auto& cluster = flags.global.tls; settings.cert.empty() && !cluster.cert.empty())
    settings = {.cert = cluster.cert, .key = cluster.key, .mode = cluster.mode};
  settings.client_auth = "none";
  return settings;
}

base::Result<GatewayOptions> gateway_options(const Flags& flags) {
  GatewayOptions options;
  options.tokens_max = flags.max_tokens;
  options.http.connections_max = flags.max_connections;
  options.http.body_bytes_max = flags.max_body_kib << 10;
  options.http.unsent_bytes_max = flags.max_output_mib << 20;
  TRY_ASSIGN(options.timeout, positive_duration("--timeout", flags.timeout));
  TRY_ASSIGN(options.http.read_timeout, positive_duration("--read-timeout", flags.read_timeout));
  TRY_ASSIGN(options.http.idle_timeout, positive_duration("--idle-timeout", flags.idle_timeout));

  options.hosts = flags.allow_host;
  for (const auto& host : options.hosts)
    if (host != "*" && host.find_first_of(":/*") != std::string::npos)
      return base::fail(Code::usage, "--allow-host " + base::excerpt(host) + ": give a host name without a port, or *");
  TRY_ASSIGN(const auto addresses, listen_addresses(flags));
  for (const auto& address : addresses) options.hosts.push_back(address.host);
  // Over HTTPS, a browser checks the host name against the certificate.
  TRY_ASSIGN(const auto https, https_settings(flags));
  if (flags.allow_host.empty() && !https.cert.empty() && (https.mode.empty() || https.mode == "require"))
    options.hosts = {"*"};
  return options;
}

}  // namespace cantle::httpgate
