// LockWaits: requests that wait for a transaction's lock or reservation. They wait here, outside the leader's queue, so
// that requests for other keys go on.
//
// Requests with the same blocker form a line, which is checked as one. When the key is freed, the first request takes
// it. If the others all tried again, n requests would cost n * n / 2 tries, so a line of requests that queue passes to
// the key's new holder instead.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_judge.h"
#include "cmd/partd/quorum/logic/reservations.h"
#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/io/loop.h"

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
  model::AttemptId owner{};                  // of a transaction's step
  // A queueing prepare or a reserving read that needs the blocker's key. If an older transaction locks or reserves that
  // next, it need not try again.
  bool queues = false;
  uint64_t reservation = 0;  // the ID of such a read
};

class LockWaits {
 public:
  using StillBlocked = std::function<bool(const model::PartitionId&, const proto::quorum::Blocker&, bool writes)>;
  using NameKey = std::function<std::string(const model::PartitionId&, std::string_view key)>;
  // The key's write lock at the end of the log. Null: there is none, or this server cannot write to the partition.
  using WriteLock = std::function<const model::TxnEntry*(const model::PartitionId&, std::string_view key)>;
  LockWaits(io::Loop& loop, StillBlocked still_blocked, WriteLock write_lock, NameKey name_key)
      : loop_(loop),
        still_blocked_(std::move(still_blocked)),
        write_lock_(std::move(write_lock)),
        name_key_(std::move(name_key)) {}

  void add(const model::PartitionId& partition, LockWait wait);
  void on_wait(std::function<void()> fn) { on_wait_ = std::move(fn); }  // called by add()
  void wake(const model::PartitionId& partition, base::Instant now);
  void wake_all(base::Instant now);  // also fails the requests that are past their deadline
  // Lets the steps of `owner` try again, although they may still be blocked.
  void interrupt(const model::PartitionId& partition, const model::AttemptId& owner);
  // Whether a write, or a read, waits for a lock on the key.
  bool has_write(const model::PartitionId& partition, std::string_view key) const { return has(partition, key, true); }
  bool has_read(const model::PartitionId& partition, std::string_view key) const { return has(partition, key, false); }
  size_t size() const { return size_; }

  // Call wake() right after a release, so that no new write overtakes a queued one.
  proto::quorum::Reservations& reservations() { return reservations_; }
  // The attempts whose locks cannot be resolved, because their home does not answer.
  void set_stuck(std::set<model::AttemptId> attempts) { stuck_ = std::move(attempts); }
  bool is_stuck(const proto::quorum::Blocker& blocker) const { return stuck_.contains(blocker.attempt); }
  // UNAVAILABLE, naming the key.
  base::Error error_for(const model::PartitionId& partition, const proto::quorum::Blocker& blocker) const;

 private:
  struct Cause {
    proto::quorum::Blocker blocker;  // replaces that of each LockWait
    bool writes = false, queues = false;
    bool ended = false;  // by an interrupt or a deadline

    auto fields() const {
      return std::tie(blocker.key, blocker.attempt, blocker.reservation, blocker.uncommitted, writes, queues, ended);
    }
    bool operator<(const Cause& other) const { return fields() < other.fields(); }
  };
  // The rank, then what orders queueing transactions of the same age, then the arrival.
  using Place = std::tuple<uint64_t, uint64_t, model::AttemptId, uint64_t>;
  using Line = std::map<Place, LockWait>;  // never empty
  using Lines = std::map<Cause, Line>;

  bool has(const model::PartitionId& partition, std::string_view key, bool writes) const;
  bool is_late(const proto::quorum::Blocker& blocker, base::Instant deadline, base::Instant now) const;
  void end_waits(const model::PartitionId& partition, const std::function<bool(const Cause&, const LockWait&)>& ends);
  void resume(const model::PartitionId& partition, std::vector<Lines::node_type> open, base::Instant now);
  std::optional<proto::quorum::Blocker> next_blocker(const model::PartitionId& partition, const Cause& cause,
                                                     const LockWait& first) const;
  void put_back(const model::PartitionId& partition, Lines::node_type line);

  io::Loop& loop_;
  StillBlocked still_blocked_;
  WriteLock write_lock_;
  NameKey name_key_;
  std::function<void()> on_wait_ = [] {};
  proto::quorum::Reservations reservations_;
  std::set<model::AttemptId> stuck_;
  std::unordered_map<model::PartitionId, Lines> waits_;
  size_t size_ = 0, bytes_ = 0;
  uint64_t arrivals_ = 0;
  bool waking_ = false;
  bool missed_interrupt_ = false;  // it may have been meant for a request that is being woken
};

}  // namespace cantle::partd::quorum
