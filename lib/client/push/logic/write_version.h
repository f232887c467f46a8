// WriteVersion: decides which version each attempt of one write to a push table may get. Pure.
//
// The client fixes a timestamp before it sends an attempt, and lets the server assign a version only within
// kStampWindow after it. If the outcome is unknown, all further attempts use the timestamp, once the window has passed.
// A server's version is preferred because it orders the writes of unrelated clients, and is cheaper to replicate.
//
// Invariants
//   * No retry has a higher version than an attempt that may have taken effect, so it cannot overwrite the write of a
//     client that read that attempt.
//   * No attempt, however late, gets a version above model::attempts_bound() of fixed() or of the acknowledged version.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/client/push/logic/version_clock.h"

namespace cantle::client {

class WriteVersion {
 public:
  // Of the request; see lib/design/interface.md.
  struct Fields {
    std::optional<model::Version> version{}, after{};
    std::optional<uint64_t> before_ms{};
  };

  // `newest`: the version that the write must follow. `followed`: another write waits until this one's is fixed.
  Fields next_attempt(base::Instant now, const VersionClock& clock, const std::optional<model::Version>& newest,
                      bool followed, base::Random& random);
  // The last attempt missed its window and had no effect.
  void was_late() { late_attempts_++; }
  // The last attempt may have taken effect. `reported`: its version, if the server said so.
  void outcome_unknown(const std::optional<model::Version>& reported, base::Random& random);

  // The version of all further attempts, if there is one.
  const std::optional<model::Version>& fixed() const { return fixed_; }
  // Send no attempt earlier. Otherwise a write that follows could still fall into the window.
  base::Instant not_before() const { return not_before_; }

 private:
  std::optional<model::Version> fixed_;
  std::optional<model::Version> timestamp_;  // of the last attempt
  base::Instant sent_at_, not_before_;
  unsigned late_attempts_ = 0;
};

}  // namespace cantle::client
