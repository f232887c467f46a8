// LeaderMonitor: the newest leader that a replica knows of, and the failure detector for it.
//
// Invariant: the epoch never decreases. Within an epoch the leader can be removed, but not replaced or restored.
#pragma once

#include "cmd/partd/election/logic/outbox.h"

namespace cantle::proto::election {

struct KnownLeader {
  model::Epoch epoch;
  model::AssignmentId assignment;  // none: there is no leader
  model::ServerId server;
  model::Incarnation incarnation;  // 0: not known yet
  base::Instant since;
};

class LeaderMonitor {
 public:
  LeaderMonitor(const Self& self, const Beacons& beacons)
      : partition_(self.partition), self_(self.assignment), beacons_(&beacons) {}

  // Emits Follow when the leader changes, unless the new leader is this replica.
  void learn(const KnownLeader& seen, Outbox& out);
  // The leader record has no incarnation, so this takes it from the leader's next heartbeat.
  void learn_incarnation();

  const KnownLeader& leader() const { return leader_; }
  // Meaningful only while this replica does not lead.
  Cause cause(base::Instant now) const;
  void schedule(NextWakeup& wakeup) const;

 private:
  model::PartitionId partition_;
  model::AssignmentId self_;
  const Beacons* beacons_;
  KnownLeader leader_;
};

}  // namespace cantle::proto::election
