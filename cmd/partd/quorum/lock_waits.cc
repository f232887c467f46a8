#include "cmd/partd/quorum/lock_waits.h"

#include <algorithm>
#include <string>
#include <tuple>

#include "lib/common/model/txn_failure.h"

namespace cantle::partd::quorum {

base::Error LockWaits::error_for(const model::PartitionId& partition, const proto::quorum::Blocker& blocker) const {
  constexpr uint32_t kStuckRetryMs = 200;
  base::Error error(base::Code::unavailable, name_key_(partition, blocker.key));
  error.text += blocker.reservation   ? " is reserved by a transaction"
                : blocker.uncommitted ? " has an uncommitted write"
                                      : " is locked by transaction " + to_string(blocker.attempt);
  if (is_stuck(blocker)) {
    error.text += ", whose coordinating partition does not answer";
    error.detail = model::kStuckLock;
    error.retry_after_ms = kStuckRetryMs;
  }
  error.text += "; retry, or see zkctl status";
  return error;
}

// A wait for a stuck lock ends early, so that the client learns the cause before its own timeout.
bool LockWaits::is_late(const proto::quorum::Blocker& blocker, base::Instant deadline, base::Instant now) const {
  constexpr base::Duration kReplyMargin = std::chrono::milliseconds(250);
  return now >= deadline || (now + kReplyMargin >= deadline && is_stuck(blocker));
}

void LockWaits::add(const model::PartitionId& partition, LockWait wait) {
  constexpr uint32_t kFullRetryMs = 20;
  if (is_late(wait.blocker, wait.deadline, loop_.now()))
    return wait.done(base::fail(error_for(partition, wait.blocker)));
  if (size_ >= kLockWaitsMax || bytes_ + wait.bytes > kLockWaitBytesMax) {
    base::Error full(base::Code::overloaded, "too many requests are waiting for locked keys (limit " +
                                                 std::to_string(kLockWaitsMax) + "); retry later");
    full.retry_after_ms = kFullRetryMs;
    return wait.done(base::fail(std::move(full)));
  }
  size_++;
  bytes_ += wait.bytes;
  const Place place{wait.rank, wait.reservation, wait.queues ? wait.owner : model::AttemptId(), arrivals_++};
  auto& line = waits_[partition][{std::move(wait.blocker), wait.writes, wait.queues}];
  line.emplace(place, std::move(wait));
  on_wait_();
}

void LockWaits::wake(const model::PartitionId& partition, base::Instant now) {
  const auto found = size_ == 0 || waking_ ? waits_.end() : waits_.find(partition);
  if (found == waits_.end()) return;
  std::vector<Lines::node_type> open;
  auto& lines = found->second;
  for (auto next = lines.begin(); next != lines.end();) {
    const auto line = next++;
    const auto& cause = line->first;
    if (cause.ended || !still_blocked_(partition, cause.blocker, cause.writes)) open.push_back(lines.extract(line));
  }
  if (lines.empty()) waits_.erase(found);
  resume(partition, std::move(open), now);
}

// Serves the requests of all open lines in the order of their places.
void LockWaits::resume(const model::PartitionId& partition, std::vector<Lines::node_type> open, base::Instant now) {
  const auto first_place = [](const Lines::node_type& line) -> const Place& { return line.mapped().begin()->first; };
  waking_ = true;
  missed_interrupt_ = false;
  std::ranges::make_heap(open, std::greater(), first_place);
  while (!open.empty()) {
    std::ranges::pop_heap(open, std::greater(), first_place);
    auto line = std::move(open.back());
    open.pop_back();
    auto& cause = line.key();
    if (auto next = next_blocker(partition, cause, line.mapped().begin()->second)) {
      cause.blocker = std::move(*next);
      put_back(partition, std::move(line));
      continue;
    }
    const auto wait = std::move(line.mapped().extract(line.mapped().begin()).mapped());
    size_--;
    bytes_ -= wait.bytes;
    const bool late = cause.ended ? is_late(cause.blocker, wait.deadline, now) : now >= wait.deadline;
    wait.done(late ? base::fail(error_for(partition, cause.blocker)) : base::ok());
    if (line.mapped().empty()) continue;
    open.push_back(std::move(line));
    std::ranges::push_heap(open, std::greater(), first_place);
  }
  waking_ = false;
}

// What the first request of a line would wait for if it tried again. The others are younger, so they would too.
std::optional<proto::quorum::Blocker> LockWaits::next_blocker(const model::PartitionId& partition, const Cause& cause,
                                                              const LockWait& first) const {
  if (!cause.queues || cause.ended || missed_interrupt_) return std::nullopt;
  const auto& key = cause.blocker.key;
  if (cause.blocker.reservation) {
    auto older = reservations_.blocker(partition, {first.rank, first.reservation}, key);
    return older && still_blocked_(partition, *older, cause.writes) ? older : std::nullopt;
  }
  const auto* lock = reservations_.empty(partition) ? write_lock_(partition, key) : nullptr;
  if (lock == nullptr || std::tie(lock->started_ms, lock->attempt) >= std::tie(first.rank, first.owner) ||
      stuck_.contains(lock->attempt))
    return std::nullopt;
  return proto::quorum::Blocker{key, lock->attempt};
}

void LockWaits::put_back(const model::PartitionId& partition, Lines::node_type line) {
  if (auto added = waits_[partition].insert(std::move(line)); !added.inserted) {
    auto& joined = added.position->second;
    if (joined.size() < added.node.mapped().size()) joined.swap(added.node.mapped());
    joined.merge(added.node.mapped());
  }
  on_wait_();
}

// Moves the chosen requests to lines that the next wake() opens.
void LockWaits::end_waits(const model::PartitionId& partition,
                          const std::function<bool(const Cause&, const LockWait&)>& ends) {
  const auto found = waits_.find(partition);
  if (found == waits_.end()) return;
  auto& lines = found->second;
  for (auto& [cause, line] : lines)
    for (auto next = line.begin(); !cause.ended && next != line.end();)
      if (const auto wait = next++; ends(cause, wait->second))
        lines[{cause.blocker, cause.writes, cause.queues, true}].insert(line.extract(wait));
  std::erase_if(lines, [](const auto& line) { return line.second.empty(); });
}

void LockWaits::wake_all(base::Instant now) {
  reservations_.expire(now);
  std::vector<model::PartitionId> partitions;
  partitions.reserve(waits_.size());
  for (const auto& [partition, waits] : waits_) partitions.push_back(partition);
  std::ranges::sort(partitions);
  const auto late = [&](const Cause& cause, const LockWait& wait) {
    return is_late(cause.blocker, wait.deadline, now);
  };
  for (const auto& partition : partitions) {
    end_waits(partition, late);
    wake(partition, now);
  }
}

void LockWaits::interrupt(const model::PartitionId& partition, const model::AttemptId& owner) {
  missed_interrupt_ = true;
  end_waits(partition, [&](const Cause&, const LockWait& wait) { return wait.owner == owner; });
  wake(partition, loop_.now());
}

bool LockWaits::has(const model::PartitionId& partition, std::string_view key, bool writes) const {
  const auto found = waits_.find(partition);
  if (found == waits_.end()) return false;
  const auto& lines = found->second;
  for (auto line = lines.lower_bound({{std::string(key), {}}}); line != lines.end() && line->first.blocker.key == key;
       ++line)
    if (line->first.writes == writes && line->first.blocker.is_lock()) return true;
  return false;
}

}  // namespace cantle::partd::quorum
