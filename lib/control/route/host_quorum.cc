#include "lib/control/route/host_quorum.h"

#include <algorithm>
#include <map>
#include <string_view>

namespace cantle::route {
namespace {

// The worst case loses the hosts with the most members first.
size_t hosts_to_spare(std::vector<size_t> members_per_host, size_t working, size_t needed) {
  std::sort(members_per_host.rbegin(), members_per_host.rend());
  size_t failures = 0;
  for (const size_t lost : members_per_host) {
    if (working < needed + lost) break;
    working -= lost;
    ++failures;
  }
  return failures;
}

}  // namespace

bool survives_loss(const HostQuorum& quorum, const std::set<std::string>& hosts) {
  const auto is_lost = [&](const std::string& host) { return hosts.contains(host); };
  const auto remains = [&](const QuorumMember& m) {
    return m.problem.empty() && std::ranges::none_of(m.hosts, is_lost);
  };
  return static_cast<size_t>(std::ranges::count_if(quorum.members, remains)) >= quorum.needed;
}

size_t tolerated_failures(const HostQuorum& quorum) {
  std::map<std::string_view, size_t> by_host;
  size_t working = 0;
  for (const auto& member : quorum.members) {
    if (!member.problem.empty()) continue;
    ++working;
    for (const auto& host : member.hosts) ++by_host[host];
  }
  std::vector<size_t> counts;
  for (const auto& [host, count] : by_host) counts.push_back(count);
  return hosts_to_spare(std::move(counts), working, quorum.needed);
}

size_t designed_failures(size_t members, size_t hosts) {
  if (hosts == 0) return 0;
  std::vector<size_t> counts(std::min(members, hosts));
  for (size_t i = 0; i < members; ++i) ++counts[i % hosts];
  return hosts_to_spare(std::move(counts), members, members / 2 + 1);
}

}  // namespace cantle::route
