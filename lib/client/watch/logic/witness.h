// Error details with which a push watch finds a server that can rule out a rollback, if no replica can.
#pragma once

#include <optional>
#include <sstream>
#include <string>

#include "lib/common/model/messages/watch_messages.h"

namespace cantle::proto::watch {

// The detail of FEED_LOST from a server that cannot rule it out.
constexpr const char* kUnconfirmed = "unconfirmed";

// The detail from a server that can, but does not serve the keys. The point may replace those of the position.
inline std::string witness_detail(const model::WatchPoint& point) {
  return "witness " + std::to_string(point.server.value) + " " + std::to_string(point.run) + " " +
         std::to_string(point.sequence);
}

inline std::optional<model::WatchPoint> parse_witness(const std::string& detail) {
  std::istringstream in(detail);
  std::string word;
  model::WatchPoint point;
  in >> word >> point.server.value >> point.run >> point.sequence;
  return detail == witness_detail(point) ? std::optional(point) : std::nullopt;
}

}  // namespace cantle::proto::watch
