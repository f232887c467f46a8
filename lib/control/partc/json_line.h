// A record as one line of JSON, in the form that partc load reads.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/daemon/json.h"
#include "lib/common/model/space/point.h"

namespace cantle::partc {

// `null_expiry`: without `expires_ms`, the line has null there.
inline void write_json_line(std::string_view key, const model::Point& point, std::string_view value,
                            std::optional<uint64_t> expires_ms, bool null_expiry, std::string* out) {
  daemon::Json j;
  j.object().bytes("key", key);
  if (!point.empty()) j.key("point").array().raw(model::format_point(point)).end();
  j.bytes("value", value);
  if (expires_ms || null_expiry) j.key("expires_ms").raw(expires_ms ? std::to_string(*expires_ms) : "null");
  j.end();
  *out += j.str();
  *out += '\n';
}

}  // namespace cantle::partc
