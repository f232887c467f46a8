#include "cmd/zkctl/recover/plan.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/control/proto/push/push_plan.h"
#include "lib/control/route/goals.h"

namespace cantle::recovery {
namespace {

namespace ops = model::ops;
using model::Assignment;
using model::AssignmentState;
using model::ServerId;
using route::ServerIds;

class PartitionPlanner {
 public:
  PartitionPlanner(const model::Metadata& map, const model::Partition& p, const Observed& observed, Servers& servers,
                   base::Random& random)
      : map_(map), p_(p), observed_(observed), servers_(servers), random_(random) {}

  Step decide() && {
    const bool leaderless = observed_.logs && !proto::assess(*observed_.logs).majority();
    const bool minority = any_replica(&Servers::lost) && complete_slots() <= slots() / 2;
    if (!leaderless && !minority && !voted_out()) {
      keep_majority();
    } else if (const auto* down = awaited_server()) {
      set(Action::blocked, down->name + " is down but not lost; start it, or add it to --lost");
    } else if (!any_replica(&Servers::up)) {
      start_empty();
    } else if (leaderless) {
      replace_voters();
    } else {
      shrink();
    }
    return std::move(step_);
  }

 private:
  enum class Keep : uint8_t { source, target };  // of a move

  bool quorum() const { return map_.replication == model::Replication::quorum; }
  bool votes(const model::AssignmentId& id) const { return find_voter(observed_.government.voters, id) != nullptr; }
  bool any_replica(bool (Servers::*is)(const ServerId&) const) const {
    return std::ranges::any_of(p_.assignments, [&](const Assignment& a) { return (servers_.*is)(a.server); });
  }
  bool adding() const { return !p_.moves.empty() && p_.moves.front().adds(); }
  size_t slots() const { return model::slot_count(p_) - (adding() ? 1 : 0); }

  bool usable(const Assignment& a) const {
    return servers_.up(a.server) && answers_reads(a.state) && !model::given_up(p_, a.id);
  }

  // A quorum leader rebuilds its followers by itself. A push replica waits for the lost servers.
  size_t complete_slots() const {
    std::set<uint32_t> complete;
    for (const auto& a : p_.assignments)
      if (usable(a) && (quorum() || !observed_.rebuilding.contains(a.id))) complete.insert(a.slot);
    return complete.size();
  }

  // A forced recovery has left a lost replica without a vote. No leader can settle a move while the map lists it.
  bool voted_out() const {
    const auto* move = p_.moves.empty() ? nullptr : &p_.moves.front();
    const auto& voters = observed_.government.voters;
    return quorum() && std::ranges::any_of(p_.assignments, [&](const Assignment& a) {
             const bool changing =
                 move != nullptr && (move->adds() ? move->to == a.id : move->removes() && move->from == a.id);
             return servers_.lost(a.server) && !changing &&
                    std::ranges::count(voters, a.slot, &model::Voter::slot) == 0;
           });
  }

  const ServerId* awaited_server() const {
    for (const auto& a : p_.assignments)
      if (!servers_.up(a.server) && !servers_.lost(a.server)) return &a.server;
    return nullptr;
  }

  void set(Action action, std::string note, Loss loss = Loss::none) {
    step_.action = action;
    step_.note = std::move(note);
    step_.loss = loss;
  }
  void add(model::Operation operation) { step_.operations.push_back(std::move(operation)); }

  // A server that already has a replica is the cheapest replacement.
  std::optional<ServerId> replacement(const ServerIds& goal) {
    const auto chosen = [&](const ServerId& id) { return std::ranges::count(goal, id) != 0; };
    for (const auto& a : p_.assignments)
      if (servers_.up(a.server) && !chosen(a.server)) return a.server;
    auto spares = servers_.spares;
    std::erase_if(spares, [&](const route::Candidate& c) { return chosen(c.id); });
    std::vector<std::string> racks, hosts;
    for (const auto& id : goal) {
      if (servers_.lost(id)) continue;
      racks.push_back(servers_.racks[id]);
      hosts.push_back(servers_.hosts[id]);
    }
    const auto placed = route::place(std::move(spares), 1, std::move(racks), hosts);
    if (!placed) return std::nullopt;
    std::ranges::find(servers_.spares, placed->front(), &route::Candidate::id)->assignments++;
    return placed->front();
  }

