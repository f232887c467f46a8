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
bool LockWaits::is_late(const LockWait& wait, base::Instant now) const {
  constexpr base::Duration kReplyMargin = std::chrono::milliseconds(250);
  return now >= wait.deadline || (now + kReplyMargin >= wait.deadline && is_stuck(wait.blocker));
}

void LockWaits::add(const model::PartitionId& partition, LockWait wait) {
  constexpr uint32_t kFullRetryMs = 20;
  if (is_late(wait, loop_.now())) return wait.done(base::fail(error_for(partition, wait.blocker)));
  if (size_ >= kLockWaitsMax || bytes_ + wait.bytes > kLockWaitBytesMax) {
    base::Error full(base::Code::overloaded, "too many requests are waiting for locked keys (limit " +
                                                 std::to_string(kLockWaitsMax) + "); retry later");
    full.retry_after_ms = kFullRetryMs;
    return wait.done(base::fail(std::move(full)));
  }
  size_++;
  bytes_ += wait.bytes;
  auto& waits = waits_[partition];
  const auto at = std::ranges::upper_bound(waits, wait.rank, {}, &LockWait::rank);
  waits.insert(at, std::move(wait));
  on_wait_();
}

void LockWaits::wake(const model::PartitionId& partition, base::Instant now) {
  const auto found = size_ == 0 || waking_ ? waits_.end() : waits_.find(partition);
  if (found == waits_.end()) return;
  std::vector<std::pair<LockWait, base::Status>> ended;
  auto& waits = found->second;
  size_t kept = 0;
  // The requests in a queue have the same blocker, which is looked up once.
  std::optional<proto::quorum::Blocker> queue;
  bool queue_blocked = false;
  for (auto& wait : waits) {
    if (wait.queues && !(queue && queue->attempt == wait.blocker.attempt && queue->key == wait.blocker.key)) {
      queue = wait.blocker;
      queue_blocked = still_blocked_(partition, wait);
    }
    const bool blocked = !wait.interrupted && (wait.queues ? queue_blocked : still_blocked_(partition, wait));
    const bool late = blocked ? is_late(wait, now) : now >= wait.deadline;
    if (!blocked || late) {
      bytes_ -= wait.bytes;
      auto status = late ? base::fail(error_for(partition, wait.blocker)) : base::ok();
      ended.emplace_back(std::move(wait), std::move(status));
    } else if (&waits[kept++] != &wait) {
      waits[kept - 1] = std::move(wait);
    }
  }
  waits.resize(kept);
  size_ -= ended.size();
  if (waits.empty()) waits_.erase(found);
  resume(partition, std::move(ended));
}

// The first request of a queue takes the key. If the others all tried again, n requests would cost n * n / 2 tries.
void LockWaits::resume(const model::PartitionId& partition, std::vector<std::pair<LockWait, base::Status>> ended) {
  waking_ = true;
  missed_interrupt_ = false;
  for (auto& [wait, status] : ended) {
    const bool stays = status && wait.queues && !wait.interrupted && !missed_interrupt_ && reservations_.empty();
    const auto* lock = stays ? write_lock_(partition, wait.blocker.key) : nullptr;
    if (lock == nullptr || std::tie(lock->started_ms, lock->attempt) >= std::tie(wait.rank, wait.owner) ||
        stuck_.contains(lock->attempt)) {
      std::exchange(wait.done, nullptr)(status);
      continue;
    }
    wait.blocker.attempt = lock->attempt;
    add(partition, std::move(wait));
  }
  waking_ = false;
}

void LockWaits::wake_all(base::Instant now) {
  reservations_.expire(now);
  std::vector<model::PartitionId> partitions;
  partitions.reserve(waits_.size());
  for (const auto& [partition, waits] : waits_) partitions.push_back(partition);
  std::ranges::sort(partitions);
  for (const auto& partition : partitions) wake(partition, now);
}

void LockWaits::interrupt(const model::PartitionId& partition, const model::AttemptId& owner) {
  missed_interrupt_ = true;
  const auto found = waits_.find(partition);
  if (found == waits_.end()) return;
  for (auto& wait : found->second) wait.interrupted = wait.interrupted || wait.owner == owner;
  wake(partition, loop_.now());
}

bool LockWaits::has_read(const model::PartitionId& partition, std::string_view key) const {
  const auto found = waits_.find(partition);
  if (found == waits_.end()) return false;
  const auto ranked = std::ranges::upper_bound(found->second, uint64_t{0}, {}, &LockWait::rank);
  return std::any_of(found->second.begin(), ranked,
                     [&](const LockWait& w) { return !w.writes && w.blocker.is_lock() && w.blocker.key == key; });
}

bool LockWaits::has_write(const model::PartitionId& partition, std::string_view key) const {
  const auto found = waits_.find(partition);
  return found != waits_.end() && std::ranges::any_of(found->second, [&](const LockWait& w) {
           return w.writes && w.blocker.is_lock() && w.blocker.key == key;
         });
}

}  // namespace cantle::partd::quorum
