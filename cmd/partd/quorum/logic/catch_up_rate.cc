#include "cmd/partd/quorum/logic/catch_up_rate.h"

#include <algorithm>

namespace cantle::proto::quorum {

namespace {
constexpr uint64_t kCatchUpRateMin = uint64_t{16} << 20, kCatchUpRateMax = uint64_t{512} << 20;
constexpr uint64_t kCatchUpPerByteWritten = 4;
constexpr base::Duration kCatchUpWindow = std::chrono::milliseconds(100);
constexpr base::Duration kCatchUpEndsAfter = std::chrono::seconds(1);
constexpr base::Duration kCatchUpStallMax = std::chrono::seconds(5);
constexpr uint64_t kCatchUpCycleWindows = 40, kCatchUpProbeWindows = 8;
}  // namespace

CatchUpRate::CatchUpRate() : rate_(kCatchUpRateMin) {}

void CatchUpRate::wrote(base::Instant now, size_t bytes) {
  // Clients that wait for a stalled write send no more, so only its acknowledgement can start an idle period.
  writing_until_ = now + kCatchUpStallMax;
  written_ += bytes;
  if (now < window_start_ + kCatchUpWindow) return;
  write_rate_ = written_ * 1000 / static_cast<uint64_t>(base::to_ms(now - window_start_));
  if (now >= catching_up_until_) {
    rate_ = kCatchUpRateMin;
    windows_ = at_minimum_ = 0;
  } else {
    if (!probing()) rate_ = std::clamp(slow_ > fast_ ? rate_ * 2 / 3 : rate_ * 5 / 4, kCatchUpRateMin, kCatchUpRateMax);
    windows_++;
    at_minimum_ = rate_ == kCatchUpRateMin ? at_minimum_ + 1 : 0;
    if (at_minimum_ >= kCatchUpCycleWindows) usual_latency_ = median_latency_;
  }
  window_start_ = now;
  written_ = slow_ = fast_ = 0;
}

void CatchUpRate::replicated(base::Instant now, base::Duration latency) {
  if (now < writing_until_) writing_until_ = now + kCatchUpWindow;
  if (median_latency_ == base::Duration{}) median_latency_ = usual_latency_ = latency;
  // Steps of the same size in both directions converge on the median.
  const auto step = median_latency_ / 128;
  median_latency_ += latency > median_latency_ ? step : -step;
  // The load that made a follower lag may have ended, and its latency would hide the effect of the catch-up.
  // The factor keeps a brief dip in latency from holding the rate at its minimum.
  usual_latency_ = now < catching_up_until_ ? std::min(usual_latency_, median_latency_ * 4 / 3) : median_latency_;
  if (now < catching_up_until_) ++(latency > usual_latency_ * 7 / 5 ? slow_ : fast_);
}

bool CatchUpRate::probing() const { return windows_ % kCatchUpCycleWindows < kCatchUpProbeWindows; }

uint64_t CatchUpRate::limit(base::Instant now) {
  catching_up_until_ = now + kCatchUpEndsAfter;
  return now < writing_until_ ? (probing() ? kCatchUpRateMin : rate_) + kCatchUpPerByteWritten * write_rate_ : 0;
}

}  // namespace cantle::proto::quorum
