#include "lib/control/route/leader_racks.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "lib/control/route/draft.h"

namespace cantle::route {
namespace {

bool in_leader_rack(const Server& server, const Policy& policy) {
  return std::ranges::count(policy.leader_racks, server.rack) != 0;
}

}  // namespace

bool favor_leader_racks(std::vector<Server>& servers, const Policy& policy) {
  if (policy.leader_racks.empty() || policy.placement == Placement::ring) return false;
  std::map<std::string, uint64_t> leading;  // the weight of each rack
  std::map<std::string, size_t> others;     // the number of servers
  uint64_t other_weight = 0;
  for (const auto& s : servers) {
    if (!s.member()) continue;
    (in_leader_rack(s, policy) ? leading[s.rack] : other_weight) += s.weight;
    if (!in_leader_rack(s, policy)) others[s.rack]++;
  }
  const size_t other_racks = others.size() + (others.contains("") ? others.at("") - 1 : 0);
  if (leading.empty() || other_weight == 0 || leading.size() + other_racks <= policy.replicas) return false;

  // A repair would move the replicas off a server without weight.
  const bool exclusive = leading.size() >= policy.replicas && !policy.repair_only && policy.heirs.empty() &&
                         Topology(servers, policy.replicas).can_balance();
  for (auto& s : servers) {
    if (!s.member()) continue;
    if (exclusive) {
      if (!in_leader_rack(s, policy)) s.weight = 0;
    } else if (in_leader_rack(s, policy)) {
      // A rack that weighs as much as all other racks together gets its limit of one replica per partition.
      s.weight = static_cast<uint32_t>(uint64_t{kWeightMax - 1} * s.weight / leading.at(s.rack) + 1);
    } else {
      s.weight = static_cast<uint32_t>(uint64_t{kWeightMax / 2} * s.weight / other_weight + 1);
    }
  }
  return true;
}

void choose_leaders_in_racks(Plan& plan, const Table& before, std::span<const Server> servers, const Policy& policy) {
  if (policy.leader_racks.empty()) return;
  constexpr int64_t kWhole = 420;  // divisible by every number of voters
  const auto rank = [&](Index s) {
    return s == kNone ? 4 : (servers[s].unfit() ? 2 : 0) + (in_leader_rack(servers[s], policy) ? 0 : 1);
  };
  Table eligible = plan.table;
  eligible.leaders = before.leaders;
  std::vector<int64_t> parts(servers.size());
  for (size_t p = 0; p < eligible.size(); ++p) {
    const auto row = eligible.row(p);
    const int best = rank(std::ranges::min(row, {}, rank));
    for (Index& s : row)
      if (rank(s) != best) s = kNone;
    const int64_t count = std::ssize(row) - std::ranges::count(row, kNone);
    for (const Index s : row)
      if (s != kNone) parts[s] += kWhole / count;
  }
  std::vector<Share> shares;  // in replicas, as choose_leaders() expects
  shares.reserve(parts.size());
  for (const int64_t n : parts)
    shares.push_back({n / kWhole * eligible.width, (n + kWhole - 1) / kWhole * eligible.width});
  choose_leaders(eligible, shares, !plan.repair_only);
  plan.table.leaders = std::move(eligible.leaders);
}

}  // namespace cantle::route
