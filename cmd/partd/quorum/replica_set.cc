#include "cmd/partd/quorum/replica_set.h"

#include <algorithm>

namespace cantle::partd::quorum {

void ReplicaSet::add(std::unique_ptr<Replica> r) {
  r->handle = by_handle_.add(r.get());
  by_partition_[r->partition] = r.get();
  by_assignment_[r->assignment] = r.get();
  by_region_[{r->distribution, r->region}] = r->assignment;
  wakeups_.resize(std::max(wakeups_.size(), proto::quorum::slot_index(r->handle) + 1));
  wake_at(r->handle, {});
  replicas_[r->partition] = std::move(r);
}

std::unique_ptr<Replica> ReplicaSet::remove(const model::PartitionId& partition) {
  auto node = replicas_.extract(partition);
  if (node.empty()) return nullptr;
  const auto& r = *node.mapped();
  by_assignment_.erase(r.assignment);
  by_partition_.erase(r.partition);
  by_handle_.take(r.handle);
  due_.erase(std::pair(wakeup(r.handle).due, r.handle));
  wakeup(r.handle) = {};
  if (const auto it = by_region_.find({r.distribution, r.region}); it != by_region_.end() && it->second == r.assignment)
    by_region_.erase(it);
  return std::move(node.mapped());
}

Replica* ReplicaSet::find(const model::PartitionId& partition) const {
  const auto it = by_partition_.find(partition);
  return it == by_partition_.end() ? nullptr : it->second;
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
  std::vector<ReplicaHandle> ids;
  for (const auto& [partition, r] : replicas_)
    if (which(*r)) ids.push_back(r->handle);
  for (const auto& id : ids) run(id, fn);
}

Out ReplicaSet::take_buffer() {
  if (buffers_.empty()) return {};
  Out out = std::move(buffers_.back());
  buffers_.pop_back();
  return out;
}

void ReplicaSet::return_buffer(Out& out) {
  constexpr size_t kBuffersMax = 8, kBufferEffectsMax = 1024;
  out.clear();
  if (buffers_.size() < kBuffersMax && out.capacity() <= kBufferEffectsMax) buffers_.push_back(std::move(out));
}

void ReplicaSet::perform(Replica& r, Out& out) {
  wakeup(r.handle).next = r.machine->next_tick();
  mark_stale(r.handle);
  if (std::exchange(performing_, true)) {
    if (out.empty()) return return_buffer(out);
    queued_.emplace_back(r.handle, std::move(out));
    return;
  }
  const auto partition = r.partition;
  perform_each(r.handle, out);
  for (size_t next = 0; next != queued_.size();) {  // it grows meanwhile
    auto step = std::move(queued_[next++]);
    perform_each(step.first, step.second);
  }
  queued_.clear();
  performing_ = false;
  step_done_(partition);
}

void ReplicaSet::perform_each(ReplicaHandle handle, Out& out) {
  for (auto& effect : out)
    if (auto* r = find(handle)) perform_(*r, effect);
  return_buffer(out);
}

void ReplicaSet::mark_stale(ReplicaHandle handle) {
  if (!std::exchange(wakeup(handle).stale, true)) stale_.push_back(handle);
}

// A timer is postponed only when it expires, which saves most updates of due_.
void ReplicaSet::wake_at(ReplicaHandle handle, base::Instant next) {
  auto& due = wakeup(handle).due;
  if (next >= due) return;
  if (due != kNotDue) due_.erase(std::pair(due, handle));
  due = next;
  due_.emplace(due, handle);
}

base::Instant ReplicaSet::next_due() {
  for (const auto handle : stale_)
    if (find(handle) != nullptr) {
      wakeup(handle).stale = false;
      wake_at(handle, wakeup(handle).next);
    }
  stale_.clear();
  return due_.empty() ? kNotDue : due_.begin()->first;
}

void ReplicaSet::tick_due(base::Instant now, const std::function<void(Replica&, Out&)>& tick) {
  auto expired = due_.begin();
  for (; expired != due_.end() && expired->first <= now; ++expired) {
    wakeup(expired->second).due = kNotDue;
    mark_stale(expired->second);
  }
  due_.erase(due_.begin(), expired);
  const auto handles = stale_;
  stale_.clear();
  for (const auto handle : handles) {
    auto* r = find(handle);
    if (r == nullptr) continue;
    wakeup(handle).stale = false;
    if (const auto next = wakeup(handle).next; next > now)
      wake_at(handle, next);
    else
      run(*r, [&](Out& out) { tick(*r, out); });
  }
}

}  // namespace cantle::partd::quorum
