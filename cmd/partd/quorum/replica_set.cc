#include "cmd/partd/quorum/replica_set.h"

#include <algorithm>

namespace cantle::partd::quorum {

void ReplicaSet::add(std::unique_ptr<Replica> r) {
  by_assignment_[r->assignment] = r.get();
  by_region_[{r->distribution, r->region}] = r->assignment;
  wake_at(*r, {});
  replicas_[r->partition] = std::move(r);
}

std::unique_ptr<Replica> ReplicaSet::remove(const model::PartitionId& partition) {
  auto node = replicas_.extract(partition);
  if (node.empty()) return nullptr;
  const auto& r = *node.mapped();
  by_assignment_.erase(r.assignment);
  due_.erase({r.due, r.assignment});
  if (const auto it = by_region_.find({r.distribution, r.region}); it != by_region_.end() && it->second == r.assignment)
    by_region_.erase(it);
  return std::move(node.mapped());
}

Replica* ReplicaSet::find(const model::PartitionId& partition) const {
  const auto it = replicas_.find(partition);
  return it == replicas_.end() ? nullptr : it->second.get();
}

Replica* ReplicaSet::find(const model::AssignmentId& assignment) const {
  const auto it = by_assignment_.find(assignment);
  return it == by_assignment_.end() ? nullptr : it->second;
}

Replica* ReplicaSet::find(const std::string& distribution, model::Region region) const {
  const auto it = by_region_.find({distribution, region});
  return it == by_region_.end() ? nullptr : find(it->second);
}

size_t ReplicaSet::leading() const {
  return static_cast<size_t>(std::count_if(replicas_.begin(), replicas_.end(), [](const auto& r) {
    return r.second->machine->election().leads().has_value();
  }));
}

void ReplicaSet::run_each(const std::function<bool(const Replica&)>& which,
                          const std::function<void(Replica&, Out&)>& fn) {
  std::vector<model::AssignmentId> ids;
  for (const auto& [partition, r] : replicas_)
    if (which(*r)) ids.push_back(r->assignment);
  for (const auto& id : ids) run(id, fn);
}

// Effects are performed in order; what they lead to comes behind them.
void ReplicaSet::perform(Replica& r, Out& out) {
  const auto partition = r.partition;
  for (auto& e : out) effects_.emplace_back(r.assignment, std::move(e));
  wake_at(r, r.machine->next_tick());
  if (std::exchange(performing_, true)) return;
  while (!effects_.empty()) {
    auto [assignment, effect] = std::move(effects_.front());
    effects_.pop_front();
    if (auto* to = find(assignment)) perform_(*to, effect);
  }
  performing_ = false;
  step_done_(partition);
}

// A replica is looked at when it said that it wants to be, or earlier; what it says later than that is found out then.
void ReplicaSet::wake_at(Replica& r, base::Instant next) {
  if (next >= r.due) return;
  due_.erase({r.due, r.assignment});
  r.due = next;
  due_.insert({r.due, r.assignment});
}

void ReplicaSet::tick_due(base::Instant now, const std::function<void(Replica&, Out&)>& tick) {
  std::vector<model::AssignmentId> ids;
  while (!due_.empty() && due_.begin()->first <= now) {
    ids.push_back(due_.begin()->second);
    due_.erase(due_.begin());
  }
  for (const auto& id : ids) {
    auto* r = find(id);
    if (r == nullptr) continue;
    r->due = Replica::kNever;
    if (now >= r->machine->next_tick())
      run(*r, [&](Out& out) { tick(*r, out); });
    else
      wake_at(*r, r->machine->next_tick());
  }
}

}  // namespace cantle::partd::quorum
