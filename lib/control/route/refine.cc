// Placement is a minimum-cost flow problem, solved here by cancelling negative cycles.
//
// The graph has one vertex per server, so its size does not depend on the number of partitions. An edge u -> v means
// that v can take one of u's replicas; its cost is the change in the number of copies. One extra vertex, the hub, lets
// a cycle change two servers' loads and charges for leaving their shares. A draft without a negative cycle is optimal.
#include <algorithm>
#include <array>
#include <deque>
#include <numeric>

#include "lib/control/route/draft.h"

namespace cantle::route {
namespace {

constexpr int8_t kNoEdge = INT8_MAX;
constexpr int64_t kImbalanceCost = 2 * kServersMax;  // more than the copies of any cycle
constexpr int64_t kInfiniteCost = int64_t{1} << 40;

class CycleCanceller {
 public:
  using Cycle = std::vector<Index>;

  explicit CycleCanceller(Draft& draft)
      : d_(draft), table_(draft.plan.table), hub_(draft.topology.size()), cells_(hub_), edges_(hub_) {
    for (uint32_t cell = 0; cell < table_.cells.size(); ++cell)
      if (table_.cells[cell] != kNone) cells_[table_.cells[cell]].push_back(cell);
  }

  bool improve() {
    Cycle cycle = find_cycle();
    if (cycle.empty()) return false;
    while (shorten(cycle)) continue;
    std::vector<Step> steps;
    for (size_t i = 0; i < cycle.size(); ++i) {
      const Index from = cycle[i], to = cycle[(i + 1) % cycle.size()];
      steps.push_back({from, to, cost(from, to)});
    }
    const bool improved = rotate(steps);
    while (rotate(steps)) continue;
    return improved;
  }

 private:
  struct Step {
    Index from, to;
    int64_t cost;
    size_t cursor = 0;  // in cells_[from]
  };

  // A repair may only reconsider its own choices: new replicas, and which of too many holders to keep.
  bool may_copy(size_t cell) const { return !d_.plan.repair_only || d_.cost(cell, table_.cells[cell]) == 1; }

  // Counts, per domain, the replicas of `from` that cannot go there. This avoids testing every pair of replica and
  // server.
  const std::vector<int8_t>& edges(Index from) {
    auto& out = edges_[from];
    if (!out.empty()) return out;
    out.assign(hub_, kNoEdge);
    std::array<uint32_t, 2> replicas{};  // indexed by the copies saved when the replica leaves
    std::vector<std::array<uint32_t, 2>> blocked(3 * hub_);
    const auto offer = [&](Index to, int price) { out[to] = std::min(out[to], static_cast<int8_t>(price)); };
    std::vector<uint32_t> full;
    for (const auto cell : cells_[from]) {
      if (table_.cells[cell] != from) continue;
      const size_t p = cell / table_.width, slot = cell % table_.width;
      const int saved = d_.cost(cell, from);
      for (const Index s : d_.before.row(p))
        if (s != kNone && !table_.holds(p, s) && d_.topology.receives(s) && d_.fits(cell, s)) offer(s, -saved);
      if (!may_copy(cell)) continue;
      ++replicas[saved];
      full.clear();
      for (const Index s : table_.row(p)) {
        if (s == from || s == kNone) continue;
        const auto domain = d_.topology.full_domain(table_.row(p), slot, s);
        if (std::ranges::contains(full, domain)) continue;
        full.push_back(domain);
        ++blocked[domain][saved];
      }
    }
    for (Index to = 0; to < hub_; ++to) {
      if (to == from || !d_.topology.receives(to)) continue;
      const auto &host = blocked[d_.topology.host(to)], &rack = blocked[d_.topology.rack(to)];
      for (const int saved : {0, 1})
        if (blocked[to][saved] + host[saved] + rack[saved] < replicas[saved]) offer(to, 1 - saved);
    }
    return out;
  }

  int64_t cost(Index from, Index to) {
    if (from == to) return kInfiniteCost;
    if (from != hub_ && to != hub_) {
      const auto price = edges(from)[to];
      return price == kNoEdge ? kInfiniteCost : price;
    }
    const Index s = from == hub_ ? to : from;
    const auto& share = d_.shares[s];
    return kImbalanceCost * (share.distance(d_.load[s] + (from == hub_ ? -1 : 1)) - share.distance(d_.load[s]));
  }

