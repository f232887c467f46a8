#include "cmd/partd/quorum/lock_waits.h"

#include <algorithm>
#include <string>

namespace cantle::partd::quorum {

void LockWaits::add(const model::PartitionId& partition, LockWait wait) {
  constexpr uint32_t kFullRetryMs = 20;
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
}

void LockWaits::wake(const model::PartitionId& partition, base::Instant now) {
  const auto found = size_ == 0 || waking_ ? waits_.end() : waits_.find(partition);
  if (found == waits_.end()) return;
  std::vector<std::pair<decltype(LockWait::done), bool>> ended;  // and whether it timed out
  auto& waits = found->second;
  size_t kept = 0;
  for (auto& wait : waits) {
    const bool blocked = still_blocked_(partition, wait);
    if (!blocked || now >= wait.deadline) {
      bytes_ -= wait.bytes;
      ended.emplace_back(std::move(wait.done), now >= wait.deadline);
    } else if (&waits[kept++] != &wait) {
      waits[kept - 1] = std::move(wait);
    }
  }
  waits.resize(kept);
  size_ -= ended.size();
  if (waits.empty()) waits_.erase(found);
  waking_ = true;
  for (const auto& [done, late] : ended)
    done(late ? base::fail(base::Code::unavailable,
                           "timed out waiting for a key that a transaction has locked; retry, or see zkctl status")
              : base::ok());
  waking_ = false;
}

void LockWaits::wake_all(base::Instant now) {
  std::vector<model::PartitionId> partitions;
  partitions.reserve(waits_.size());
  for (const auto& [partition, waits] : waits_) partitions.push_back(partition);
  std::ranges::sort(partitions);
  for (const auto& partition : partitions) wake(partition, now);
}

bool LockWaits::has_write(const model::PartitionId& partition, std::string_view key) const {
  const auto found = waits_.find(partition);
  return found != waits_.end() &&
         std::ranges::any_of(found->second, [&](const LockWait& w) { return w.writes && w.blocker.key == key; });
}

}  // namespace cantle::partd::quorum
