#include "lib/control/route/move_order.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace cantle::route {
namespace {

using model::ServerId;
using DomainNames = std::map<ServerId, std::string>;

bool same_domain(const DomainNames& names, const ServerId& a, const ServerId& b) {
  const auto of_a = names.find(a), of_b = names.find(b);
  return of_a != names.end() && of_b != names.end() && !of_a->second.empty() && of_a->second == of_b->second;
}

// The change in the number of pairs of replicas that share a domain.
int added_pairs(const DomainNames& names, std::span<const ServerId> current, const Replacement& move) {
  int pairs = 0;
  for (const auto& other : current)
    if (other != move.from)
      pairs += (same_domain(names, other, move.to) ? 1 : 0) - (same_domain(names, other, move.from) ? 1 : 0);
  return pairs;
}

std::vector<ServerId> servers_not_in(std::span<const ServerId> servers, std::span<const ServerId> excluded) {
  std::vector<ServerId> rest;
  for (const auto& server : servers)
    if (std::ranges::count(excluded, server) == 0) rest.push_back(server);
  return rest;
}

struct RatedMove {
  Replacement move;
  int host_pairs = 0, rack_pairs = 0;
  bool leaves_rack = false, changes_slot = false;

  std::pair<int, int> harm() const { return {std::max(host_pairs, 0), std::max(rack_pairs, 0)}; }
  auto rank() const { return std::tuple(harm(), host_pairs, rack_pairs, leaves_rack, changes_slot); }
};

}  // namespace

std::vector<Replacement> safe_moves(std::span<const ServerId> current, std::span<const ServerId> sources,
                                    std::span<const ServerId> goal, const FailureDomains& domains) {
  const std::vector<ServerId> nobody(1), targets = servers_not_in(goal, current);
  if (sources.empty() && targets.empty()) return {};
  std::vector<RatedMove> rated;
  for (const auto& from : sources.empty() ? std::span(nobody) : sources) {
    const size_t slot = std::ranges::find(current, from) - current.begin();
    for (const auto& to : targets.empty() ? nobody : targets) {
      const Replacement move{from, to};
      rated.push_back({move, added_pairs(domains.hosts, current, move), added_pairs(domains.racks, current, move),
                       !same_domain(domains.racks, from, to), slot >= goal.size() || goal[slot] != to});
    }
  }
  std::stable_sort(rated.begin(), rated.end(), [](const auto& a, const auto& b) { return a.rank() < b.rank(); });
  std::vector<Replacement> moves;
  for (const auto& candidate : rated)
    if (candidate.harm() == rated.front().harm()) moves.push_back(candidate.move);
  return moves;
}

std::vector<Replacement> safe_replacements(const model::Partition& partition, const std::vector<ServerId>& servers,
                                           const FailureDomains& domains) {
  std::vector<ServerId> current;
  current.reserve(partition.assignments.size());
  for (const auto& a : partition.assignments) current.push_back(a.server);
  std::vector<Replacement> moves;
  for (;;) {
    const auto next = safe_moves(current, servers_not_in(current, servers), servers, domains);
    if (next.empty() || next.front().from.name.empty() || next.front().to.name.empty()) return moves;
    const auto& move = moves.emplace_back(next.front());
    std::ranges::replace(current, move.from, move.to);
  }
}

}  // namespace cantle::route
