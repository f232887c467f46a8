// Puts each partition on one copyset: first by the sets' weights, preferring the set that needs the fewest copies, and
// then so that the rounding does not add up on a server that is in several sets.
#include <algorithm>
#include <tuple>

#include "lib/control/route/draft.h"

namespace cantle::route {
namespace {

class CopysetPlanner {
 public:
  CopysetPlanner(const Draft& draft, std::span<const Copyset> sets)
      : d_(draft),
        sets_(sets),
        sets_of_(draft.topology.size()),
        chosen_(draft.before.size(), kNone),
        counts_(sets.size()),
        load_(draft.topology.size()),
        spare_(std::ssize(chosen_)) {
    int64_t total = 0;
    for (const auto& set : sets) total += set.weight;
    total = std::max<int64_t>(total, 1);
    for (Index j = 0; j < sets.size(); ++j) {
      const int64_t scaled = std::ssize(chosen_) * sets[j].weight;
      quotas_.push_back({scaled / total, (scaled + total - 1) / total});
      spare_ -= quotas_.back().low;
      for (const Index s : sets[j].servers) sets_of_[s].push_back(j);
    }
  }

  // Returns false if a partition is on none of the sets.
  bool keep_all() {
    for (size_t p = 0; p < chosen_.size(); ++p) {
      const Index j = closest(p, d_.topology.replicas(), false);
      if (j == kNone) return false;
      assign(p, j);
    }
    return true;
  }

  void plan(uint64_t seed) {
    for (int64_t kept = d_.topology.replicas(); kept > 0; --kept)
      for (size_t p = 0; p < chosen_.size(); ++p)
        if (const Index j = chosen_[p] == kNone ? closest(p, kept, true) : kNone; j != kNone) take(p, j);
    auto next = static_cast<Index>(seed % sets_.size());
    for (size_t p = 0; p < chosen_.size(); ++p)
      for (; chosen_[p] == kNone; next = (next + 1) % static_cast<Index>(sets_.size()))
        if (has_room(next)) take(p, next);
    polish();
  }

  void polish() {
    while (imbalance() > 0 && even_out()) continue;
  }
  bool within_one() const {
    for (Index s = 0; s < load_.size(); ++s)
      if (penalty(s) > 1) return false;
    return true;
  }

  int64_t imbalance() const {
    int64_t sum = 0;
    for (Index s = 0; s < load_.size(); ++s) sum += penalty(s);
    return sum;
  }
  const Copyset& set_of(size_t p) const { return sets_[chosen_[p]]; }

 private:
  int64_t penalty(Index s) const { return d_.shares[s].distance(load_[s]) * d_.shares[s].distance(load_[s]); }
  bool has_room(Index j) const { return counts_[j] < (spare_ > 0 ? quotas_[j].high : quotas_[j].low); }
  int64_t overlap(size_t p, Index j) const {
    return std::count_if(sets_[j].servers.begin(), sets_[j].servers.end(),
                         [&](Index s) { return d_.before.holds(p, s); });
  }

  // The emptiest set that already has `kept` of the partition's replicas.
  Index closest(size_t p, int64_t kept, bool needs_room) const {
    const auto room = [&](Index j) { return quotas_[j].low - counts_[j]; };
    Index best = kNone;
    for (const Index s : d_.before.row(p))
      for (const Index j : s != kNone ? std::span(sets_of_[s]) : std::span<const Index>())
        if ((!needs_room || has_room(j)) && overlap(p, j) == kept && (best == kNone || room(j) > room(best))) best = j;
    return best;
  }

  // Returns the change in imbalance.
  int64_t add(Index j, int64_t count) {
    int64_t change = 0;
    counts_[j] += count;
    for (const Index s : sets_[j].servers) {
      change -= penalty(s);
      load_[s] += count;
      change += penalty(s);
    }
    return change;
  }
  void assign(size_t p, Index j) {
    if (chosen_[p] != kNone) add(chosen_[p], -1);
    add(chosen_[p] = j, 1);
  }
  void take(size_t p, Index j) {
    spare_ -= counts_[j] >= quotas_[j].low ? 1 : 0;
    assign(p, j);
  }

  // Moves at most one partition off each set, if that lowers the imbalance. Returns whether any moved.
  bool even_out() {
    bool moved = false;
    for (Index from = 0; from < sets_.size(); ++from) {
      if (counts_[from] == 0) continue;
      int64_t best = -add(from, -1);
      Index to = kNone;
      for (Index j = 0; j < sets_.size(); ++j) {
        if (const int64_t change = add(j, 1); change < best) std::tie(best, to) = std::pair(change, j);
        add(j, -1);
      }
      add(from, 1);
      if (to == kNone) continue;
      assign(cheapest(from, to), to);
      moved = true;
    }
    return moved;
  }

  size_t cheapest(Index from, Index to) const {
    const auto saved = [&](size_t p) { return overlap(p, to) - overlap(p, from); };
    size_t best = SIZE_MAX;
    for (size_t p = 0; p < chosen_.size(); ++p)
      if (chosen_[p] == from && (best == SIZE_MAX || saved(p) > saved(best))) best = p;
    return best;
  }

  const Draft& d_;
  std::span<const Copyset> sets_;
  std::vector<std::vector<Index>> sets_of_;  // by server
  std::vector<Index> chosen_;                // by partition
  std::vector<Share> quotas_;
  std::vector<int64_t> counts_, load_;  // partitions by set and by server
  int64_t spare_;                       // how many sets may still get their quota rounded up
};

}  // namespace

void place_on_copysets(Draft& draft, std::span<const Copyset> sets, uint64_t seed) {
  CopysetPlanner current(draft, sets), fresh(draft, sets);
  const bool listed = current.keep_all(), close = listed && current.within_one();
  close ? current.polish() : fresh.plan(seed);
  const auto& best = close || (listed && current.imbalance() <= fresh.imbalance()) ? current : fresh;
  for (size_t p = 0; p < draft.before.size(); ++p) draft.put_row(p, best.set_of(p).servers);
}

}  // namespace cantle::route
