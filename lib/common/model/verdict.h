// ServerVerdict: whether a running server is fit for its work.
//
// Each partd computes its own verdict (cmd/partd/health/logic/monitor.h) and publishes it in its registration, its
// heartbeats and its status. Everything that prefers or avoids a server reads this value and does not judge for itself.
// The default is a fit server, which is also how a release without verdicts appears.
#pragma once

#include <cstdint>
#include <string_view>

#include "lib/common/model/fields.h"

namespace cantle::model {

enum class ClockState : uint8_t {
  confirmed = 0,    // a majority of the cluster's servers agree with it
  unconfirmed = 1,  // no majority has agreed on a time since startup or since the clock was stepped
  wrong = 2,        // a majority agree on another time
};

constexpr std::string_view clock_state_name(ClockState state) {
  return state == ClockState::confirmed ? "confirmed" : state == ClockState::wrong ? "wrong" : "unconfirmed";
}

struct ServerVerdict {
  ClockState clock = ClockState::confirmed;
  bool disk_full = false;  // refuses writes that need space
  bool cut_off = false;    // cannot exchange messages with a majority of the running servers, itself included
  bool slow = false;       // syncs or responds much more slowly than most other servers; still usable as a last resort
  bool memory_short = false;  // has been refusing clients' requests for lack of memory

  // Should take clients' writes, lead partitions and receive new replicas.
  bool fit() const { return clock == ClockState::confirmed && keeps_up() && !slow && !memory_short; }
  // Receives and stores other servers' writes, so its replicas stay current.
  bool keeps_up() const { return !disk_full && !cut_off; }
  // Why the server is not fit, to follow its name in a message; empty if it is.
  std::string_view fault() const {
    if (cut_off) return "is cut off from the other servers";
    if (disk_full) return "has a full disk";
    if (memory_short) return "is short of memory";
    if (clock == ClockState::confirmed) return slow ? "is much slower than the other servers" : "";
    return clock == ClockState::wrong ? "has a wrong clock" : "has an unconfirmed clock";
  }

  friend bool operator==(const ServerVerdict&, const ServerVerdict&) = default;
  CANTLE_FIELDS(clock, disk_full, cut_off, slow, memory_short)
};

}  // namespace cantle::model
