#include "lib/client/push/logic/write_version.h"

namespace cantle::client {

// The first may only have asked for the time.
constexpr unsigned kLateAttemptsMax = 2;

WriteVersion::Fields WriteVersion::next_attempt(base::Instant now, const VersionClock& clock,
                                                const std::optional<model::Version>& newest, bool followed,
                                                base::Random& random) {
  if (fixed_) return {.version = fixed_};
  timestamp_.reset();
  const auto time = clock.time(now);
  // This window has always passed, so the server only reports its clock.
  if (!time) return {.after = newest, .before_ms = 0};
  const auto timestamp = model::next_timestamp(*time, newest.value_or(model::Version{}));
  if (followed || clock.slow() || late_attempts_ >= kLateAttemptsMax) {
    fixed_ = model::draw_client_version(timestamp, false, random);
    return {.version = fixed_};
  }
  timestamp_ = timestamp;
  sent_at_ = now;
  return {.after = timestamp, .before_ms = timestamp.ms() + model::kStampWindowMs};
}

void WriteVersion::outcome_unknown(const std::optional<model::Version>& reported, base::Random& random) {
  if (fixed_) return;
  fixed_ = reported;
  if (fixed_ || !timestamp_) return;
  fixed_ = model::draw_client_version(*timestamp_, true, random);
  not_before_ = sent_at_ + kStampWindow;
}

}  // namespace cantle::client
