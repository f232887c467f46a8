#include <gtest/gtest.h>

#include <algorithm>

#include "cmd/mdserver/meta/logic/move_batch.h"
#include "cmd/zkctl/recover/plan.h"
#include "lib/control/model/survivor_handover.h"
#include "lib/control/proto/push/push_plan.h"
#include "test/unit/proto/driver_world.h"

namespace cantle::recovery {
namespace {

using model::ServerId;

// One partition on up to 12 servers, with a metadata server that runs its moves and a leader that follows the map.
class LossWorld : public proto::test::DriverWorld {
 public:
  LossWorld(uint64_t seed, uint32_t replicas, model::Replication replication)
      : DriverWorld(seed, replicas, 12, replication) {
    for (const auto& a : only().assignments) government().voters.push_back({a.slot, a.server, a.id});
  }

  bool quorum() const { return map->replication == model::Replication::quorum; }
  model::Government& government() { return governments[only().id].government; }
  size_t pick(size_t count) { return static_cast<uint8_t>(model::ChangeId::draw(random).view().back()) % count; }

  // Leaves the partition in the middle of a split, a move or a change of the replica count.
  void disturb() {
    const size_t kind = pick(4);
    if (kind == 0) return void(split());
    std::vector<ServerId> goal;
    const size_t count = kind == 1 ? map->replicas : 1 + 2 * pick(3), first = 1 + pick(3);
    for (size_t i = 0; i < count; i++) goal.push_back({"p" + std::to_string(first + i)});
    must(model::ops::SetGoals{static_cast<uint32_t>(count), {{only().id, goal}}});
    // A server that is taken for dead, and returns while its replica is being given up.
    const ServerId returning{"p" + std::to_string(1 + pick(3))};
    if (pick(4) == 0) dead.insert(live.extract(returning).value());
    for (size_t rounds = pick(9); rounds > 0; rounds--) tick();
    if (pick(2) == 0) servers_work();
    if (!only().moves.empty() && !model::given_up(only(), only().moves.front().from) && pick(3) == 0)
      must(model::ops::CancelMove{only().id, only().moves.front().attempt});
    if (pick(2) == 0) servers_work();
    live.merge(dead);
  }

  void lose_some() {
    for (int i = 1; i <= 7; i++)
      if (pick(2) == 0) dead.insert({"p" + std::to_string(i)});
    for (const auto& id : dead) live.erase(id);
  }

  std::string describe() {
    std::string text;
    for (const auto& a : only().assignments)
      text += a.server.name + (live.contains(a.server) ? " up" : " lost") + " in slot " + std::to_string(a.slot) +
              ", state " + std::to_string(static_cast<int>(a.state)) +
              (quorum() && find_voter(government().voters, a.id) != nullptr ? ", votes; " : "; ");
    const auto name = [&](const auto& id) { return id.none() ? "-" : find_assignment(only(), id)->server.name; };
    for (const auto& m : only().moves)
      text += "move " + name(m.from) + " to " + name(m.to) + (m.from_dead ? ", from dead" : "") +
              (m.cancelled.value != 0 ? ", cancelled; " : "; ");
    text += "goal";
    for (const auto& id : only().goal) text += " " + id.name;
    return text;
  }

  void tick() {
    servers_work();
    for (const auto& op : proto::next_move_batch({world(), dead}, random)) must(op);
  }

  Step recover() {
    Servers servers{live, live};
    for (const auto& id : live) servers.spares.push_back({id, ""});
    Observed seen{{}, {}, government()};
    if (quorum()) seen.logs = proto::view_of(*map, only());
    for (const auto& a : only().assignments) {
      if (!live.contains(a.server)) continue;
      seen.stored.insert(a.id);
      if (!seen.logs) continue;
      auto& copy = seen.logs->copies.emplace_back();
      copy.server = a.server;
      copy.assignment = a.id;
      copy.state = "voter";
      copy.end.lsn.value = find_voter(government().voters, a.id) != nullptr ? 9 : 0;
    }
    if (seen.logs) seen.logs->government = government();
    auto step = next_step(*map, only(), seen, servers, random);
    if (step.leader_record) government() = proto::government_of(*step.leader_record);
    if (step.operations.empty()) return step;
    auto next = model::apply(map.get(), step.operations,
                             {model::TxnId::draw(random), model::ChangeId::draw(random), std::string(32, 'h')});
    EXPECT_TRUE(next) << base::to_string(next.error());
    if (next) map = std::make_shared<const model::Metadata>(std::move(*next));
    return step;
  }

