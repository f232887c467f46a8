// Placement goals: SET_GOALS records where partitions should end up, START_MOVE takes one step towards that.

#include "lib/common/model/map/apply_parts.h"

namespace cantle::model::detail {
namespace {

// Uses the lowest free slot. Other slots keep their numbers, because a leader record identifies voters by slot.
void add_slot(Partition& p, const NewAssignment& to, TxnSeq now) {
  uint32_t slot = 0;
  while (slot < p.assignments.size() && p.assignments[slot].slot == slot) slot++;
  p.assignments.insert(p.assignments.begin() + slot, {to.server, to.id, slot, AssignmentState::proposed, {}, now});
}

}  // namespace

base::Status apply(Draft& draft, const ops::SetGoals& op) {
  if (op.replicas != 0) draft.file.replicas = op.replicas;
  for (const auto& goal : op.goals) {
    TRY_ASSIGN(auto p, draft.partition(goal.partition));
    if (goal.servers.size() != draft.file.replicas)
      return refused("goal", "the goal of partition " + to_string(p.id) + " names " +
                                 std::to_string(goal.servers.size()) + " servers, but the table has " +
                                 std::to_string(draft.file.replicas) + " replicas");
    p.goal = goal.servers;
    if (!goal.leader.name.empty() && !in_goal(p, goal.leader))
      return refused("goal", "the preferred leader of partition " + to_string(p.id) + " is not one of its servers");
    if (draft.file.replication == Replication::quorum) p.preferred_leader = goal.leader;
    if (goal_reached(p)) p.goal.clear();
    if (p != *draft.file.find(p.id)) draft.changed(std::move(p));
  }
  return base::ok();
}

base::Status apply(Draft& draft, const ops::StartMove& op) {
  TRY_ASSIGN(auto p, draft.partition(op.partition));
  const auto* from = find_assignment(p, op.from);
  const bool adds = op.from.none(), removes = op.to.id.none();
  const bool resumes = removes && op.from_dead && !p.moves.empty() && p.moves.front().removes() &&
                       p.moves.front().from == op.from && p.moves.front().cancelled.value != 0;
  // Undoing a removal needs the removed replica. If that is dead, the removal goes ahead whatever the goal (S60).
  if (resumes) p.moves.clear();
  const bool source_fits = adds ? slot_count(p) < p.goal.size() : from != nullptr && !in_goal(p, from->server);
  const bool target_fits = removes ? slot_count(p) > p.goal.size() : in_goal(p, op.to.server);
  if (!resumes && (p.goal.empty() || !source_fits || !target_fits))
    return conflict("goal", "the goal of partition " + to_string(p.id) + " does not call for this move");
  if (!adds && !removes) return detail::apply(draft, ops::Replace{p.id, op.attempt, op.from, op.to, op.from_dead});
  if (being_reshaped(p) || !p.moves.empty())
    return conflict("reshaping", "partition " + to_string(p.id) + " is already being split, merged or moved");
  if (!may_move(p, from, op.from_dead))
    return conflict("filling", "a replica of partition " + to_string(p.id) + " is still being bootstrapped");
  p.moves.push_back({op.attempt, op.from, op.to.id, removes && op.from_dead, draft.file.txnseq});
  if (adds) add_slot(p, op.to, draft.file.txnseq);
  draft.changed(std::move(p));
  return base::ok();
}

}  // namespace cantle::model::detail
