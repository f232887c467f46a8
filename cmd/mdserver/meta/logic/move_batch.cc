#include "cmd/mdserver/meta/logic/move_batch.h"

#include <algorithm>
#include <optional>

#include "lib/common/model/map/table_config.h"
#include "lib/control/proto/reshape/replace_driver.h"
#include "lib/control/route/move_order.h"

namespace cantle::proto {
namespace {

class MoveBatch {
 public:
  MoveBatch(const MoveView& view, base::Random& random)
      : view_(view),
        map_(*view.world.map),
        domains_{view.hosts, view.racks},
        random_(random),
        limit_(model::number_option(map_, "move_copies")) {}

  std::vector<model::Operation> decide() && {
    std::vector<const model::Partition*> pending;
    for (const auto& p : map_.partitions)
      if (!p.moves.empty() || !p.goal.empty()) pending.push_back(&p);
    std::stable_partition(pending.begin(), pending.end(), [&](const auto* p) { return needs_repair(*p); });
    for (const auto* p : pending)
      for (const auto& move : p->moves) advance(*p, move);
    for (auto& [running, initialize] : ready_to_copy_)
      if (take_slot(running)) operations_.push_back(std::move(initialize));
    for (const auto* p : pending)
      if (p->moves.empty() && !model::being_reshaped(*p) && copies_ + at_barrier_ < limit_) start(*p);
    if (operations_.size() > model::kOperationsMax) operations_.resize(model::kOperationsMax);
    return std::move(operations_);
  }

 private:
  bool live(const model::ServerId& server) const { return view_.world.live.contains(server); }
  bool gone(const model::Assignment* a) const {
    return a != nullptr && view_.dead.contains(a->server) && !live(a->server);
  }
  bool needs_repair(const model::Partition& p) const {
    return std::any_of(p.assignments.begin(), p.assignments.end(), [&](const auto& a) { return gone(&a); });
  }
  bool votes(const model::Partition& p, const model::AssignmentId& id) const {
    const auto seen = view_.world.governments.find(p.id);
    return seen != view_.world.governments.end() && find_voter(seen->second.government.voters, id) != nullptr;
  }
  // Enough replicas are up to copy from. A quorum table needs a leader for that.
  // A push copy can start from one replica, but needs half of them to `finish`.
  bool has_source(const model::Partition& p, bool finish = false) const {
    const size_t up = std::count_if(p.assignments.begin(), p.assignments.end(),
                                    [&](const auto& a) { return model::answers_reads(a.state) && live(a.server); });
    const size_t slots = model::slot_count(p) - (!p.moves.empty() && p.moves.front().adds() ? 1 : 0);
    return up >= (map_.replication == model::Replication::quorum ? majority_of(slots) : finish ? (slots + 1) / 2 : 1);
  }

  // Stalled copies have a limit of their own, so that a returning server does not receive all of them at once.
  size_t& pool(bool running) { return running ? copies_ : stalled_; }
  bool take_slot(bool running) { return pool(running)++ < limit_; }

  // The moves towards the goal that keep the replicas apart, starting from the settled servers.
  std::vector<route::Replacement> safe_moves(const model::Partition& p, bool repair_first) const {
    const auto current = model::settled_servers(p);
    std::vector<model::ServerId> unwanted, dead;
    for (const auto& server : current) {
      if (in_goal(p, server)) continue;
      unwanted.push_back(server);
      if (gone(find_assignment(p, server))) dead.push_back(server);
    }
    return route::safe_moves(current, repair_first && !dead.empty() ? dead : unwanted, p.goal, domains_);
  }

  // A move can be committed on a newer map than the one that it was chosen for, so it is checked again before its
  // copy starts. A repair is exempt, because an operator may have ordered it to the only server that is up.
  bool out_of_order(const model::Partition& p, const model::Move& move) const {
    const auto* from = find_assignment(p, move.from);
    const auto* to = find_assignment(p, move.to);
    if (to == nullptr || to->state != model::AssignmentState::proposed || move.from_dead) return false;
    const route::Replacement started{from != nullptr ? from->server : model::ServerId{}, to->server};
    return std::ranges::count(safe_moves(p, false), started) == 0;
  }

  bool abandoned(const model::Partition& p, const model::Move& move) const {
    const auto* from = find_assignment(p, move.from);
    const auto* to = find_assignment(p, move.to);
    // A target that died after it was filled must not take the place of a running source.
    if (gone(to) && from != nullptr && live(from->server) && (model::answers_reads(to->state) || votes(p, move.to)))
      return true;
    if (p.goal.empty() || model::target_filled(p, move)) return false;
    if (out_of_order(p, move)) return true;
    // The target may be all that a recovery can continue from.
    if (to != nullptr && live(to->server) && !has_source(p)) return false;
    // A source that is down cannot get its vote back (S60).
    if (from != nullptr && !live(from->server) && votes(p, move.to)) return false;
    return (to != nullptr && !in_goal(p, to->server)) || (from != nullptr && in_goal(p, from->server));
  }