  ServerIds choose_goal() {
    const bool follows = observed_.group_goal.size() == map_.replicas;
    auto goal = follows ? observed_.group_goal : route::target_servers(p_);
    for (auto& id : goal) {
      if (!follows && servers_.lost(id)) id = replacement(goal).value_or(id);
      step_.missing += servers_.lost(id) ? 1 : 0;
    }
    return goal;
  }

  void set_goal(const ServerIds& goal, uint32_t replicas = 0) {
    const bool keeps_leader = servers_.up(p_.preferred_leader) && std::ranges::count(goal, p_.preferred_leader) != 0;
    add(ops::SetGoals{replicas, {{p_.id, goal, keeps_leader ? p_.preferred_leader : ServerId{}}}});
  }

  bool child_lost_majority() const {
    const auto lacks = [&](const model::Child& child) {
      const size_t lost = std::ranges::count_if(child.assignments, [&](auto& a) { return servers_.lost(a.server); });
      return 2 * lost >= child.assignments.size();
    };
    return p_.split && (lacks(p_.split->low) || lacks(p_.split->high));
  }

  // True if there was a split or merge. It is aborted in a transaction of its own, as a merge has two partitions.
  bool abort_reshape() {
    if (p_.split) add(ops::AbortSplit{p_.id, p_.split->attempt});
    if (p_.merge && p_.merge->low == p_.id) add(ops::AbortMerge{p_.merge->attempt, p_.merge->low, p_.merge->high});
    return p_.split || p_.merge;
  }

  // Ends a move that cannot finish without a lost server, or that would cost the partition its majority.
  void clear_move(const model::Move& move, const ServerIds& goal) {
    const auto *from = find_assignment(p_, move.from), *to = find_assignment(p_, move.to);
    if (move.cancelled.value != 0) {
      if (move.adds() && servers_.up(to->server) && votes(to->id) && any_replica(&Servers::lost))
        end_move(Keep::target);
      return;
    }
    const bool lost_target = to != nullptr && servers_.lost(to->server) && !answers_reads(to->state) && !votes(to->id);
    const bool lost_goes_first = from != nullptr && servers_.up(from->server) && (move.removes() || move.from_dead) &&
                                 std::ranges::any_of(p_.assignments, [&](const Assignment& a) {
                                   return servers_.lost(a.server) && std::ranges::count(goal, a.server) == 0;
                                 });
    if (!model::given_up(p_, move.from)) {
      if (lost_target || lost_goes_first) add(ops::CancelMove{p_.id, move.attempt});
    } else if (lost_goes_first && votes(move.from)) {
      end_move(Keep::source);
    }
  }

  void keep_majority() {
    const bool affected = !lost_servers(p_, servers_).empty();
    if (!affected && model::slot_count(p_) >= map_.replicas && !adding()) return;
    const auto goal = choose_goal();
    if (child_lost_majority()) abort_reshape();
    for (const auto& move : p_.moves) clear_move(move, goal);
    // Only a partition with a goal has its cancelled moves resumed.
    const bool needs_goal = !step_.operations.empty() || (p_.goal.empty() && !p_.moves.empty());
    if (goal != route::target_servers(p_) || needs_goal) set_goal(goal, map_.replicas);
    const auto unfilled = [&](const ServerId& id) {
      const auto* a = find_assignment(p_, id);
      return servers_.up(id) && (a == nullptr || !answers_reads(a->state));
    };
    const bool surplus = step_.missing == 0 && !p_.goal.empty();
    if (!step_.operations.empty())
      set(Action::copy, "a majority survives", quorum() || !any_replica(&Servers::lost) ? Loss::none : Loss::level_one);
    else if (!p_.moves.empty() || model::being_reshaped(p_) || surplus || std::ranges::any_of(goal, unfilled))
      set(Action::wait, "replicas are being copied");
    step_.copying = step_.action == Action::wait;
  }

