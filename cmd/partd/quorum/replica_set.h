// ReplicaSet: the running replicas of this server, their timers and their effect queue.
//
// Every call that changes a replica's state machine goes through run(). Effects are performed in order. If an effect
// runs another step, the effects of that step are queued after the others. Effects of a removed replica are dropped.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_replica.h"

namespace cantle::partd::quorum {

using Out = proto::quorum::ReplicaEffects;

struct Replica {
  model::PartitionId partition;
  model::AssignmentId assignment;
  model::TableUuid table;
  model::Region region;
  std::string name, distribution;
  std::unique_ptr<proto::QuorumReplica> machine;

 private:
  friend class ReplicaSet;
  static constexpr base::Instant kNever{base::Duration::max()};
  base::Instant due = kNever;  // as it stands in due_
};

using PerformEffect = std::function<void(Replica&, proto::quorum::ReplicaEffect&)>;
// Called when all effects of a step have been performed.
using StepDone = std::function<void(const model::PartitionId&)>;

class ReplicaSet {
 public:
  ReplicaSet(PerformEffect perform, StepDone step_done)
      : perform_(std::move(perform)), step_done_(std::move(step_done)) {}

  void add(std::unique_ptr<Replica> r);
  std::unique_ptr<Replica> remove(const model::PartitionId& partition);
  Replica* find(const model::PartitionId& partition) const;
  Replica* find(const model::AssignmentId& assignment) const;
  Replica* find(const std::string& distribution, model::Region region) const;
  const auto& all() const { return replicas_; }
  size_t leading() const;

  template <class Step>
  void run(Replica& r, const Step& step) {
    Out out;
    step(out);
    perform(r, out);
  }
  // The same, if the replica is still there.
  template <class Step>
  void run(const model::AssignmentId& assignment, const Step& step) {
    if (auto* r = find(assignment)) run(*r, [&](Out& out) { step(*r, out); });
  }
  // Those of `which`, one after the other; what one leads to may end another.
  void run_each(const std::function<bool(const Replica&)>& which, const std::function<void(Replica&, Out&)>& fn);
  static bool every(const Replica&) { return true; }

  // Runs `tick` for each replica whose timer has expired.
  void tick_due(base::Instant now, const std::function<void(Replica&, Out&)>& tick);
  base::Instant next_due() const { return due_.empty() ? Replica::kNever : due_.begin()->first; }

 private:
  void perform(Replica& r, Out& out);
  void wake_at(Replica& r, base::Instant next);

  PerformEffect perform_;
  StepDone step_done_;
  std::unordered_map<model::PartitionId, std::unique_ptr<Replica>> replicas_;
  std::unordered_map<model::AssignmentId, Replica*> by_assignment_;
  std::map<std::pair<std::string, model::Region>, model::AssignmentId> by_region_;  // of a distribution
  std::deque<std::pair<model::AssignmentId, proto::quorum::ReplicaEffect>> effects_;
  bool performing_ = false;
  std::set<std::pair<base::Instant, model::AssignmentId>> due_;
};

}  // namespace cantle::partd::quorum
