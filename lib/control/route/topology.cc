#include "lib/control/route/topology.h"

#include <algorithm>
#include <map>

namespace cantle::route {

Topology::Topology(std::span<const Server> servers, uint32_t replicas) : replicas_(replicas), rack_limit_(replicas) {
  const auto count = static_cast<Index>(servers.size());
  std::map<std::string_view, Index> racks;
  std::map<std::pair<std::string_view, std::string_view>, Index> hosts;
  // On a single machine, rack names must not make some servers look like a second host.
  const bool one_host =
      std::all_of(servers.begin(), servers.end(), [&](const Server& s) { return s.host == servers.front().host; });
  for (Index i = 0; i < count; ++i) {
    const auto& s = servers[i];
    const Index host_index = one_host || s.host.empty() ? i : hosts.try_emplace({s.rack, s.host}, i).first->second;
    const Index rack_index = s.rack.empty() ? i : racks.try_emplace(s.rack, i).first->second;
    nodes_.push_back({count + host_index, 2 * count + rack_index, s.member() ? std::min(s.weight, kWeightMax) : 0,
                      s.receives(), !s.rack.empty()});
    if (s.member()) members_.push_back(i);
  }
  while (host_limit_ < replicas_ && capacity() < replicas_) ++host_limit_;
  rack_limit_ = 1;
  while (rack_limit_ < replicas_ && capacity() < replicas_) ++rack_limit_;
}

// Any two domains are disjoint or nested, so a greedy choice finds the largest legal set.
uint32_t Topology::capacity() const {
  std::vector<Index> row;
  for (const Index s : members_)
    if (row.size() < replicas_ && fits(row, row.size(), s)) row.push_back(s);
  return static_cast<uint32_t>(row.size());
}

bool Topology::can_balance() const {
  return members_.size() >= replicas_ &&
         std::all_of(members_.begin(), members_.end(), [&](Index s) { return receives(s); });
}

uint32_t Topology::full_domain(std::span<const Index> row, size_t slot, Index server) const {
  const Node& node = nodes_[server];
  uint32_t on_host = 0, in_rack = 0;
  bool present = false;
  for (size_t i = 0; i < row.size(); ++i) {
    if (i == slot || row[i] == kNone) continue;
    const Node& other = nodes_[row[i]];
    present |= row[i] == server;
    on_host += other.host == node.host;
    in_rack += other.rack == node.rack;
  }
  if (node.has_rack && in_rack >= rack_limit_) return node.rack;
  return on_host >= host_limit_ ? node.host : present ? server : kNone;
}

std::vector<Share> Topology::shares(size_t partitions) const {
  std::vector<Share> result(size());
  const auto count = static_cast<int64_t>(partitions);
  divide(members_, 3, count * std::min<int64_t>(replicas_, std::ssize(members_)), count, result);
  return result;
}

// Water-filling in exact integers. A domain whose proportional share exceeds its limit is fixed at the limit and
// divided on its own, which raises the share of the rest; this repeats until no domain overflows.
void Topology::divide(const std::vector<Index>& group, int levels, int64_t total, int64_t partitions,
                      std::vector<Share>& shares) const {
  struct Fixed {
    int64_t total;  // of the whole domain, booked on its first server
    int level;
  };
  std::map<Index, Fixed> fixed;
  const auto sums = [&](const std::vector<Index>& servers) {
    int64_t taken = 0, weight = 0;
    for (const Index s : servers) {
      if (const auto it = fixed.find(s); it != fixed.end())
        taken += it->second.total;
      else
        weight += nodes_[s].weight;
    }
    return std::pair{taken, weight};
  };
  for (int level = 0; level < levels;) {
    const auto [taken, weight] = sums(group);
    std::map<uint32_t, std::vector<Index>> domains;
    for (const Index s : group) domains[domain(s, level)].push_back(s);
    const int64_t most = limit(level) * partitions;
    bool overflowed = false;
    for (const auto& [id, servers] : domains) {
      const auto [own_taken, own_weight] = sums(servers);
      if (const auto it = fixed.find(servers.front()); it != fixed.end() && it->second.level >= level) continue;
      if (level == 2 && !nodes_[servers.front()].has_rack) continue;
      if (own_taken <= most && (total - taken) * own_weight <= (most - own_taken) * weight) continue;
      divide(servers, level, most, partitions, shares);
      for (const Index s : servers) fixed[s] = {s == servers.front() ? most : 0, level};
      overflowed = true;
    }
    level = overflowed ? 0 : level + 1;
  }
  const auto [taken, weight] = sums(group);
  for (const Index s : group) {
    if (weight == 0 || fixed.contains(s)) continue;
    const int64_t scaled = (total - taken) * nodes_[s].weight;
    shares[s] = {scaled / weight, (scaled + weight - 1) / weight};
  }
}

}  // namespace cantle::route
