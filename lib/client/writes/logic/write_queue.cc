#include "lib/client/writes/logic/write_queue.h"

#include <utility>

#include "lib/common/model/record.h"

namespace cantle::client {
namespace {

size_t bytes_of(const BulkWrite& entry) { return entry.key.size() + entry.value.size(); }

// A value that is too large must be reported, even if a later one follows.
bool can_merge(const BulkWrite& entry) {
  return !entry.only_absent && !entry.must_send && entry.value.size() <= model::kValueMax;
}

BulkWrite take_merged(std::list<BulkWrite>& writes) {
  std::vector<BulkWrite> replaced;
  for (; writes.size() > 1 && can_merge(writes.front()) && can_merge(*std::next(writes.begin())); writes.pop_front())
    replaced.push_back(std::move(writes.front()));
  auto last = std::move(writes.front());
  writes.pop_front();
  last.replaced = std::move(replaced);
  return last;
}

}  // namespace

void WriteQueue::add(BulkWrite&& entry, const PartitionOf& partition_of) {
  ++waiting_;
  waiting_bytes_ += bytes_of(entry);
  const auto [it, fresh] = keys_.try_emplace(entry.key);
  if (fresh)
    make_ready(std::move(entry), partition_of);
  else
    it->second.later.push_back(std::move(entry));
}

void WriteQueue::make_ready(BulkWrite&& entry, const PartitionOf& partition_of) {
  const uint64_t partition = partition_of(entry.key);
  ready_[partition].push_back(std::move(entry));
}

std::optional<WriteQueue::Group> WriteQueue::next(const Limits& limits) {
  Group group;
  const auto take = [&](std::deque<BulkWrite>& from) {
    const size_t bytes = bytes_of(from.front());
    group.bytes += bytes;
    waiting_bytes_ -= bytes;
    group.writes.push_back(std::move(from.front()));
    from.pop_front();
    --waiting_;
    ++out_;
  };
  if (!alone_.empty()) {
    take(alone_);
    return group;
  }
  if (ready_.empty()) return std::nullopt;
  auto it = ready_.upper_bound(turn_);
  if (it == ready_.end()) it = ready_.begin();
  turn_ = it->first;
  auto& from = it->second;
  do take(from);
  while (!from.empty() && group.writes.size() < limits.records &&
         group.bytes + bytes_of(from.front()) <= limits.bytes);
  if (from.empty()) ready_.erase(it);
  return group;
}

void WriteQueue::done(Group&& group, const PartitionOf& partition_of) {
  out_ -= group.writes.size();
  for (auto& entry : group.writes) {
    waiting_ -= entry.replaced.size();
    for (const auto& replaced : entry.replaced) waiting_bytes_ -= bytes_of(replaced);
    const auto it = keys_.find(entry.key);
    if (it->second.later.empty()) {
      keys_.erase(it);
      continue;
    }
    make_ready(take_merged(it->second.later), partition_of);
  }
}

void WriteQueue::apart(Group&& group) {
  out_ -= group.writes.size();
  waiting_ += group.writes.size();
  waiting_bytes_ += group.bytes;
  for (auto& entry : group.writes) alone_.push_back(std::move(entry));
}

void WriteQueue::separate(BulkWrite&& entry, uint64_t singly_from, const PartitionOf& partition_of) {
  --out_;
  ++waiting_;
  waiting_bytes_ += bytes_of(entry);
  auto& later = keys_.at(entry.key).later;
  auto writes = std::exchange(entry.replaced, {});
  writes.push_back(std::move(entry));
  for (auto& write : writes) write.must_send = write.position >= singly_from;
  later.insert(later.begin(), std::make_move_iterator(writes.begin()), std::make_move_iterator(writes.end()));
  make_ready(take_merged(later), partition_of);
}

void WriteQueue::reroute(const PartitionOf& partition_of) {
  auto old = std::move(ready_);
  ready_.clear();
  for (auto& [partition, entries] : old)
    for (auto& entry : entries) make_ready(std::move(entry), partition_of);
}

}  // namespace cantle::client