  std::set<ServerId> dead;

 private:
  // Push servers finish the removal of a slot, once they have handed over their records.
  void push_servers_work() {
    servers_act();
    if (only().moves.empty()) return;
    const auto move = only().moves.front();
    if (!move.removes() || move.cancelled.value != 0) return;
    const auto* from = find_assignment(only(), move.from);
    const auto up = [&](const auto& a) { return live.contains(a.server); };
    const size_t survivors = std::ranges::count_if(only().assignments, up) - (up(*from) ? 1 : 0);
    if (model::survivor_handover(only()) != nullptr
            ? survivors >= proto::majority_of(only().assignments.size() - 1)
            : from->state == model::AssignmentState::leaving && std::ranges::all_of(only().assignments, up))
      must(model::ops::FinalizeMove{only().id, move.attempt});
  }

  bool has_majority(const model::Voters& voters) const {
    const size_t up = std::ranges::count_if(voters, [&](const auto& v) { return live.contains(v.server); });
    return up > voters.size() / 2;
  }

  // The leader changes one voter at a time, as QuorumReplica::reform_if_due does.
  void servers_work() {
    if (!quorum()) return push_servers_work();
    auto next = government().voters;
    if (!has_majority(next)) return;
    const auto wanted = model::should_vote(only());
    bool due = true;
    for (const auto* a : wanted) {
      if (find_voter(next, a->id) != nullptr) continue;
      due = live.contains(a->server);
      if (!due) continue;
      std::erase_if(next, [&](const auto& v) { return v.slot == a->slot; });
      next.push_back({a->slot, a->server, a->id});
      break;
    }
    const auto surplus = std::ranges::find_if(
        next, [&](const auto& v) { return std::ranges::count(wanted, v.slot, &model::Assignment::slot) == 0; });
    if (next == government().voters && surplus != next.end()) {
      next.erase(surplus);
      due = has_majority(next);
    }
    if (!due) return;
    government().voters = next;
    government().txnseq = only().min_txnseq;
  }
};

void lose_and_recover(uint32_t seed) {
  const bool quorum = seed % 2 == 0;
  LossWorld w(seed, quorum ? 1 + 2 * (seed / 2 % 3) : 1 + seed / 2 % 5,
              quorum ? model::Replication::quorum : model::Replication::push);
  w.disturb();
  w.lose_some();
  SCOPED_TRACE("seed " + std::to_string(seed) + ": " + w.describe());
  const bool survivor =
      std::ranges::any_of(w.only().assignments, [&](const auto& a) { return w.live.contains(a.server); });
  for (size_t rounds = w.pick(3); rounds > 0; rounds--) w.tick();  // the operator comes later
  Step step{Action::wait};
  for (int round = 0; round < 80 && (step.action != Action::none || proto::has_moves(*w.map)); round++) {
    step = w.recover();
    ASSERT_NE(step.action, Action::blocked) << step.note;
    ASSERT_FALSE(survivor && step.action == Action::empty) << w.describe();
    if (step.action == Action::wait && w.only().split)  // no driver runs here
      w.must(model::ops::AbortSplit{w.only().id, w.only().split->attempt});
    w.tick();
  }
  ASSERT_EQ(step.action, Action::none) << step.note << ": " << w.describe();
  ASSERT_EQ(w.only().assignments.size(), w.map->replicas);
  for (const auto& a : w.only().assignments) ASSERT_TRUE(w.live.contains(a.server) && answers_reads(a.state));
}

TEST(RecoverPlan, any_loss_in_any_state_ends_with_all_replicas_on_live_servers) {
  for (uint32_t seed = 1; seed <= 3000; seed++) lose_and_recover(seed);
}

}  // namespace
}  // namespace cantle::recovery
