// LockWaits: requests that wait for a transaction's lock. They wait here, outside the leader's queue, so that requests
// for other keys go on.
#pragma once

#include <functional>
#include <unordered_map>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_judge.h"
#include "lib/base/result.h"
#include "lib/base/time.h"

namespace cantle::partd::quorum {

constexpr size_t kLockWaitsMax = 16384;
constexpr size_t kLockWaitBytesMax = size_t{64} << 20;

struct LockWait {
  proto::quorum::Blocker blocker;
  bool writes = false;  // it can go on as soon as the unlock is in the log; a read needs it committed
  // Lower ranks go first. 0 for requests that take no lock, and otherwise the transaction's start time.
  uint64_t rank = 0;
  size_t bytes = 0;
  base::Instant deadline{};
  std::function<void(base::Status)> done{};  // ok: try again
};

class LockWaits {
 public:
  using StillBlocked = std::function<bool(const model::PartitionId&, const LockWait&)>;
  explicit LockWaits(StillBlocked still_blocked) : still_blocked_(std::move(still_blocked)) {}

  void add(const model::PartitionId& partition, LockWait wait);
  void wake(const model::PartitionId& partition, base::Instant now);
  void wake_all(base::Instant now);
  bool has_write(const model::PartitionId& partition, std::string_view key) const;
  size_t size() const { return size_; }

 private:
  StillBlocked still_blocked_;
  std::unordered_map<model::PartitionId, std::vector<LockWait>> waits_;  // by rank, then by arrival
  size_t size_ = 0, bytes_ = 0;
  bool waking_ = false;
};

}  // namespace cantle::partd::quorum
