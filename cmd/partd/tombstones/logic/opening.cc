#include "cmd/partd/tombstones/logic/opening.h"

#include <algorithm>

namespace cantle::proto::tombstones {
namespace {

// Whether the replica answers reads and its server has not been declared dead.
bool can_send(const model::Partition& partition, const model::Assignment& a) {
  const auto dead = [&](const model::Move& move) { return move.from == a.id && move.from_dead; };
  return model::answers_reads(a.state) && std::none_of(partition.moves.begin(), partition.moves.end(), dead);
}

}  // namespace

std::optional<model::Horizon> announced_horizon(const model::TombstoneState& state, Content content) {
  if (state.unverified && content != Content::complete) return std::nullopt;
  if (content == Content::partial && !state.floor.none()) return model::Horizon{};
  auto horizon = state.horizon;
  if (horizon.ranges.empty()) horizon.ranges.emplace_back();  // version zero: nothing was collected
  return horizon;
}

bool behind(const model::Horizon& horizon, const model::Horizon& other, const model::Interval& keys) {
  auto raised = horizon;
  raised.raise(other, keys);
  return raised.ranges != horizon.ranges;
}

bool ancestor_must_wait(const model::TombstoneState& state, const model::Metadata& map,
                        const model::Partition& partition, const model::Envelope& envelope) {
  const auto* ancestor = model::find_ended(map, envelope.from_assignment).partition;
  if (!state.unverified || ancestor == nullptr || ancestor->was_merged()) return false;
  return std::any_of(partition.assignments.begin(), partition.assignments.end(),
                     [&](const auto& a) { return a.id != envelope.to_assignment && can_send(partition, a); });
}

Opening decide_opening(const model::TombstoneState& state, Content content, const model::Interval& keys,
                       const model::Partition& partition, const Announcements& heard, const model::BulkBegin& message) {
  if (content == Content::complete) return Opening::adopt;
  const auto horizon = message.horizon.value_or(model::Horizon{});
  const bool restored = content == Content::restored;
  if (restored && behind(state.horizon, horizon, keys)) return Opening::discard;

  bool sender_has_peer = false, all_heard = true;
  for (const auto& a : partition.assignments) {
    if (a.id == message.envelope.from_assignment || !can_send(partition, a)) continue;
    sender_has_peer = true;
    all_heard = all_heard && (a.id == message.envelope.to_assignment || heard.contains(a.id));
  }
  // An unverified sender must be verified first. Without a floor here, it has missed no collection.
  if (!state.unverified)
    return !message.horizon && sender_has_peer && !state.floor.none() ? Opening::refuse : Opening::adopt;
  if (!horizon.ranges.empty() && !(restored && behind(horizon, state.horizon, keys)))
    return horizon.highest().none() ? Opening::adopt : Opening::discard;
  // If no replica is intact, a deleted record cannot be told from a lost one, so all are kept.
  return all_heard ? Opening::adopt : Opening::refuse;
}

}  // namespace cantle::proto::tombstones
