// Silence: decides when a client treats one server as silent. Pure.
//
// A host without power resets no connection. A server that is only slow still answers a probe at once.
// Time is counted in ticks, so that a pause of the client itself is not mistaken for silence.
#pragma once

#include <cstdint>
#include <utility>

#include "lib/common/base/time.h"

namespace cantle::client {

class Silence {
 public:
  static constexpr base::Duration kTick = std::chrono::milliseconds(100);
  enum class Action : uint8_t { none, probe, abandon_calls };

  // `waiting`: a call is unanswered. `received`: the bytes that have arrived from the server so far.
  Action tick(bool waiting, uint64_t received) {
    if (std::exchange(received_, received) != received || !(waiting || silent()) || ++quiet_ == kForgetAt) heard();
    if (quiet_ == kSilentAt) return Action::abandon_calls;
    return quiet_ % kProbeEvery == kProbeAt ? Action::probe : Action::none;
  }
  void heard() { quiet_ = 0; }
  bool silent() const { return quiet_ >= kSilentAt; }

 private:
  // Servers replace a leader after about the same time. Forgetting ends the probes of a server that was removed.
  static constexpr uint32_t kProbeAt = 2, kSilentAt = 6, kProbeEvery = 10, kForgetAt = 6000;

  uint32_t quiet_ = 0;
  uint64_t received_ = 0;
};

}  // namespace cantle::client
