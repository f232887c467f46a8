#include "lib/control/route/cluster_balance.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <tuple>
#include <utility>

#include "lib/control/route/draft.h"

namespace cantle::route {
namespace {

constexpr int64_t kReplicaUnits = 64;      // costs measure bytes in this fraction of an average replica
constexpr int64_t kAverageKibMin = 4096;   // smaller replicas are balanced mostly by count
constexpr int64_t kToleranceDivisor = 10;  // bytes within a tenth of the share move nothing
constexpr int64_t kSmallDivisor = 16;      // nor is a replica below this fraction of the average moved for its bytes
constexpr int kByteStepsMax = 256;         // per plan; bounds the planning time

int64_t square(int64_t x) { return x * x; }

// One server's load from all tables, and its share of it.
struct Account {
  Load load;
  Share replicas, leaders;
  int64_t kib = 0;
  int64_t room = INT64_MAX / 2;
};

class ClusterBalancer {
 public:
  ClusterBalancer(Draft& draft, std::span<const Server> servers, const Background& background, bool leaders)
      : d_(draft),
        table_(draft.plan.table),
        sizes_(background.sizes),
        accounts_(servers.size()),
        cells_(servers.size()) {
    sizes_.resize(table_.size());
    auto totals = background.totals;
    for (const auto kib : sizes_) totals[table_.width].add({1, leaders ? 1 : 0, kib});
    set_shares(servers, totals);
    for (Index s = 0; s < servers.size(); ++s) {
      if (const auto it = background.servers.find(servers[s].id); it != background.servers.end())
        accounts_[s].load = it->second;
      if (const auto it = background.room.find(servers[s].id); it != background.room.end())
        accounts_[s].room = it->second;
    }
    for (uint32_t cell = 0; cell < table_.cells.size(); ++cell)
      if (table_.cells[cell] != kNone) book(cell, 1);
  }

  // Returns whether anything changed.
  bool balance_replicas(Freedom freedom) {
    bool changed = false;
    for (bool progress = true; std::exchange(progress, false);)
      for (Index from = 0; from < accounts_.size(); ++from) {
        auto step = best_move(from, freedom);
        if (step.gain <= 0 && freedom == Freedom::any) step = best_swap(from);
        if (step.gain <= 0) continue;
        if (count_gain(from, step.to) <= 0 || step.back != kNone) ++byte_steps_;
        put(step.cell, step.to);
        if (step.back != kNone) put(step.back, from);
        changed = progress = true;
      }
    return changed;
  }

  // The same for rows that must be copysets.
  bool balance_rows(std::span<const Copyset> sets, Freedom freedom) {
    std::map<std::vector<Index>, Index> index;
    for (Index j = 0; j < sets.size(); ++j) index[sets[j].servers] = j;
    std::vector<Index> set_of;
    for (size_t p = 0; p < table_.size(); ++p) set_of.push_back(index.at({table_.row(p).begin(), table_.row(p).end()}));
    auto smallest = smallest_on_each(sets.size(), set_of);
    bool changed = false;
    for (bool progress = true; std::exchange(progress, false);)
      for (uint32_t p = 0; p < table_.size(); ++p) {
        const Index from = set_of[p];
        Step step;
        for (Index to = 0; to < sets.size(); ++to)
          if (to != from) consider_row(step, p, sets[from], to, sets[to], smallest[to], freedom);
        if (step.gain <= 0) continue;
        put_row(p, sets[set_of[p] = step.to]);
        if (step.back != kNone) put_row(step.back, sets[set_of[step.back] = from]);
        byte_steps_ += step.for_bytes ? 1 : 0;
        smallest = smallest_on_each(sets.size(), set_of);
        changed = progress = true;
      }
    return changed;
  }

  void balance_leaders(Freedom freedom) {
    auto own = tally(table_.leaders, accounts_.size());
    const auto cost = [&](Index s, int64_t change) {
      return square(accounts_[s].leaders.distance(accounts_[s].load.leaders + own[s] + change));
    };
    for (bool progress = true; std::exchange(progress, false);)
      for (size_t p = 0; p < table_.size(); ++p) {
        const Index from = table_.leaders[p];
        if (from == kNone || own[from] <= leader_share(d_.shares[from], table_.width).low) continue;
        if (freedom == Freedom::new_copies && from == d_.before.leaders[p]) continue;
        int64_t best = 0;
        for (const Index to : table_.row(p)) {
          if (to == kNone || to == from || !d_.topology.receives(to)) continue;
          const int64_t gain = cost(from, 0) - cost(from, -1) + cost(to, 0) - cost(to, 1);
          if (gain <= best || own[to] >= leader_share(d_.shares[to], table_.width).high) continue;
          best = gain;
          table_.leaders[p] = to;
        }
        --own[from];
        ++own[table_.leaders[p]];
        progress |= best > 0;
      }
  }

