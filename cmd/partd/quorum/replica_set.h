// ReplicaSet: the running replicas of this server, their timers and their effect queue.
//
// Every call that changes a replica's state machine goes through run(). Effects are performed in order. If an effect
// runs another step, the effects of that step are queued after the others. Effects of a removed replica are dropped.
#pragma once

#include <absl/container/btree_set.h>
#include <absl/container/flat_hash_map.h>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_replica.h"
#include "cmd/partd/quorum/logic/slot_map.h"
#include "lib/common/base/footprint.h"

namespace cantle::partd::quorum {

using Out = proto::quorum::ReplicaEffects;

// Identifies a running replica within this process. It is the cheapest way to find one again in a callback.
using ReplicaHandle = uint64_t;

struct Replica {
  std::unique_ptr<proto::QuorumReplica> machine;
  ReplicaHandle handle = 0;  // set by ReplicaSet::add()
  model::PartitionId partition;
  model::AssignmentId assignment;
  model::TableUuid table;
  model::Region region;
  std::string name, distribution;
  // What the last write touched in the state machine, in the store and in Writes.
  mutable base::Footprint machine_footprint{}, store_footprint{}, writes_footprint{};

  void prefetch() const { base::Footprint::prefetch(this, sizeof *this - sizeof writes_footprint); }
};

// A part's own state for each replica. The part must reset the entry when the replica ends.
template <class T>
class PerReplica {
 public:
  std::unique_ptr<T>& operator[](const Replica& r) {
    const auto index = proto::quorum::slot_index(r.handle);
    if (index >= entries_.size()) entries_.resize(index + 1);
    return entries_[index];
  }
  const T& at(const Replica& r) const { return *entries_.at(proto::quorum::slot_index(r.handle)); }

 private:
  std::vector<std::unique_ptr<T>> entries_;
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
  Replica* find(ReplicaHandle handle) const { return by_handle_.find(handle); }
  Replica* find(const model::PartitionId& partition) const;
  Replica* find(const model::AssignmentId& assignment) const;
  Replica* find(const std::string& distribution, model::Region region) const;
  const auto& all() const { return replicas_; }
  size_t leading() const;

  void prefetch_machine(const Replica& r) {
    if (std::exchange(prefetched_, &r) == &r) return;
    r.prefetch();
    r.machine_footprint.prefetch();
  }

  template <class Step>
  void run(Replica& r, const Step& step) {
    prefetch_machine(r);
    Out out = take_buffer();
    step(out);
    perform(r, out);
  }
  // The same, if the replica is still there.
  template <class Step>
  void run(const model::AssignmentId& assignment, const Step& step) {
    if (auto* r = find(assignment)) run(*r, [&](Out& out) { step(*r, out); });
  }
  template <class Step>
  void run(ReplicaHandle handle, const Step& step) {
    if (auto* r = find(handle)) run(*r, [&](Out& out) { step(*r, out); });
  }
  // Those of `which`, one after the other; what one leads to may end another.
  void run_each(const std::function<bool(const Replica&)>& which, const std::function<void(Replica&, Out&)>& fn);
  static bool every(const Replica&) { return true; }

  // Runs `tick` for each replica whose timer has expired.
  void tick_due(base::Instant now, const std::function<void(Replica&, Out&)>& tick);
  base::Instant next_due();

 private:
  static constexpr base::Instant kNotDue{base::Duration::max()};
  struct Wakeup {
    base::Instant due = kNotDue;  // its key in due_
    base::Instant next{};         // the next tick, as of the last step
    bool stale = false;           // it is in stale_
  };

  Out take_buffer();
  void return_buffer(Out& out);
  void perform(Replica& r, Out& out);
  void perform_each(ReplicaHandle handle, Out& out);
  Wakeup& wakeup(ReplicaHandle handle) { return wakeups_[proto::quorum::slot_index(handle)]; }
  void mark_stale(ReplicaHandle handle);
  void wake_at(ReplicaHandle handle, base::Instant next);

  PerformEffect perform_;
  StepDone step_done_;
  std::unordered_map<model::PartitionId, std::unique_ptr<Replica>> replicas_;
  proto::quorum::SlotMap<Replica, Replica*> by_handle_;
  absl::flat_hash_map<model::PartitionId, Replica*> by_partition_;
  absl::flat_hash_map<model::AssignmentId, Replica*> by_assignment_;
  std::map<std::pair<std::string, model::Region>, model::AssignmentId> by_region_;  // of a distribution
  std::vector<std::pair<ReplicaHandle, Out>> queued_;                               // effects of nested steps
  std::vector<Out> buffers_;
  bool performing_ = false;
  const Replica* prefetched_ = nullptr;
  // A replica runs many steps between two ticks, so due_ is updated only when it is needed.
  std::vector<ReplicaHandle> stale_;
  std::vector<Wakeup> wakeups_;
  absl::btree_set<std::pair<base::Instant, ReplicaHandle>> due_;
};

}  // namespace cantle::partd::quorum
