#include "cmd/respgate/server/logic/group_queue.h"

#include <algorithm>
#include <utility>

namespace cantle::respgate {

namespace {

// With two, the servers work on one group while the other waits for a disk or the network.
constexpr size_t kGroupsBeforeWaiting = 2;

uint64_t home_set(const GroupQueue::Job& job) { return job.replica_sets.empty() ? 0 : job.replica_sets.front(); }

bool accepts_home(const GroupQueue::Job& job, uint64_t home) {
  return home == home_set(job) || std::ranges::count(job.replica_sets, home) > 0;
}

}  // namespace

std::vector<GroupQueue::Group> GroupQueue::take(base::Instant now) {
  std::vector<Group> groups;
  std::vector<Waiting*> members;
  for (auto& entry : waiting_) entry.gathered = false;
  for (size_t first = 0; first < waiting_.size(); ++first) {
    if (!is_ready(waiting_[first], now)) continue;
    members.clear();
    if (gather(first, now, members) || !should_wait(waiting_[first], now)) groups.push_back(start(members, now));
  }
  std::erase_if(waiting_, [](const Waiting& entry) { return entry.started; });
  return groups;
}

bool GroupQueue::overlaps(Waiting& entry) const {
  if (std::exchange(entry.checked_at, changes_) != changes_)
    entry.overlaps = std::ranges::any_of(entry.job.keys, [this](uint64_t key) { return key_uses_.contains(key); });
  return entry.overlaps;
}

bool GroupQueue::is_ready(Waiting& entry, base::Instant now) const {
  return !entry.gathered && (!overlaps(entry) || now - entry.arrived >= kKeyWaitMax);
}

// Old groups do not count, because they may be stalled.
bool GroupQueue::should_wait(const Waiting& entry, base::Instant now) const {
  if (!entry.job.may_wait || now - entry.arrived >= kGroupWaitMax) return false;
  size_t count = 0;
  for (auto it = running_.rbegin(); it != running_.rend() && now - it->second.started < kKeyWaitMax; ++it)
    if (accepts_home(entry.job, it->second.home) && ++count == kGroupsBeforeWaiting) return true;
  return false;
}

// Returns whether the group is so large that waiting would gain little.
bool GroupQueue::gather(size_t first, base::Instant now, std::vector<Waiting*>& members) {
  const auto& oldest = waiting_[first];
  size_t ops = 0, bytes = 0;
  for (size_t i = first; i < waiting_.size(); ++i) {
    auto& entry = waiting_[i];
    if (!accepts_home(entry.job, home_set(oldest.job)) || !is_ready(entry, now) || entry.overlaps != oldest.overlaps)
      continue;
    ops += entry.job.ops;
    bytes += entry.job.bytes;
    if (i != first && (ops > kGroupOpsMax || bytes > kGroupBytesMax)) break;
    entry.gathered = true;
    members.push_back(&entry);
  }
  return 2 * ops > kGroupOpsMax || 2 * bytes > kGroupBytesMax;
}

GroupQueue::Group GroupQueue::start(const std::vector<Waiting*>& members, base::Instant now) {
  Group group{++changes_};
  auto& keys = running_.emplace(group.id, Running{now, home_set(members.front()->job)}).first->second.keys;
  group.jobs.reserve(members.size());
  for (auto* entry : members) {
    entry->started = true;
    group.jobs.push_back(entry->job.id);
    keys.insert(keys.end(), entry->job.keys.begin(), entry->job.keys.end());
  }
  for (const auto key : keys) ++key_uses_[key];
  return group;
}

void GroupQueue::finished(uint64_t group) {
  for (const auto key : running_.at(group).keys)
    if (const auto uses = key_uses_.find(key); --uses->second == 0) key_uses_.erase(uses);
  running_.erase(group);
  ++changes_;
}

std::optional<base::Instant> GroupQueue::next_deadline(base::Instant now) const {
  std::optional<base::Instant> earliest;
  for (const auto& entry : waiting_) {
    const auto at = entry.arrived + (now - entry.arrived < kGroupWaitMax ? kGroupWaitMax : kKeyWaitMax);
    if (!earliest || at < *earliest) earliest = at;
  }
  return earliest;
}

}  // namespace cantle::respgate
