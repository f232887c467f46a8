#include "cmd/partd/election/logic/leader_monitor.h"

#include <algorithm>
#include <chrono>

namespace cantle::proto::election {

void LeaderMonitor::learn(const KnownLeader& seen, Outbox& out) {
  if (seen.epoch < leader_.epoch) return;
  if (seen.epoch == leader_.epoch) {
    if (seen.assignment == leader_.assignment) {
      if (leader_.incarnation.value == 0) leader_.incarnation = seen.incarnation;
      return;
    }
    if (!seen.assignment.none()) return;  // that leader has since been removed
  }
  leader_ = seen;
  if (seen.assignment != self_) out.add(Follow{seen.epoch, seen.server});
}

void LeaderMonitor::learn_incarnation() {
  if (leader_.incarnation.value != 0 || leader_.server.name.empty()) return;
  const auto heard = beacons_->heard(leader_.server);
  if (heard && heard->at >= leader_.since) leader_.incarnation = heard->incarnation;
}

Cause LeaderMonitor::cause(base::Instant now) const {
  if (leader_.epoch.value == 0) return Cause::none;
  if (leader_.assignment.none()) return Cause::leaderless;
  if (leader_.assignment == self_) return Cause::own;
  const auto* released = beacons_->released_by(leader_.server, partition_);
  if (released != nullptr && released->released.epoch >= leader_.epoch) return Cause::released;
  const auto heard = beacons_->heard(leader_.server);
  if (heard && leader_.incarnation.value != 0 && heard->incarnation > leader_.incarnation) return Cause::new_life;
  const auto last = std::max({leader_.since, beacons_->gap_at(), heard ? heard->at : base::Instant{}});
  return now - last > beacon::kSilent ? Cause::silent : Cause::none;
}

// Only a leader that has not been heard needs a timer. Beacons::take_news() reports heartbeats that stop.
void LeaderMonitor::schedule(NextWakeup& wakeup) const {
  const auto from = std::max(leader_.since, beacons_->gap_at());
  const auto heard = beacons_->heard(leader_.server);
  if (!heard || heard->at < from) wakeup.add(from + beacon::kSilent + std::chrono::milliseconds(1));
}

}  // namespace cantle::proto::election