  // Bellman-Ford from the hub, which has an edge to every server. Stops as soon as the predecessors form a cycle.
  Cycle find_cycle() {
    std::vector<int64_t> distance(hub_ + 1);
    std::vector<Index> parent(hub_ + 1, hub_);
    std::vector<bool> queued(hub_ + 1, true);
    std::deque<Index> queue(hub_);
    std::iota(queue.begin(), queue.end(), 0);
    for (Index s = 0; s < hub_; ++s) distance[s] = cost(hub_, s);
    std::stable_sort(queue.begin(), queue.end(), [&](Index a, Index b) { return distance[a] < distance[b]; });
    const auto path = [&](Index first, Index last) {
      Cycle cycle{last};
      while (cycle.back() != first) cycle.push_back(parent[cycle.back()]);
      return Cycle(cycle.rbegin(), cycle.rend());
    };
    for (; !queue.empty(); queue.pop_front()) {
      const Index from = queue.front();
      queued[from] = false;
      const auto& out = edges(from);
      Index end = kNone;
      int64_t best = 0;
      for (Index to = 0; to < hub_; ++to) {
        if (out[to] == kNoEdge || distance[from] + out[to] >= distance[to]) continue;
        for (Index s = from; s != hub_; s = parent[s])
          if (s == to) return path(to, from);
        distance[to] = distance[from] + out[to];
        parent[to] = from;
        if (const auto total = distance[to] + cost(to, hub_); total < best) {
          best = total;
          end = to;
        }
        if (!queued[to]) queue.push_back(to);
        queued[to] = true;
      }
      if (end != kNone) return path(hub_, end);
    }
    return {};
  }

  // Replaces the cycle by a shorter negative one if a single edge closes one. In a cycle without such a shortcut,
  // steps that touch the same partition cannot conflict.
  bool shorten(Cycle& cycle) {
    for (size_t turn = 0; turn < cycle.size(); ++turn) {
      int64_t sum = 0;
      for (size_t last = 1; last + 1 < cycle.size(); ++last) {
        sum += cost(cycle[last - 1], cycle[last]);
        if (sum + cost(cycle[last], cycle.front()) >= 0) continue;
        cycle.resize(last + 1);
        return true;
      }
      std::rotate(cycle.begin(), cycle.begin() + 1, cycle.end());
    }
    return false;
  }

  uint32_t next_cell(Step& step) const {
    while (step.cursor < cells_[step.from].size()) {
      const auto cell = cells_[step.from][step.cursor++];
      if (table_.cells[cell] == step.from && d_.cost(cell, step.to) - d_.cost(cell, step.from) <= step.cost &&
          d_.fits(cell, step.to))
        return cell;
    }
    return kNone;
  }

  // Moves one replica along every step, or nothing if the cycle is used up.
  bool rotate(std::vector<Step>& steps) {
    std::vector<std::pair<uint32_t, const Step*>> moves;
    for (auto& step : steps) {
      if (step.from == hub_ || step.to == hub_) {
        if (cost(step.from, step.to) > step.cost) return false;
      } else if (moves.emplace_back(next_cell(step), &step).first == kNone) {
        return false;
      }
    }
    for (const auto& [cell, step] : moves) d_.put(cell, step->to);
    if (!std::all_of(moves.begin(), moves.end(), [&](const auto& m) { return d_.fits(m.first, m.second->to); })) {
      for (const auto& [cell, step] : moves) d_.put(cell, step->from);
      return false;
    }
    for (const auto& [cell, step] : moves) {
      cells_[step->to].push_back(cell);
      edges_[step->from].clear();
      for (const Index s : table_.row(cell / table_.width))
        if (s != kNone) edges_[s].clear();
    }
    return true;
  }

  Draft& d_;
  const Table& table_;
  const Index hub_;
  std::vector<std::vector<uint32_t>> cells_;  // per server; may still list cells that it has given away
  std::vector<std::vector<int8_t>> edges_;    // per server; empty: not computed
};

bool meets_bounds(const Draft& d) {
  for (Index s = 0; s < d.topology.size(); ++s)
    if (d.shares[s].distance(d.load[s]) != 0) return false;
  return d.plan.copies <= d.plan.minimum;
}

}  // namespace

void refine(Draft& draft) {
  if (meets_bounds(draft)) return;
  CycleCanceller canceller(draft);
  while (canceller.improve() && !meets_bounds(draft)) continue;
}

}  // namespace cantle::route
