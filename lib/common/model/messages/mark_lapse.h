// The time limits of a mark's rounds on slow hardware.
//
// A leader with slow commits names the lapse that it needs in its errors, and the caller requests that lapse in its
// next attempt. All servers thus use the same one, and the caller knows how long to wait.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/messages/mark_messages.h"
#include "lib/common/model/series.h"

namespace cantle::model {

constexpr uint32_t kMarkSlowLapseMaxMs = 20000;
constexpr std::string_view kNeededLapsePrefix = "lapse_ms=";

// The rounds that pause all writes wait for fewer commits than the first, so they get half of a long lapse.
inline base::Duration mark_round_limit(uint32_t lapse_ms, MarkStep step) {
  const auto ms = std::clamp(lapse_ms, kMarkLapseMinMs, kMarkSlowLapseMaxMs);
  return std::chrono::milliseconds(step == MarkStep::quiet ? ms : std::clamp(kMarkLapseMaxMs, ms / 2, ms));
}

// How long to wait for the result of a mark.
inline base::Duration mark_time_limit(uint32_t lapse_ms) {
  base::Duration limit = std::chrono::seconds(2);
  for (const auto step : {MarkStep::quiet, MarkStep::hold, MarkStep::release})
    limit += mark_round_limit(lapse_ms, step);
  return limit;
}

// 0 if the error names none.
inline uint32_t needed_lapse_ms(const base::Error& error) {
  if (!error.detail.starts_with(kNeededLapsePrefix)) return 0;
  const auto ms = parse_number(std::string_view(error.detail).substr(kNeededLapsePrefix.size()));
  return static_cast<uint32_t>(std::clamp<int64_t>(ms.value_or(0), 0, kMarkSlowLapseMaxMs));
}

// Keeps a longer lapse, and any other detail.
inline base::Error with_needed_lapse(base::Error error, uint32_t ms) {
  if (ms > needed_lapse_ms(error) && (error.detail.empty() || error.detail.starts_with(kNeededLapsePrefix)))
    error.detail = std::string(kNeededLapsePrefix) + std::to_string(ms);
  return error;
}

}  // namespace cantle::model
