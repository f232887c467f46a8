// What httpgate and respgate derive from their flags in the same way.
#pragma once

#include "lib/common/coord/sync_session.h"
#include "lib/common/daemon/app.h"
#include "lib/common/io/tls.h"
#include "lib/gateway/sessions.h"
#include "lib/gateway/token_probe.h"

namespace cantle::gateway {

// Owns what its Discovery points to.
struct Cluster {
  std::unique_ptr<coord::SyncSession> session;
  std::unique_ptr<client::CoordServers> servers;
  Discovery discovery;
  std::unique_ptr<TokenProbe> probe;  // null if the flags alone decide who is served
};
// Uses the coordination service if there are no endpoints. identity: other hosts can reach the gateway, and the cluster
// requires no token.
base::Result<Cluster> find_cluster(io::Loop& loop, const daemon::GlobalFlags& global,
                                   const std::vector<std::string>& endpoints);
// The endpoints, or the partition servers as last listed.
std::vector<io::Address> partition_servers(const Discovery& discovery);

base::Result<base::Duration> duration_flag(const std::string& flag, const std::string& text);
base::Result<base::Duration> positive_duration(const std::string& flag, const std::string& text);
// --drain-delay, limited so that half of --drain-seconds is left for the requests in progress.
base::Result<base::Duration> drain_delay(const std::string& text, uint32_t drain_seconds);
base::Result<std::vector<io::Address>> listen_addresses(const std::vector<std::string>& texts);

// The flags that give the gateway's own certificate for its clients: --PREFIX-cert and --PREFIX-key.
struct ListenerCertificate {
  std::string prefix, cert, key;
};
// Without that certificate, the listeners use the certificate and mode of the cluster connections.
base::Result<io::TlsSettings> listener_tls(const daemon::GlobalFlags& global, const ListenerCertificate& own);
// Logs the address, with a warning if other hosts can reach it without TLS.
void log_listener(const io::Address& bound, const io::Tls* tls, const std::string& scheme, const std::string& prefix);

}  // namespace cantle::gateway
