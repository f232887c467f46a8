#include "cmd/zkctl/undrop/sources.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

namespace cantle::zkctl::undrop {
namespace {

// For each final replica's tag, the number of final replicas of its partition.
using FinalReplicas = std::map<std::string, size_t>;

void choose_in_range(Range& range, const FinalReplicas& final_replicas, model::Replication replication) {
  const auto peers = [&](const Source& source) -> size_t {
    const auto found = final_replicas.find(coord::replica_tag(source.replica.assignment));
    return found != final_replicas.end() && source.replica.intact ? found->second : 0;
  };
  auto& sources = range.sources;
  if (sources.empty()) return;
  range.coverage = Coverage::outdated;
  range.needed = 1;
  if (std::ranges::any_of(sources, peers)) {
    std::erase_if(sources, [&](const Source& source) { return peers(source) == 0; });
    const size_t total = peers(sources.front()), majority = total / 2 + 1;
    range.coverage = sources.size() >= total      ? Coverage::all
                     : sources.size() >= majority ? Coverage::majority
                                                  : Coverage::minority;
    const auto unapplied = std::ranges::count_if(sources, [](const Source& s) { return s.replica.unapplied; });
    range.unapplied = static_cast<size_t>(unapplied) >= majority;
    if (replication == model::Replication::push) range.needed = std::min(majority, sources.size());
  }
  if (replication == model::Replication::push) return;
  // A quorum replica applies only committed writes, so the one that is furthest has all that the others have.
  const auto position = [](const Source& s) { return std::pair(s.replica.applied.epoch, s.replica.applied.lsn); };
  const auto furthest = position(*std::ranges::max_element(sources, {}, position));
  std::erase_if(sources, [&](const Source& source) { return position(source) != furthest; });
}

}  // namespace

std::vector<Range> choose_sources(const coord::DroppedTable& table, const std::vector<Source>& trash) {
  FinalReplicas final_replicas;
  for (const auto& tags : table.partitions)
    for (const auto& tag : tags) final_replicas[tag] = tags.size();
  std::map<std::string, std::vector<Source>> by_begin{{"", {}}};
  for (const auto& source : trash) {
    by_begin.try_emplace(source.replica.interval.begin);
    by_begin.try_emplace(source.replica.interval.end);
  }
  for (const auto& source : trash) {
    const auto& interval = source.replica.interval;
    for (auto at = by_begin.find(interval.begin); at != by_begin.end() && interval.contains(at->first); ++at)
      at->second.push_back(source);
  }
  const auto replication = table.definition ? table.definition->replication : model::Replication::push;
  const auto assignment = [](const Source& source) { return source.replica.assignment; };
  std::vector<Range> ranges;
  for (auto at = by_begin.begin(); at != by_begin.end(); ++at) {
    const auto next = std::next(at);
    Range range{.interval = {at->first, next == by_begin.end() ? "" : next->first}, .sources = std::move(at->second)};
    choose_in_range(range, final_replicas, replication);
    // The bounds of replicas that were not chosen do not divide a range.
    if (!ranges.empty() && std::ranges::equal(ranges.back().sources, range.sources, {}, assignment, assignment))
      ranges.back().interval.end = range.interval.end;
    else
      ranges.push_back(std::move(range));
  }
  return ranges;
}

}  // namespace cantle::zkctl::undrop
