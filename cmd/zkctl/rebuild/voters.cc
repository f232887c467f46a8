#include "cmd/zkctl/rebuild/voters.h"

#include <algorithm>
#include <map>
#include <set>

namespace cantle::rebuild {
namespace {

// The intended voters first, then both sides of each move whose membership change may or may not have happened.
std::vector<const model::Assignment*> possible_voters(const model::Partition& partition) {
  auto replicas = model::should_vote(partition);
  for (const auto& move : partition.moves) {
    if (!move.removes() && model::target_filled(partition, move)) continue;
    for (const auto& replica : partition.assignments)
      if ((replica.id == move.from || replica.id == move.to) && replica.state != model::AssignmentState::proposed)
        replicas.push_back(&replica);
  }
  return replicas;
}

}  // namespace

VoterChoice choose_voters(const model::Partition& partition, const LogEnd& log_end) {
  const auto replicas = possible_voters(partition);
  std::map<uint32_t, const model::Assignment*> slots;
  std::set<uint32_t> unreadable;
  for (const auto* replica : replicas) {
    auto*& best = slots[replica->slot];
    if (best == nullptr || log_end(*replica) > log_end(*best)) best = replica;
    if (!log_end(*replica)) unreadable.insert(replica->slot);
  }
  VoterChoice choice;
  choice.majority_lost = slots.size() - unreadable.size() < model::majority(slots.size());
  for (const auto* replica : replicas)
    if (choice.majority_lost && !log_end(*replica)) slots[replica->slot] = replica;

  std::vector<const model::Assignment*> ranked;
  for (const auto& [slot, replica] : slots) ranked.push_back(replica);
  std::stable_sort(ranked.begin(), ranked.end(), [&](auto* a, auto* b) { return log_end(*a) > log_end(*b); });
  const auto newest = log_end(*ranked.front());
  if (!choice.majority_lost && newest != model::LogToken{}) {
    const auto copies = std::count_if(ranked.begin(), ranked.end(), [&](auto* a) { return log_end(*a) == newest; });
    ranked.resize(std::min(ranked.size(), 2 * static_cast<size_t>(copies)));
  }
  std::sort(ranked.begin(), ranked.end(), [](auto* a, auto* b) { return a->slot < b->slot; });
  for (const auto* replica : ranked) choice.voters.push_back({replica->slot, replica->server, replica->id});
  return choice;
}

}  // namespace cantle::rebuild