  MoveStep step_of(const model::Partition& p, const model::Move& move) {
    const auto* from = find_assignment(p, move.from);
    if (!p.goal.empty() && gone(from)) {
      if (move.cancelled.value != 0 && votes(p, move.to)) return model::draw_replace(p, move, random_);
      if (move.cancelled.value != 0 && move.removes() && !votes(p, move.from))
        return model::ops::StartMove{p.id, model::AttemptId::draw(random_), move.from, {}, true};
      // A dead replica of a push table cannot hand over its records.
      if (move.removes() && map_.replication == model::Replication::push &&
          from->state == model::AssignmentState::leaving) {
        // The removal starts again with `from_dead`, which tells the remaining replicas to take over.
        if (!move.from_dead) return model::ops::CancelMove{p.id, move.attempt};
      }
    }
    return move_step(view_.world, p, move, abandoned(p, move));
  }

  void advance(const model::Partition& p, const model::Move& move) {
    const auto* to = find_assignment(p, move.to);
    const bool running = to != nullptr && live(to->server) && has_source(p, true);
    auto step = view_.driven_elsewhere.contains(move.attempt) ? MoveStep(driver::Waiting{}) : step_of(p, move);
    auto* operation = std::get_if<model::Operation>(&step);
    if (operation == nullptr) {
      if (to != nullptr && to->state == model::AssignmentState::initializing) pool(running)++;
      if (running && to->state == model::AssignmentState::proposed) at_barrier_++;
    } else if (to != nullptr && std::holds_alternative<model::ops::Initialize>(*operation)) {
      ready_to_copy_.emplace_back(running, std::move(*operation));
    } else {
      // Both steps of a quorum move depend on the same leader record.
      const bool finishes = std::holds_alternative<model::ops::MarkAvailable>(*operation);
      operations_.push_back(std::move(*operation));
      if (finishes) operations_.emplace_back(model::ops::FinalizeMove{p.id, move.attempt});
    }
  }

  // Of the safe moves whose target is up, the one that gives up the least useful replica.
  std::optional<route::Replacement> next_move(const model::Partition& p) const {
    auto moves = safe_moves(p, true);
    std::erase_if(moves, [&](const auto& move) { return !move.to.name.empty() && !live(move.to); });
    if (moves.empty()) return std::nullopt;
    return std::ranges::min(moves, {}, [&](const route::Replacement& move) {
      const auto* from = find_assignment(p, move.from);
      return std::pair(from != nullptr && model::answers_reads(from->state), live(move.from));
    });
  }

  // A slot is removed last, and only if that leaves a live majority.
  bool may_remove(const model::Partition& p, const model::Assignment& from) const {
    const size_t up = std::count_if(p.assignments.begin(), p.assignments.end(),
                                    [&](const auto& a) { return a.id != from.id && live(a.server); });
    return model::copies_left(p) == 0 && up >= majority_of(p.assignments.size() - 1);
  }

  void start(const model::Partition& p) {
    const auto move = next_move(p);
    if (!move) return;
    const auto* from = find_assignment(p, move->from);
    const auto* to = move->to.name.empty() ? nullptr : &move->to;
    if (!has_source(p) || !model::may_move(p, from, gone(from))) return;
    if (to == nullptr && (from == nullptr || !may_remove(p, *from))) return;
    model::ops::StartMove op{p.id, model::AttemptId::draw(random_), {}, {}, gone(from)};
    if (from != nullptr) op.from = from->id;
    if (to != nullptr) op.to = {*to, model::AssignmentId::draw(random_)};
    if (has_source(p, true)) at_barrier_++;
    operations_.emplace_back(std::move(op));
  }

  const MoveView& view_;
  const model::Metadata& map_;
  const route::FailureDomains domains_;
  base::Random& random_;
  size_t limit_, copies_ = 0, stalled_ = 0, at_barrier_ = 0;
  std::vector<std::pair<bool, model::Operation>> ready_to_copy_;  // true: the copy can run now
  std::vector<model::Operation> operations_;
};

}  // namespace

bool has_moves(const model::Metadata& map) {
  return !map.dropped && std::any_of(map.partitions.begin(), map.partitions.end(),
                                     [](const auto& p) { return !p.moves.empty() || !p.goal.empty(); });
}

std::vector<std::pair<model::PartitionId, model::Region>> moves_awaiting_leader(const model::Metadata& map) {
  std::vector<std::pair<model::PartitionId, model::Region>> out;
  if (map.replication != model::Replication::quorum) return out;
  for (const auto& p : map.partitions)
    for (const auto& move : p.moves)
      if (move.removes() || find_assignment(p, move.to)->state != model::AssignmentState::proposed)
        out.emplace_back(p.id, p.region);
  return out;
}

std::vector<model::Operation> next_move_batch(const MoveView& view, base::Random& random) {
  return MoveBatch(view, random).decide();
}

base::Duration batch_delay(const model::Metadata& map, size_t operations) {
  constexpr base::Duration kPerPartition = std::chrono::microseconds(200);
  const uint64_t moving =
      std::count_if(map.partitions.begin(), map.partitions.end(), [](const auto& p) { return !p.moves.empty(); });
  if (operations >= std::min(moving, model::number_option(map, "move_copies"))) return {};
  return std::min<base::Duration>(kPerPartition * map.partitions.size(), kDriverLookEvery);
}

}  // namespace cantle::proto