 private:
  // `cell` goes to `to`. In a swap, that server's cell `back` goes the other way. For copysets, `cell` and
  // `back` are partitions and `to` is a set.
  struct Step {
    int64_t gain = 0;
    int copies = 0;
    uint32_t cell = kNone, back = kNone;
    Index to = kNone;
    bool for_bytes = false;
    void keep_better(const Step& other) {
      if (other.gain > 0 && (gain <= 0 || std::pair(-other.copies, other.gain) > std::pair(-copies, gain)))
        *this = other;
    }
  };

  // Racks and hosts limit the shares differently for each replica count.
  void set_shares(std::span<const Server> servers, const std::map<uint32_t, Load>& totals) {
    Load all;
    for (const auto& [width, total] : totals) all.add(total, width);
    average_kib_ = std::max(kAverageKibMin, all.kib / std::max<int64_t>(all.replicas, 1));
    for (const auto& [width, total] : totals) {
      if (width == 0) continue;
      const Topology topology(servers, width);
      const auto replicas = topology.shares(total.replicas), leaders = topology.shares(total.leaders),
                 bytes = topology.shares(units(total.kib));
      for (Index s = 0; s < servers.size(); ++s) {
        auto& a = accounts_[s];
        const auto led = leader_share(leaders[s], width);
        a.replicas = {a.replicas.low + replicas[s].low, a.replicas.high + replicas[s].high};
        a.leaders = {a.leaders.low + led.low, a.leaders.high + led.high};
        a.kib += bytes[s].low * average_kib_ / kReplicaUnits;
      }
    }
  }

  int64_t units(int64_t kib) const { return kib * kReplicaUnits / average_kib_; }
  int64_t size(uint32_t cell) const { return sizes_[cell / table_.width]; }
  int64_t excess(Index s) const { return accounts_[s].load.kib - accounts_[s].kib; }
  bool uneven(Index s) const {
    return std::abs(excess(s)) > std::max(accounts_[s].kib / kToleranceDivisor, kAverageKibMin);
  }
  bool bytes_call_for(Index from, Index to) const {
    return byte_steps_ < kByteStepsMax && excess(from) > excess(to) && (uneven(from) || uneven(to));
  }
  bool has_room(uint32_t cell, Index to) const { return d_.cost(cell, to) == 0 || size(cell) <= accounts_[to].room; }

  int64_t count_gain(Index from, Index to) const {
    const auto cost = [&](Index s, int64_t change) {
      return square(kReplicaUnits * accounts_[s].replicas.distance(accounts_[s].load.replicas + change));
    };
    return cost(from, 0) - cost(from, -1) + cost(to, 0) - cost(to, 1);
  }
  int64_t byte_gain(Index from, Index to, int64_t kib) const {
    const auto cost = [&](Index s, int64_t change) { return square(units(excess(s) + change)); };
    return cost(from, 0) - cost(from, -kib) + cost(to, 0) - cost(to, kib);
  }
  int64_t margin(int64_t kib) const { return square(units(kib)) / 2; }

  Step best_move(Index from, Freedom freedom) const {
    Step best;
    if (d_.load[from] <= d_.shares[from].low) return best;
    for (Index to = 0; to < accounts_.size(); ++to) {
      if (to == from || !d_.topology.receives(to) || d_.load[to] >= d_.shares[to].high) continue;
      const int64_t by_count = count_gain(from, to);
      if (by_count <= 0 && !bytes_call_for(from, to)) continue;
      for (const auto cell : cells_[from]) {
        const bool is_new = d_.cost(cell, from) == 1;
        if (!is_new && (freedom != Freedom::any || (by_count <= 0 && size(cell) < average_kib_ / kSmallDivisor)))
          continue;
        if (!has_room(cell, to) || !d_.fits(cell, to)) continue;
        const int64_t gain = by_count + byte_gain(from, to, size(cell)) - (is_new ? 0 : margin(size(cell)));
        best.keep_better({gain, d_.cost(cell, to) - d_.cost(cell, from), cell, kNone, to});
      }
    }
    return best;
  }

  // Exchanges a replica for the smallest one of another server, if that is at least a quarter smaller.
  Step best_swap(Index from) const {
    Step best;
    for (Index to = 0; to < accounts_.size(); ++to) {
      if (!bytes_call_for(from, to) || !d_.topology.receives(to) || !d_.topology.receives(from)) continue;
      uint32_t back = kNone;
      for (const auto cell : cells_[to])
        if ((back == kNone || size(cell) < size(back)) && d_.fits(cell, from)) back = cell;
      if (back == kNone) continue;
      for (const auto cell : cells_[from]) {
        const int64_t kib = size(cell) - size(back);
        if (kib < std::max(size(cell) / 4, average_kib_ / kSmallDivisor)) continue;
        if (has_room(cell, to) && d_.fits(cell, to))
          best.keep_better({byte_gain(from, to, kib) - margin(size(cell)), 0, cell, back, to});
      }
    }
    return best;
  }

