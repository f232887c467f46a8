// Queries about a partition's placement goal and its moves (declared in partition.h).
#include <algorithm>

#include "lib/common/model/map/partition.h"

namespace cantle::model {

size_t slot_count(const Partition& p) {
  const auto shares_slot = [](const Move& move) { return !move.adds() && !move.removes(); };
  return p.assignments.size() - std::count_if(p.moves.begin(), p.moves.end(), shares_slot);
}

bool in_goal(const Partition& p, const ServerId& server) { return std::ranges::contains(p.goal, server); }

bool goal_reached(const Partition& p) {
  return p.moves.empty() && p.goal.size() == p.assignments.size() &&
         std::all_of(p.assignments.begin(), p.assignments.end(), [&](const auto& a) { return in_goal(p, a.server); });
}

bool may_move(const Partition& p, const Assignment* from, bool from_dead) {
  return !being_filled(p) || (from != nullptr && (from_dead || from->state != AssignmentState::available));
}

bool target_filled(const Partition& p, const Move& move) {
  const auto* to = find_assignment(p, move.to);
  return to != nullptr && to->state == AssignmentState::available && move.cancelled.value == 0;
}

std::vector<ServerId> settled_servers(const Partition& p) {
  std::vector<ServerId> servers;
  for (const auto& a : p.assignments) {
    const auto drops = [&](const Move& move) { return a.id == (target_filled(p, move) ? move.from : move.to); };
    if (std::none_of(p.moves.begin(), p.moves.end(), drops)) servers.push_back(a.server);
  }
  return servers;
}

size_t copies_left(const Partition& p) {
  if (p.goal.empty())
    return std::count_if(p.assignments.begin(), p.assignments.end(),
                         [](const Assignment& a) { return !answers_reads(a.state); });
  return std::count_if(p.goal.begin(), p.goal.end(), [&](const ServerId& server) {
    const auto* a = find_assignment(p, server);
    return a == nullptr || !answers_reads(a->state);
  });
}

}  // namespace cantle::model