  // Ends the partition's move at once, and returns the assignments that remain.
  std::vector<Assignment> end_move(Keep keep) {
    auto left = p_.assignments;
    if (p_.moves.empty()) return left;
    const auto& move = p_.moves.front();
    keep == Keep::source ? undo(move) : finish(move);
    std::erase_if(left, [&](const Assignment& a) { return a.id == (keep == Keep::source ? move.to : move.from); });
    for (auto& a : left)
      if (a.state == AssignmentState::leaving || a.id == move.to) a.state = AssignmentState::available;
    return left;
  }

  void undo(const model::Move& move) {
    const auto* to = find_assignment(p_, move.to);
    const bool taken_over = move.cancelled.value == 0 && model::given_up(p_, move.from);
    if (!taken_over) add(ops::CancelMove{p_.id, move.attempt});
    if (taken_over || (quorum() && (to == nullptr || to->state != AssignmentState::proposed)))
      add(ops::CancelMove{p_.id, move.attempt, true});
  }

  void finish(const model::Move& move) {
    const auto* to = find_assignment(p_, move.to);
    auto attempt = move.attempt;
    if (move.cancelled.value != 0 && move.adds()) {
      // No operation resumes an addition. Starting it again under the same assignment ID keeps the replica.
      undo(move);
      ServerIds all;
      for (const auto& a : p_.assignments) all.push_back(a.server);
      set_goal(all, static_cast<uint32_t>(all.size()));
      attempt = model::AttemptId::draw(random_);
      add(ops::StartMove{p_.id, attempt, {}, {to->server, to->id}});
      add(ops::Initialize{p_.id, attempt});
    } else if (move.cancelled.value != 0) {
      auto resume = model::draw_replace(p_, move, random_);
      attempt = resume.attempt;
      add(std::move(resume));
    } else if (to != nullptr ? to->state == AssignmentState::proposed
                             : find_assignment(p_, move.from)->state == AssignmentState::available) {
      add(ops::Initialize{p_.id, attempt});
    }
    if (to != nullptr) add(ops::MarkAvailable{to->id, to->server});
    add(ops::FinalizeMove{p_.id, attempt});
  }

  // The side of the partition's move that a forced recovery continues with.
  Keep surviving_side() const {
    if (p_.moves.empty()) return Keep::source;
    const auto& move = p_.moves.front();
    const auto *from = find_assignment(p_, move.from), *to = find_assignment(p_, move.to);
    const bool has_source = std::ranges::any_of(p_.assignments, [&](const Assignment& a) { return usable(a); });
    // A push replica that writes no longer waited for is the last resort.
    if (!quorum() && has_source && model::given_up(p_, move.from)) return Keep::target;
    if (to == nullptr || !servers_.up(to->server)) return Keep::source;
    const bool better = answers_reads(to->state) || (!has_source && (from == nullptr || !servers_.up(from->server)));
    return (quorum() ? votes(to->id) : better) ? Keep::target : Keep::source;
  }

  // A slot can only be removed on the way to a lower replica count, so the count is lowered within the transaction.
  void remove_lost(const std::vector<Assignment>& assignments, const ServerIds& keep) {
    set_goal(keep, static_cast<uint32_t>(keep.size()));
    for (const auto& a : assignments) {
      if (std::ranges::count(keep, a.server) != 0) continue;
      const auto attempt = model::AttemptId::draw(random_);
      add(ops::StartMove{p_.id, attempt, a.id, {}, true});
      if (a.state == AssignmentState::available) add(ops::Initialize{p_.id, attempt});
      add(ops::FinalizeMove{p_.id, attempt});
    }
  }

  // Adds an empty replica. Once its server has created it, it is the survivor from which the partition continues.
  void start_empty() {
    const auto goal = choose_goal();
    const auto target = std::ranges::find_if(goal, [&](const ServerId& id) { return servers_.up(id); });
    if (target == goal.end()) return set(Action::blocked, "no server can take a new replica; start one", Loss::all);
    set(Action::empty, "no replica survives: the partition starts again without records", Loss::all);
    if (abort_reshape()) return;
    const auto left = end_move(Keep::source);
    remove_lost(left, {left.front().server});
    set_goal({left.front().server, *target}, 2);
    const auto attempt = model::AttemptId::draw(random_);
    add(ops::StartMove{p_.id, attempt, {}, {*target, model::AssignmentId::draw(random_)}});
    add(ops::Initialize{p_.id, attempt});
    set_goal(goal, map_.replicas);
  }

