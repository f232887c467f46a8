// Handover: at shutdown, waits for the writes in progress and then transfers leadership of every partition.
#pragma once

#include <functional>

#include "cmd/partd/quorum/writes.h"
#include "lib/common/io/timer.h"

namespace cantle::partd::quorum {

constexpr base::Duration kDrainLook = std::chrono::milliseconds(2);
constexpr base::Duration kDrainMost = std::chrono::seconds(1);  // of a hand-over's time is kept for handing over

class Handover {
 public:
  Handover(io::Loop& loop, ReplicaSet& replicas, const Writes& writes)
      : loop_(loop), replicas_(replicas), writes_(writes) {}

  // Calls done() when this server leads no partition, or at the deadline.
  void hand_over(base::Instant deadline, std::function<void()> done);

 private:
  void hand_over_more();

  io::Loop& loop_;
  ReplicaSet& replicas_;
  const Writes& writes_;
  io::Timer hand_over_timer_{loop_, [this] { hand_over_more(); }};
  base::Instant hand_over_until_{};
  std::function<void()> handed_over_;
};

}  // namespace cantle::partd::quorum
