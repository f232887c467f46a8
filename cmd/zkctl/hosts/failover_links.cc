#include "cmd/zkctl/hosts/failover_links.h"

#include <algorithm>

#include "cmd/zkctl/poll.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/messages/methods.h"
#include "lib/control/model/link_messages.h"

namespace cantle::zkctl {
namespace {

struct LinkTarget {
  std::string kind, process, host;
  bool for_peers = false;  // only ZooKeeper's servers connect to it
};

// By address. A process that does not answer this machine either has its own problem.
std::map<std::string, LinkTarget> link_targets(const Overview& o) {
  std::map<std::string, LinkTarget> targets;
  for (const auto& [id, status] : o.mdservers)
    if (const auto& address = o.nodes.at(id).active->tcp; status && !address.empty())
      targets[address] = {model::kServerLink, id.name, o.server_hosts.of(id)};
  for (const auto& server : o.ensemble.servers) {
    if (!server.answered || io::is_loopback(server.address) || server.address.host == "localhost") continue;
    const auto host = o.server_hosts.of_address(server.address.host);
    targets[to_string(server.address)] = {o.ensemble.tls ? model::kServerLink : model::kZooKeeperLink, server.name(),
                                          host};
    if (server.election_address.empty()) continue;
    targets[server.election_address] = {model::kOpenLink, server.name(), host, true};
    // Only the leader listens there, and a server that cannot reach it does not serve.
    if (server.mode != "leader") targets[server.quorum_address] = {model::kUnusedLink, server.name(), host, true};
  }
  return targets;
}

}  // namespace

void find_blocked_links(Tool& tool, Overview& o, base::Duration timeout) {
  if (o.ensemble.servers.empty()) return;
  const auto targets = link_targets(o);
  std::map<model::ServerId, base::Result<model::LinkCheckReply>> replies;
  std::set<std::string> asked;
  Poll poll(tool, timeout);
  for (const auto& [id, status] : o.partds) {
    const auto host = o.server_hosts.of(id);
    if (!status || !asked.insert(host).second) continue;
    const bool is_peer = std::ranges::any_of(
        targets, [&](const auto& entry) { return entry.second.for_peers && entry.second.host == host; });
    model::LinkCheck request{{}, static_cast<uint32_t>(base::to_ms(timeout / 2))};
    for (const auto& [address, target] : targets)
      if (target.host != host && (is_peer || !target.for_peers) && request.targets.size() < model::kLinkTargetsMax)
        request.targets[address] = target.kind;
    if (!request.targets.empty()) poll.ask(o.nodes.at(id), kRpc.link_check, request, replies);
  }
  poll.wait();
  for (const auto& [id, reply] : replies) {
    if (!reply) continue;
    for (const auto& [address, error] : reply->errors) {
      if (!targets.contains(address)) continue;
      const auto from = o.server_hosts.of(id);
      const auto text = base::printable("host " + from + " cannot reach " + address);
      o.blocked_links.push_back({from, targets.at(address).process, text});
      o.problems.push_back({"blocked-port", "", "", text + ", which a failover needs: " + base::printable(error),
                            "open the port in the firewalls, and check the routes and host names",
                            targets.at(address).host});
    }
  }
}

}  // namespace cantle::zkctl
