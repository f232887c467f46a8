#include "cmd/zkctl/hosts/can_stop.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "cmd/zkctl/hosts/host_groups.h"
#include "lib/common/base/printable.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"

namespace cantle::zkctl {
namespace {

constexpr base::Duration kStopCheckTimeout = std::chrono::seconds(3);

// The URL may name a ZooKeeper server differently from the other servers on its host, such as by IP address.
base::Result<std::set<std::string>> names_of_host(Tool& tool, const Overview& o, const std::string& host) {
  std::set<std::string> advertised, zookeeper, names = o.server_hosts.names_of(host);
  for (const auto& [id, node] : o.nodes)
    if (node.live()) advertised.insert(o.server_hosts.of(id));
  for (const auto& server : o.ensemble.servers)
    if (server.answered) zookeeper.insert(server.address.host);
  if (advertised.contains(host) == zookeeper.contains(host)) return names;
  auto candidates = advertised.contains(host) ? zookeeper : advertised;
  std::erase_if(candidates, [&](const auto& name) { return advertised.contains(name) && zookeeper.contains(name); });
  if (candidates.empty()) return names;
  candidates.insert(host);

  std::map<std::string, std::vector<std::string>> addresses;
  std::vector<std::shared_ptr<void>> lookups;
  for (const auto& name : candidates)
    lookups.push_back(coord::zk::resolve(tool.loop(), {{{name, "1"}}, ""}, [&addresses, name](const auto& list) {
      if (list) addresses[name] = split_list(*list);
    }));
  tool.loop().run_for(kStopCheckTimeout, [&] { return addresses.size() == candidates.size(); });
  for (const auto& name : candidates)
    if (!addresses.contains(name)) return base::fail(base::Code::unavailable, "cannot resolve host " + name);
  for (const auto& [name, list] : addresses)
    if (std::ranges::find_first_of(list, addresses.at(host)) != list.end()) names.insert(name);
  return names;
}

}  // namespace

base::Result<std::string> why_host_is_needed(Tool& tool, const std::string& host, PushBacklog& backlog) {
  TRY_ASSIGN(const auto o, collect_overview(tool, kStopCheckTimeout));
  const auto name = o.server_hosts.of_address(hosts::canonical_name(host));
  // A misspelt name holds no replicas, and would always pass.
  if (const auto known = summarize_hosts(o); !known.contains(name)) {
    const auto list = absl::StrJoin(known, ", ", [](std::string* out, const auto& entry) { *out += entry.first; });
    return base::fail(base::Code::not_found,
                      "no server is on host " + base::excerpt(host) +
                          (known.empty() ? "; the cluster has no servers" : "; use one of " + base::printable(list)));
  }
  TRY_ASSIGN(const auto names, names_of_host(tool, o, name));
  const auto obstacle = stop_obstacle(o, names);
  if (obstacle.empty()) return backlog.undelivered(o, names);
  return "stopping " + name + " would leave no caught-up majority for " + obstacle;
}

}  // namespace cantle::zkctl
