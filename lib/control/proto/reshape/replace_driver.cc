#include "lib/control/proto/reshape/replace_driver.h"

#include <algorithm>
#include <set>
#include <utility>

#include "lib/control/model/survivor_handover.h"

namespace cantle::proto {

using driver::Outcome;
using model::ServerId;

namespace {

struct Found {
  const model::Partition* partition = nullptr;
  const model::Move* move = nullptr;
};
Found moving(const model::Metadata& map, const model::AttemptId& attempt) {
  const auto* p = map.partitions.by_attempt(attempt);
  if (p == nullptr) return {};
  for (const auto& m : p->moves)
    if (m.attempt == attempt) return {p, &m};
  return {};
}

// `changing`: the move's target, or its source if it has none.
MoveStep voter_change_step(const World& world, const model::Partition& partition, const model::Move& move,
                           const model::Assignment& changing) {
  const auto seen = world.governments.find(partition.id);
  if (seen == world.governments.end()) return driver::Waiting{"the partition has no leader record", {}};
  const auto& government = seen->second.government;
  const bool old_votes = find_voter(government.voters, move.from) != nullptr;
  const bool new_votes = find_voter(government.voters, move.to) != nullptr;
  if (move.cancelled.value != 0) {
    // Of an older map it may have been swapped yet (see Government).
    const bool undone = (old_votes || move.adds()) && !new_votes && government.txnseq >= move.cancelled;
    if (undone) return model::ops::CancelMove{partition.id, move.attempt, true};
    if (move.adds() || move.removes()) return driver::Waiting{"the leader must confirm the cancellation", {}};
    return driver::Waiting{
        "the leader must restore the old replica as a voter; if that replica is permanently lost, resume the "
        "replacement with zkctl node dead",
        {find_assignment(partition, move.from)->server}};
  }
  const bool settled = government.txnseq >= move.since;
  if (old_votes || !(new_votes || move.removes()) || !settled)
    return driver::Waiting{move.removes()             ? "the leader must remove the replica from the voters"
                           : government.leader.none() ? "the partition has no leader to make the new replica a voter"
                           : move.adds()              ? "the new replica is being backfilled before it becomes a voter"
                                         : "the new replica is being backfilled before it replaces the old voter",
                           {changing.server}};
  if (changing.state == model::AssignmentState::initializing)
    return model::ops::MarkAvailable{changing.id, changing.server};
  return model::ops::FinalizeMove{partition.id, move.attempt};
}

// Whether the partition has a source, or can elect a leader, without the replica `dropped`.
bool works_without(const World& world, const model::Partition& partition, const model::Assignment& dropped) {
  const auto live = [&](const auto& replica) { return world.live.contains(replica.server); };
  if (world.map->replication == model::Replication::push)
    return std::ranges::any_of(partition.assignments, [&](const model::Assignment& a) {
      return a.id != dropped.id && model::answers_reads(a.state) && live(a);
    });
  const auto& voters = world.governments.at(partition.id).government.voters;
  return static_cast<size_t>(std::ranges::count_if(voters, live)) >= majority_of(voters.size());
}

// Holds back a step that ends the move, if it would drop a running replica in favour of ones that are down.
MoveStep keep_survivor(const World& world, const model::Partition& partition, const model::Move& move, MoveStep step) {
  if (std::holds_alternative<driver::Waiting>(step)) return step;
  const bool cancelled = move.cancelled.value != 0;
  const auto* dropped = find_assignment(partition, cancelled ? move.to : move.from);
  if (dropped == nullptr || !world.live.contains(dropped->server)) return step;
  const auto* to = find_assignment(partition, move.to);
  if (to != nullptr && !world.live.contains(to->server) && model::answers_reads(dropped->state) &&
      !model::given_up(partition, move.from))
    return driver::Waiting{"the new replica is down; the old one is kept until it returns or is marked dead",
                           {to->server}};
  if (works_without(world, partition, *dropped)) return step;
  return driver::Waiting{"too many other replicas are down to drop this one; if they are lost, run zkctl recover", {}};
}

}  // namespace

std::vector<ServerId> move_barrier_waits_for(const model::Partition& partition, const model::Move& move,
                                             const World& world) {
  auto replicas = partition.assignments;
  // Nothing is expected of a replica that is marked dead, alive or not.
  std::erase_if(replicas, [&](const auto& a) { return a.id == move.to || (move.from_dead && a.id == move.from); });
  return world.barrier_waits_for(replicas, move.since);
}

MoveStep move_step(const World& world, const model::Partition& partition, const model::Move& move, bool cancel) {
  const auto* to = find_assignment(partition, move.to);
  const auto* from = find_assignment(partition, move.from);
  if ((to == nullptr && !move.removes()) || (from == nullptr && !move.adds()) || to == from)
    return driver::Waiting{"METADATA has no assignment for this replacement", {}};
  // Too late where the replacement of a dead one has taken over: the old one may lack what was written since.
  if (cancel && move.cancelled.value == 0 && !model::given_up(partition, move.from))
    return model::ops::CancelMove{partition.id, move.attempt};
  const auto& changing = to != nullptr ? *to : *from;
  const bool quorum = world.map->replication == model::Replication::quorum;
  if (changing.state == (move.removes() ? model::AssignmentState::available : model::AssignmentState::proposed)) {
    // There is no barrier in a quorum table: no write goes by the map, and the voters are the government's.
    auto who = quorum ? std::vector<ServerId>() : move_barrier_waits_for(partition, move, world);
    if (!who.empty()) return driver::Waiting{"servers of the partition have not observed the replacement", who};
    return model::ops::Initialize{partition.id, move.attempt};
  }
  if (quorum) return keep_survivor(world, partition, move, voter_change_step(world, partition, move, changing));
  if (move.removes() && !move.from_dead && changing.state == model::AssignmentState::leaving)
    return driver::Waiting{"the removed replica is sending its records to the others", {changing.server}};
  if (model::survivor_handover(partition) != nullptr) {
    driver::Waiting waiting{"the remaining replicas are exchanging their records", {}};
    for (const auto& a : partition.assignments)
      if (a.id != move.from) waiting.for_whom.push_back(a.server);
    return waiting;
  }
  if (!move.removes() && changing.state == model::AssignmentState::initializing)
    return driver::Waiting{"the new replica is being backfilled", {changing.server}};
  return keep_survivor(world, partition, move, model::ops::FinalizeMove{partition.id, move.attempt});
}

DriverBase::Decision ReplaceDriver::decide(const World& world) {
  const auto [partition, move] = moving(*world.map, attempt_);
  if (partition == nullptr) return decide_ended(*world.map);
  seen_ = *move;
  auto step = move_step(world, *partition, *move, abort_reason() != nullptr);
  if (auto* waits = std::get_if<driver::Waiting>(&step)) return wait(std::move(waits->why), std::move(waits->for_whom));
  return submit(std::get<model::Operation>(std::move(step)));
}

DriverBase::Decision ReplaceDriver::decide_ended(const model::Metadata& map) const {
  if (!seen_) return end(Outcome::failed, "the replacement is not in METADATA: it was already finished or cancelled");
  if (const auto* p = map.partitions.by_assignment(seen_->to))
    for (const auto& m : p->moves)
      if (m.to == seen_->to)
        return end(Outcome::aborted, "the replacement was cancelled and restarted as " + to_string(m.attempt));
  // A split may have ended the partition since: then its record says whose tenure it was.
  auto known = [&](const model::AssignmentId& id) {
    return map.partitions.by_assignment(id) != nullptr || model::find_ended(map, id).assignment != nullptr;
  };
  if (known(seen_->to)) return end(Outcome::done);
  if (known(seen_->from))
    return end(Outcome::aborted, abort_reason() != nullptr ? *abort_reason() : "the replacement was cancelled");
  return end(Outcome::failed, "neither the old nor the new replica is in METADATA");
}

}  // namespace cantle::proto
