#include "lib/gateway/setup.h"

#include <algorithm>

#include "lib/client/cluster/cluster.h"
#include "lib/client/endpoints/endpoints.h"
#include "lib/common/base/log.h"
#include "lib/common/daemon/access/exposure.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/network_policy.h"

namespace cantle::gateway {

namespace {

base::Result<Cluster> discover(io::Loop& loop, const daemon::GlobalFlags& global,
                               const std::vector<std::string>& endpoints) {
  Cluster cluster;
  if (!endpoints.empty()) {
    TRY_ASSIGN(cluster.discovery.endpoints, client::parse_endpoints(endpoints));
    return cluster;
  }
  client::Cluster found(loop, global, {.read_only = true});
  TRY_ASSIGN(const auto format, found.format());
  cluster.session = found.release_session();
  cluster.servers = std::make_unique<client::CoordServers>(loop, cluster.session->session(), found.layout());
  cluster.servers->refresh([] {});
  cluster.discovery = {.servers = cluster.servers.get(), .cluster = format.cluster};
  return cluster;
}

}  // namespace

base::Result<Cluster> find_cluster(io::Loop& loop, const daemon::GlobalFlags& global,
                                   const std::vector<std::string>& endpoints) {
  TRY_ASSIGN(auto cluster, discover(loop, global, endpoints));
  const auto& policy = io::network_policy();
  const bool exposed = policy.exposed_gateway;
  if (!exposed && (policy.all_users || (policy.owner_only && !policy.trusted))) return cluster;
  cluster.probe = std::make_unique<TokenProbe>(loop, cluster.discovery);
  // If no server answers in time, an exposed gateway starts. A server that requires no token then refuses its callers.
  if (const auto requires_token = cluster.probe->run_once(); exposed && requires_token == false)
    return base::fail(base::Code::identity,
                      std::string("other hosts could use this gateway without credentials, because the cluster "
                                  "requires none; give its servers --roles-file or --token-file") +
                          daemon::kTrustedNetworkAdvice);
  return cluster;
}

std::vector<io::Address> partition_servers(const Discovery& discovery) {
  if (!discovery.endpoints.empty()) return discovery.endpoints;
  std::vector<io::Address> found;
  for (const auto& server : discovery.servers->all())
    if (const auto address = server.address(); address && server.active.role == coord::Role::partd)
      found.push_back(*address);
  return found;
}

base::Result<base::Duration> duration_flag(const std::string& flag, const std::string& text) {
  return daemon::parse_duration(text).transform_error([&](base::Error error) { return std::move(error).wrap(flag); });
}

base::Result<base::Duration> positive_duration(const std::string& flag, const std::string& text) {
  TRY_ASSIGN(const auto duration, duration_flag(flag, text));
  if (duration.count() == 0) return base::fail(base::Code::usage, flag + " must be greater than 0");
  return duration;
}

base::Result<base::Duration> drain_delay(const std::string& text, uint32_t drain_seconds) {
  TRY_ASSIGN(const auto delay, duration_flag("--drain-delay", text));
  return std::min(delay, base::Duration(std::chrono::seconds(drain_seconds)) / 2);
}

base::Result<std::vector<io::Address>> listen_addresses(const std::vector<std::string>& texts) {
  std::vector<io::Address> addresses;
  for (const auto& text : texts) {
    const auto address = io::parse_address(text);
    if (!address) return base::fail(base::Code::usage, "--listen: " + address.error().text);
    addresses.push_back(*address);
  }
  if (addresses.empty()) return base::fail(base::Code::usage, "--listen needs at least one address");
  return addresses;
}

base::Result<io::TlsSettings> listener_tls(const daemon::GlobalFlags& global, const ListenerCertificate& own) {
  if (own.cert.empty() != own.key.empty())
    return base::fail(base::Code::usage, "set both --" + own.prefix + "-cert and --" + own.prefix + "-key, or neither");
  io::TlsSettings settings{.cert = own.cert, .key = own.key};
  if (const auto& cluster = global.tls; settings.cert.empty() && !cluster.cert.empty())
    settings = {.cert = cluster.cert, .key = cluster.key, .mode = cluster.mode};
  settings.client_auth = "none";
  return settings;
}

void log_listener(const io::Address& bound, const io::Tls* tls, const std::string& scheme, const std::string& prefix) {
  const bool tcp = bound.kind == io::Address::Kind::tcp;
  base::log(base::Level::info, "listening",
            {{"address", to_string(bound)}, {"scheme", tcp && tls != nullptr ? scheme + "s" : scheme}});
  if (tcp && !io::is_loopback(bound) && (tls == nullptr || tls->mode() != io::Tls::Mode::require))
    base::log(
        base::Level::warn, "insecure_listener",
        {{"address", to_string(bound)},
         {"hint", "tokens and records can travel without TLS; set --" + prefix + "-cert and --" + prefix + "-key"}});
}

}  // namespace cantle::gateway
