// DamageRepairer replaces the key ranges that the store reports as damaged with rows from peers.
//
// It polls the store, so damage found by any reader is repaired, and retries what failed. Requests for the same range
// share one repair.
#pragma once

#include "cmd/partd/repair/replica_access.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::partd {

class DamageRepairer {
 public:
  struct Outcome {
    base::Status status = base::ok();  // corrupt: no good copy exists; unavailable: retry
    bool lost = false;
    uint64_t sent = 0;
  };
  using Done = std::function<void(const Outcome&)>;

  DamageRepairer(io::Loop& loop, store::Engine& engine, ReplicaAccess& access);

  void repair_gap(const model::PartitionId& partition, const model::Interval& gap, bool accept_loss, Done done);
  void report(model::StatusReply& status) const;

 private:
  using Key = std::pair<model::PartitionId, model::Interval>;
  struct Gap {
    std::vector<Done> waiters;  // not empty while a repair runs
    bool accept_loss = false;   // of that repair
    std::optional<base::Error> failure;
    base::Instant retry_at;
  };
  void poll();
  void start(const Key& key, bool accept_loss);
  void finish(const Key& key, const Outcome& outcome);

  io::Loop& loop_;
  store::Engine& engine_;
  ReplicaAccess& access_;
  std::map<Key, Gap> gaps_;
  size_t waiters_ = 0;
  uint64_t found_ = 0, repaired_ = 0, lost_ = 0;
  io::Timer timer_;
};

}  // namespace cantle::partd
