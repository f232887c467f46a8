#include "lib/control/route/planner.h"

#include <algorithm>

#include "lib/common/base/random.h"
#include "lib/common/model/map/scale_options.h"
#include "lib/control/route/copysets.h"
#include "lib/control/route/draft.h"

namespace cantle::route {
namespace {

constexpr size_t kMissesBeforeSweep = 512;
constexpr int kReceiverTries = 48;  // random picks per slot; refine() places what they miss

// A repair tolerates replicas that already share a domain: separating them is balancing. But a row with surplus
// replicas may share one only briefly, as during a move within a host, so it gets a new replica if a server fits.
bool keeps_crowded(const Draft& d, size_t p, size_t kept) {
  if (d.before.width - std::ranges::count(d.before.row(p), kNone) <= d.topology.replicas()) return true;
  for (Index s = 0; s < d.topology.size(); ++s)
    if (d.topology.receives(s) && d.topology.fits(d.plan.table.row(p).first(kept), kept, s)) return false;
  return true;
}

// Copies the replicas that may stay into the draft. Where not all can, the least loaded servers keep theirs.
// Returns the number of empty slots.
int64_t keep_replicas(Draft& d) {
  int64_t empty = 0;
  std::vector<Index> holders;
  for (size_t p = 0; p < d.before.size(); ++p) {
    const auto row = d.plan.table.row(p);
    holders.clear();
    for (const Index s : d.before.row(p))
      if (d.topology.member(s)) holders.push_back(s);
    const auto fill = [&](size_t kept, bool apart) {
      for (const Index s : holders)
        if (kept < row.size() && (apart ? d.topology.fits(row.first(kept), kept, s) : !d.plan.table.holds(p, s)))
          row[kept++] = s;
      return kept;
    };
    size_t kept = fill(0, true);
    if (kept < holders.size()) {
      const auto rank = [&](Index s) { return std::tuple(!d.topology.receives(s), d.load[s] - d.shares[s].low, s); };
      std::sort(holders.begin(), holders.end(), [&](Index a, Index b) { return rank(a) < rank(b); });
      kept = fill(0, true);
      if (d.plan.repair_only && keeps_crowded(d, p, kept)) kept = fill(kept, false);
      for (const Index s : holders) d.load[s] -= d.plan.table.holds(p, s) ? 0 : 1;
    }
    empty += static_cast<int64_t>(row.size() - kept);
  }
  return empty;
}

Draft start_draft(const Table& before, const Topology& topology, bool repair_only) {
  Draft d{before, topology, topology.shares(before.size()), tally(before.cells, topology.size()),
          Plan{.table = Table(before.size(), topology.replicas()), .repair_only = repair_only}};
  int64_t must_gain = 0, may_stay = 0;
  for (Index s = 0; s < topology.size(); ++s) {
    if (!topology.member(s)) d.load[s] = 0;
    must_gain += std::max<int64_t>(0, d.shares[s].low - d.load[s]);
    may_stay += std::min(d.load[s], d.shares[s].high);
  }
  const int64_t empty = keep_replicas(d);
  d.plan.minimum = repair_only ? empty : std::max({empty, must_gain, std::ssize(d.plan.table.cells) - may_stay});
  return d;
}

uint32_t take_at(std::vector<uint32_t>& list, size_t i) {
  std::swap(list[i], list.back());
  const auto taken = list.back();
  list.pop_back();
  return taken;
}

// Hands slots whose holder `gives` to servers below `bound`. Both are picked at random: servers that held the same
// partitions could not take over from each other later.
template <class Gives>
void hand_out(Draft& d, base::Random& random, Gives gives, int64_t Share::*bound) {
  std::vector<uint32_t> vacancies, cells;
  for (Index s = 0; s < d.topology.size(); ++s)
    if (d.topology.receives(s))
      vacancies.insert(vacancies.end(), std::max<int64_t>(0, d.shares[s].*bound - d.load[s]), s);
  if (vacancies.empty()) return;
  for (uint32_t cell = 0; cell < d.plan.table.cells.size(); ++cell)
    if (gives(d.plan.table.cells[cell])) cells.push_back(cell);
  for (size_t misses = 0; !cells.empty() && !vacancies.empty();) {
    const auto cell = take_at(cells, random.below(cells.size()));
    if (!gives(d.plan.table.cells[cell])) {
      // In a large table, one sequential sweep is much cheaper than drawing every exhausted cell at random.
      if (++misses > kMissesBeforeSweep + cells.size() / 64) {
        std::erase_if(cells, [&](uint32_t c) { return !gives(d.plan.table.cells[c]); });
        misses = 0;
      }
      continue;
    }
    for (int tries = 0; tries < kReceiverTries; ++tries) {
      const auto i = random.below(vacancies.size());
      if (!d.fits(cell, vacancies[i])) continue;
      d.put(cell, take_at(vacancies, i));
      break;
    }
  }
}

// Gives each empty slot to the candidate that is furthest below its share.
void fill_empty_slots(Draft& d, const std::vector<Index>& candidates) {
  const auto excess = [&](Index s) { return d.load[s] - d.shares[s].high; };
  for (size_t cell = 0; cell < d.plan.table.cells.size(); ++cell) {
    if (d.plan.table.cells[cell] != kNone) continue;
    Index best = kNone;
    for (const Index s : candidates)
      if ((best == kNone || excess(s) < excess(best)) && d.fits(cell, s)) best = s;
    if (best != kNone) d.put(cell, best);
  }
}

std::vector<Index> receivers_of(const Topology& topology) {
  std::vector<Index> list;
  for (Index s = 0; s < topology.size(); ++s)
    if (topology.receives(s)) list.push_back(s);
  return list;
}

Plan plan_spread(Draft d, const Policy& policy) {
  base::SeededRandom random(policy.seed);
  const bool balance = !d.plan.repair_only;
  const auto is_empty = [](Index s) { return s == kNone; };
  const auto must_give = [&](Index s) { return s != kNone && d.load[s] > d.shares[s].high; };
  const auto may_give = [&](Index s) { return s != kNone && d.load[s] > d.shares[s].low; };
  fill_empty_slots(d, policy.heirs);
  for (const auto bound : {&Share::low, &Share::high}) {
    hand_out(d, random, is_empty, bound);
    if (balance) hand_out(d, random, must_give, bound);
  }
  fill_empty_slots(d, receivers_of(d.topology));
  if (balance) hand_out(d, random, may_give, &Share::low);
  if (policy.heirs.empty()) refine(d);
  d.plan.table.leaders = d.before.leaders;
  choose_leaders(d, balance || (d.plan.copies > 0 && d.topology.can_balance()));
  return std::move(d.plan);
}

// The replicas that the servers gain.
int64_t net_gain(const Draft& d) {
  const auto held = tally(d.before.cells, d.load.size());
  int64_t gain = 0;
  for (Index s = 0; s < held.size(); ++s) gain += std::max<int64_t>(0, d.load[s] - held[s]);
  return gain;
}

Plan plan_copysets(Draft d, std::span<const Copyset> sets, uint64_t seed) {
  place_on_copysets(d, sets, seed);
  d.plan.table.leaders = d.before.leaders;
  choose_leaders(d, true);
  d.plan.minimum = net_gain(d);
  return std::move(d.plan);
}

// Row s lists server s and its nearest neighbours, right and left in turn, skipping those in a full domain.
Table ring_groups(const Topology& topology) {
  const auto ring = receivers_of(topology);
  Table groups(topology.size(), topology.replicas());
  for (size_t at = 0; at < ring.size(); ++at) {
    const auto row = groups.row(ring[at]);
    for (size_t step = 0, filled = 0; step < ring.size() && filled < row.size(); ++step) {
      const Index s = ring[(step % 2 == 1 ? at + (step + 1) / 2 : at + ring.size() - step / 2) % ring.size()];
      if (topology.fits(row, filled, s)) row[filled++] = s;
    }
  }
  return groups;
}

// Balances the leaders as a table with one replica. A partition belongs to the servers whose group it overlaps most,
// which also works for push tables, where no leader is stored.
Plan plan_ring(Draft d, std::span<const Server> servers, const Policy& policy) {
  const Table groups = ring_groups(d.topology);
  Table owners(d.before.size(), std::max(d.before.width, 1U));
  for (size_t p = 0; p < owners.size(); ++p) {
    const auto score = [&](Index s) -> int64_t {
      if (!d.topology.member(s)) return 0;
      const auto group = groups.row(s);
      return 2 * std::count_if(group.begin(), group.end(), [&](Index g) { return d.before.holds(p, g); }) +
             (s == d.before.leaders[p] ? 1 : 0);
    };
    const auto row = d.before.row(p);
    int64_t best = 1;
    for (const Index s : row) best = std::max(best, score(s));
    std::copy_if(row.begin(), row.end(), owners.row(p).begin(), [&](Index s) { return score(s) == best; });
  }
  d.plan.table.leaders = plan(owners, servers, {.replicas = 1, .seed = policy.seed}).table.cells;
  for (size_t cell = 0; cell < d.plan.table.cells.size(); ++cell)
    d.put(cell, groups.row(d.plan.table.leaders[cell / groups.width])[cell % groups.width]);
  d.plan.minimum = net_gain(d);
  return std::move(d.plan);
}

}  // namespace

Placement placement_named(std::string_view name) {
  return name == "ring" ? Placement::ring : name == model::kCopysetsValue ? Placement::copysets : Placement::spread;
}

std::vector<int64_t> tally(std::span<const Index> cells, size_t servers) {
  std::vector<int64_t> counts(servers);
  for (const Index s : cells)
    if (s != kNone) ++counts[s];
  return counts;
}

Plan plan(const Table& before, std::span<const Server> servers, const Policy& policy) {
  const Topology topology(servers, policy.replicas);
  const bool repair_only = policy.repair_only || !policy.heirs.empty() || !topology.can_balance();
  Draft draft = start_draft(before, topology, repair_only);
  if (policy.placement == Placement::ring && !repair_only) return plan_ring(std::move(draft), servers, policy);
  if (policy.placement == Placement::copysets && !repair_only) {
    const auto sets = policy.copysets.empty() ? list_copysets(servers, policy.replicas) : policy.copysets;
    if (!sets.empty()) return plan_copysets(std::move(draft), sets, policy.seed);
  }
  return plan_spread(std::move(draft), policy);
}

}  // namespace cantle::route
