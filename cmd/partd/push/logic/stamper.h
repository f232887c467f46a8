// Stamper: assigns the versions of a push server, and says when its clock is not good enough for that.
#pragma once

#include <optional>
#include <string>

#include "cmd/partd/push/logic/hlc.h"
#include "cmd/partd/push/logic/push_types.h"

namespace cantle::proto::push {

class Stamper {
 public:
  explicit Stamper(const Self& self) : hlc_(self.number, self.incarnation, self.newest) {}

  static base::WallMs time(const Now& now) { return now.stamp.value_or(now.wall); }
  model::Version stamp(const Now& now) { return hlc_.stamp(time(now)); }
  // What stamp() would return.
  model::Version next(const Now& now) const { return Hlc(hlc_).stamp(time(now)); }
  void observe(const model::Version& version) { hlc_.observe(version); }
  const model::Version& newest() const { return hlc_.last(); }
  void set_clock(model::ClockState state) { clock_ = state; }
  bool starting() const { return clock_ == model::ClockState::unconfirmed; }
  // Offsets from replication traffic. They decide only if no verdict is supplied.
  PeerClocks& peers() { return peers_; }

  // Why new versions could be ordered wrongly against those of other servers; empty if they cannot.
  std::string fault(const Now& now) const {
    if (clock_ == model::ClockState::unconfirmed) return "the clock is not confirmed by a majority of the servers";
    if (clock_ ? *clock_ == model::ClockState::wrong : peers_.distrusted(now.at, true))
      return "the clock differs from the other servers' by more than " + std::to_string(kSkewMaxMs / 1000) + " seconds";
    if (const auto ahead = hlc_.ahead_ms(now.wall); ahead > kSkewMaxMs)
      return "the newest version here is " + std::to_string(ahead) + " ms ahead of the clock";
    return {};
  }

 private:
  Hlc hlc_;
  PeerClocks peers_;
  std::optional<model::ClockState> clock_;
};

}  // namespace cantle::proto::push
