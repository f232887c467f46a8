// The table option that marks a table as incomplete while a restore or undrop fills it, and lets that command resume.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/base/integer.h"

namespace cantle::model {

constexpr const char* kRestoringOption = "restoring";
constexpr uint32_t kRestoringFormat = 5;

// Written as "TIME-SOURCE-RECORDS". lib/control/copy/logic/fill_stage.h defines the high bits of the last two.
struct RestoreMarker {
  uint64_t time_ms = 0;  // of the state that is being restored
  uint64_t source = 0;   // a checksum of the backup's identity and the prefix
  uint64_t records = 0;  // this many of the first records are in the table
};

inline std::string to_string(const RestoreMarker& m) {
  return std::to_string(m.time_ms) + "-" + std::to_string(m.source) + "-" + std::to_string(m.records);
}

inline std::optional<RestoreMarker> parse_restore_marker(std::string_view text) {
  RestoreMarker marker;
  auto rest = text;
  for (auto* number : {&marker.time_ms, &marker.source, &marker.records}) {
    *number = base::take_integer<uint64_t>(rest).value_or(0);
    if (!rest.empty()) rest.remove_prefix(1);
  }
  return to_string(marker) == text ? std::optional(marker) : std::nullopt;
}

}  // namespace cantle::model
