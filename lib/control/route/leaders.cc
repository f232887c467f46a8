// A server's share of the leaders is its share of the replicas divided by the replica count. If the replicas are
// balanced, such an assignment always exists, and augmenting paths find it.
#include <algorithm>

#include "lib/control/route/draft.h"

namespace cantle::route {
namespace {

class LeaderBalancer {
 public:
  LeaderBalancer(Table& table, std::vector<Share> shares) : table_(table), shares_(std::move(shares)) {
    for (auto& share : shares_) share = leader_share(share, table.width);
    for (size_t p = 0; p < table.size(); ++p)
      if (!table.holds(p, table.leaders[p])) table.leaders[p] = kNone;
    load_ = tally(table.leaders, shares_.size());
  }

  // Prefers the servers that may receive replicas, if there is a topology.
  void fill(const Topology* topology) {
    const auto rank = [&](Index s) {
      return std::pair(topology != nullptr && !topology->receives(s), load_[s] - shares_[s].low);
    };
    for (size_t p = 0; p < table_.size(); ++p) {
      if (table_.leaders[p] != kNone) continue;
      Index best = kNone;
      for (const Index s : table_.row(p))
        if (s != kNone && (best == kNone || rank(s) < rank(best))) best = s;
      if (best != kNone) transfer(p, best);
    }
  }

  void balance() {
    transfer_directly(&Share::high, &Share::low);
    transfer_directly(&Share::high, &Share::high);
    transfer_directly(&Share::low, &Share::low);
    for (Index s = 0; s < shares_.size(); ++s)
      while (shares_[s].distance(load_[s]) > 0 && augment(s)) continue;
  }

 private:
  void transfer(size_t p, Index to) {
    if (table_.leaders[p] != kNone) --load_[table_.leaders[p]];
    ++load_[to];
    table_.leaders[p] = to;
  }

  void transfer_directly(int64_t Share::*above, int64_t Share::*below) {
    for (size_t p = 0; p < table_.size(); ++p) {
      const Index from = table_.leaders[p];
      if (from == kNone || load_[from] <= shares_[from].*above) continue;
      for (const Index to : table_.row(p)) {
        if (to == kNone || load_[to] >= shares_[to].*below) continue;
        transfer(p, to);
        break;
      }
    }
  }

  // Searches breadth-first for a server that can make up for `start`, and shifts leaders along the path.
  bool augment(Index start) {
    if (held_.empty()) {
      held_.resize(shares_.size());
      for (uint32_t p = 0; p < table_.size(); ++p)
        for (const Index s : table_.row(p))
          if (s != kNone) held_[s].push_back(p);
    }
    const bool shed = load_[start] > shares_[start].high;
    std::vector<Index> parent(shares_.size(), kNone), queue{start};
    parent[start] = start;
    for (size_t i = 0; i < queue.size(); ++i) {
      const Index at = queue[i];
      for (const auto p : held_[at])
        for (const Index next : table_.row(p)) {
          if (next == kNone || parent[next] != kNone || table_.leaders[p] != (shed ? at : next)) continue;
          parent[next] = at;
          queue.push_back(next);
          const auto spare = shed ? shares_[next].high - load_[next] : load_[next] - shares_[next].low;
          if (spare <= 0) continue;
          std::vector<Index> path{next};
          while (path.back() != start) path.push_back(parent[path.back()]);
          if (shed) std::reverse(path.begin(), path.end());
          shift(path, std::min(spare, shares_[start].distance(load_[start])));
          return true;
        }
    }
    return false;
  }

  // Passes up to `count` leaders from each server of the path to the next.
  void shift(const std::vector<Index>& path, int64_t count) {
    std::vector<std::vector<uint32_t>> hops(path.size() - 1);
    for (size_t i = 0; i < hops.size(); ++i) {
      for (const auto p : held_[path[i]])
        if (std::ssize(hops[i]) < count && table_.leaders[p] == path[i] && table_.holds(p, path[i + 1]))
          hops[i].push_back(p);
      count = std::ssize(hops[i]);
    }
    for (size_t i = 0; i < hops.size(); ++i)
      for (int64_t n = 0; n < count; ++n) transfer(hops[i][n], path[i + 1]);
  }

  Table& table_;
  std::vector<Share> shares_;
  std::vector<int64_t> load_;
  std::vector<std::vector<uint32_t>> held_;  // partitions per server; built on first use
};

}  // namespace

void choose_leaders(Draft& draft, bool balance) {
  LeaderBalancer balancer(draft.plan.table, draft.shares);
  balancer.fill(&draft.topology);
  if (balance) balancer.balance();
}

void choose_leaders(Table& table, const std::vector<Share>& replica_shares, bool balance) {
  LeaderBalancer balancer(table, replica_shares);
  balancer.fill(nullptr);
  if (balance) balancer.balance();
}

}  // namespace cantle::route