  std::vector<uint32_t> smallest_on_each(size_t sets, const std::vector<Index>& set_of) const {
    std::vector<uint32_t> smallest(sets, kNone);
    for (uint32_t p = 0; p < set_of.size(); ++p)
      if (auto& known = smallest[set_of[p]]; known == kNone || sizes_[p] < sizes_[known]) known = p;
    return smallest;
  }

  // Considers moving partition `p` to another set, and exchanging it for that set's partition `back`. The rules are
  // those of best_move() and best_swap(), for all servers that differ between the sets.
  void consider_row(Step& best, uint32_t p, const Copyset& own, Index set, const Copyset& other, uint32_t back,
                    Freedom freedom) const {
    const auto lists = [](const Copyset& c, Index s) { return std::count(c.servers.begin(), c.servers.end(), s) != 0; };
    const uint32_t cell = p * table_.width;
    const int64_t kib = sizes_[p], surplus = back != kNone ? kib - sizes_[back] : 0;
    Step move{.cell = p, .to = set}, swap{.cell = p, .back = back, .to = set, .for_bytes = true};
    int64_t by_count = 0;
    bool within_shares = true, by_bytes = false;
    auto next = other.servers.begin();
    for (const Index from : own.servers) {
      if (lists(other, from)) continue;
      while (lists(own, *next)) ++next;
      const Index to = *next++;
      if (!has_room(cell, to)) return;
      within_shares &= d_.load[from] > d_.shares[from].low && d_.load[to] < d_.shares[to].high;
      by_bytes |= bytes_call_for(from, to);
      by_count += count_gain(from, to);
      move.copies += d_.cost(cell, to) - d_.cost(cell, from);
      move.gain += byte_gain(from, to, kib);
      swap.gain += byte_gain(from, to, surplus) - margin(kib);
    }
    move.gain += by_count - std::max(move.copies, 0) * margin(kib);
    move.for_bytes = by_count <= 0;
    const bool free = move.copies <= 0, any = freedom == Freedom::any;
    const bool wanted = by_count > 0 || (by_bytes && (free || kib >= average_kib_ / kSmallDivisor));
    if (within_shares && wanted && (free || any)) best.keep_better(move);
    swap.copies = 2 * static_cast<int>(table_.width);
    if (any && by_bytes && surplus >= std::max(kib / 4, average_kib_ / kSmallDivisor)) best.keep_better(swap);
  }

  void put_row(uint32_t p, const Copyset& set) {
    for (uint32_t slot = 0; slot < table_.width; ++slot) put(p * table_.width + slot, set.servers[slot]);
  }

  void book(uint32_t cell, int64_t times) {
    const Index s = table_.cells[cell];
    accounts_[s].load.add({1, 0, size(cell)}, times);
    accounts_[s].room -= times * d_.cost(cell, s) * size(cell);
    if (times > 0)
      cells_[s].push_back(cell);
    else
      std::erase(cells_[s], cell);
  }
  void put(uint32_t cell, Index to) {
    book(cell, -1);
    d_.put(cell, to);
    book(cell, 1);
  }

  Draft& d_;
  Table& table_;
  std::vector<int64_t> sizes_;
  std::vector<Account> accounts_;             // `load.leaders` leaves out this table
  std::vector<std::vector<uint32_t>> cells_;  // per server
  int64_t average_kib_ = kAverageKibMin;
  int byte_steps_ = 0;
};

}  // namespace

void balance_cluster(Plan& plan, const Table& before, std::span<const Server> servers, const Background& background,
                     Freedom freedom, bool leaders, std::span<const Copyset> copysets) {
  const Topology topology(servers, plan.table.width);
  Draft draft{before, topology, topology.shares(before.size()), tally(plan.table.cells, servers.size()),
              std::move(plan)};
  ClusterBalancer balancer(draft, servers, background, leaders);
  const auto balance = [&](Freedom f) {
    return copysets.empty() ? balancer.balance_replicas(f) : balancer.balance_rows(copysets, f);
  };
  bool moved = balance(Freedom::new_copies);
  if (freedom == Freedom::any) moved |= balance(freedom);
  if (moved) choose_leaders(draft, !draft.plan.repair_only || topology.can_balance());
  if (leaders) balancer.balance_leaders(freedom);
  plan = std::move(draft.plan);
}

}  // namespace cantle::route
