#include "cmd/partd/election/handover.h"

#include "lib/common/base/testing.h"

namespace cantle::partd::quorum {

void Handover::hand_over(base::Instant deadline, std::function<void()> done) {
  handed_over_ = std::move(done);
  hand_over_until_ = deadline;
  hand_over_more();
}

void Handover::hand_over_more() {
  const auto now = loop_.refresh_now();
  const bool late = now >= hand_over_until_;
  if (!writes_.idle() && !late && now < hand_over_until_ - kDrainMost) return hand_over_timer_.start(kDrainLook);
  if (replicas_.leading() == 0 || late) return std::exchange(handed_over_, [] {})();
  replicas_.run_each([](const Replica& r) { return r.machine->election().leads().has_value(); },
                     [&](Replica& r, Out& out) {
                       CRASH_POINT("partd.hand_over");
                       r.machine->resign(loop_.now(), r.machine->successor(), "the server is shutting down", out);
                     });
  hand_over_timer_.start(kDrainLook);
}

}  // namespace cantle::partd::quorum
