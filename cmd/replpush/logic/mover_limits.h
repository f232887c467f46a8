// Limits that the streams of a mover share: how many run at once, and how fast snapshots are sent.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "lib/control/proto/push/mover_types.h"

namespace cantle::proto::mover {

// Snapshots have their own slots, so that a throttled table never delays log replication.
class StreamSlots {
 public:
  struct Pool {
    model::ServerId server;
    std::string table;  // empty: the log streams of all tables
    auto operator<=>(const Pool&) const = default;
  };
  // False: the pool is full, and next() returns `id` once it has room.
  bool take(const Pool& pool, const StreamId& id);
  void release(const Pool& pool);
  // Removes a stream from the queue of the least busy pool that has room.
  std::optional<StreamId> next();
  size_t active() const { return logs_ + snapshots_; }
  size_t snapshots() const { return snapshots_; }

 private:
  struct State {
    size_t active = 0;
    std::set<StreamId> queued;
  };
  size_t& total(const Pool& pool) { return pool.table.empty() ? logs_ : snapshots_; }
  bool has_room(const Pool& pool, const State& state);

  std::map<Pool, State> pools_;
  size_t logs_ = 0, snapshots_ = 0;
};

// Schedules sends first come, first served, at most rate x (t + kBurst) bytes in the first t.
class SendSchedule {
 public:
  static constexpr base::Duration kBurst = std::chrono::milliseconds(100);
  // When `bytes` may be sent. `rate`: bytes per second, above 0. A new rate cancels earlier reservations.
  base::Instant reserve(size_t bytes, uint64_t rate, base::Instant now);

 private:
  uint64_t rate_ = 0;
  base::Instant free_at_;
};

}  // namespace cantle::proto::mover