  // The best log becomes the only voter, so no election can choose another. Its leader adds the others again.
  void replace_voters() {
    const auto state = proto::assess(*observed_.logs);
    const model::CopyReport* best = nullptr;
    for (const auto& c : state.copies) {
      if (c.assigned && c.report.state == "idle") return set(Action::wait, c.report.server.name + " is starting");
      if (c.able && c.assigned && (best == nullptr || token_of(c.report.end) > token_of(best->end))) best = &c.report;
    }
    for (const auto& a : p_.assignments)
      if (best == nullptr && servers_.up(a.server) && !observed_.stored.contains(a.id))
        return set(Action::wait, a.server.name + " has not reported its replica");
    auto plan = proto::plan_recovery(*observed_.logs, best != nullptr ? ServerIds{best->server} : ServerIds{},
                                     model::AttemptId::draw(random_));
    if (!plan) return set(Action::blocked, plan.error().text);
    const auto kind = plan->loss.kind;
    auto note =
        "continues from the log of " + plan->voters.front().server.name + " at LSN " + to_string(plan->loss.end.lsn);
    if (kind == model::LossKind::certain)
      set(Action::force, note + "; at least " + std::to_string(plan->loss.committed) + " later writes are lost",
          Loss::certain);
    else if (kind == model::LossKind::possible)
      set(Action::force, note + "; any later writes are lost", Loss::possible);
    else
      set(Action::force, std::move(note));
    choose_goal();
    if (!abort_reshape()) step_.leader_record = std::move(*plan);
  }

  void shrink() {
    for (const auto& a : p_.assignments) {
      if (servers_.up(a.server) && !observed_.stored.contains(a.id) &&
          (complete_slots() == 0 || answers_reads(a.state)))
        return set(Action::wait, a.server.name + " has not reported its replica");
      if (quorum() && servers_.lost(a.server) && votes(a.id)) return keep_majority();
    }
    if (quorum())
      set(Action::force, "the lost replicas no longer vote");
    else if (complete_slots() >= proto::push::read_quorum(slots()))
      set(Action::force, "the survivors have every write that reached a majority", Loss::level_one);
    else if (complete_slots() > 0)
      set(Action::force, "writes that reached only the lost servers are lost", Loss::possible);
    else
      set(Action::force, "the surviving replica is incomplete: any record may be lost", Loss::possible);
    const auto goal = choose_goal();
    if (abort_reshape()) return;
    const auto left = end_move(surviving_side());
    const bool has_source =
        std::ranges::any_of(left, [&](const Assignment& a) { return servers_.up(a.server) && answers_reads(a.state); });
    ServerIds keep;
    for (const auto& a : left) {
      if (!servers_.up(a.server)) continue;
      if (keep.empty() && !has_source) add(ops::MarkAvailable{a.id, a.server});
      keep.push_back(a.server);
    }
    if (!keep.empty()) remove_lost(left, keep);
    set_goal(goal, map_.replicas);
  }

  const model::Metadata& map_;
  const model::Partition& p_;
  const Observed& observed_;
  Servers& servers_;
  base::Random& random_;
  Step step_;
};

}  // namespace

std::vector<ServerId> lost_servers(const model::Partition& partition, const Servers& servers) {
  std::set<ServerId> all(partition.goal.begin(), partition.goal.end());
  for (const auto& a : partition.assignments) all.insert(a.server);
  if (partition.split)
    for (const auto* child : {&partition.split->low, &partition.split->high})
      for (const auto& a : child->assignments) all.insert(a.server);
  std::erase_if(all, [&](const ServerId& id) { return !servers.lost(id); });
  return {all.begin(), all.end()};
}

Step next_step(const model::Metadata& map, const model::Partition& partition, const Observed& observed,
               Servers& servers, base::Random& random) {
  return PartitionPlanner(map, partition, observed, servers, random).decide();
}

}  // namespace cantle::recovery
