// Reserved keys: where cantle keeps its own records in a user's table, such as lock queues and checkpoints.
//
// A reserved name is kReservedNamePrefix, the kind of record, a slash, and the user's key that the record belongs to.
// In a spatial table it is stored at the origin, so the reserved keys of every table are one interval.
// These keys are stored, so their format must not change. lib/design/clients.md says who may see and write them.
#pragma once

#include <algorithm>
#include <span>
#include <string>
#include <string_view>

#include "lib/common/base/bytes.h"
#include "lib/common/base/result.h"
#include "lib/common/model/prefix.h"
#include "lib/common/model/record.h"
#include "lib/common/model/space/point.h"

namespace cantle::model {

// Neither UTF-8 text nor a packed tuple can start like this.
constexpr std::string_view kReservedNamePrefix = "\377\376cantle/";

// The bytes that come before a reserved name in its key.
inline std::string origin_code(size_t dimensions) { return dimensions == 0 ? "" : point_code(Point(dimensions)); }

inline Interval reserved_keys(size_t dimensions) {
  return prefix_keys(origin_code(dimensions).append(kReservedNamePrefix));
}

// The name of the record of this kind for the user's key with `point` and `name`. One that would be too long ends in a
// hash instead.
inline std::string reserved_name(std::string_view kind, std::span<const double> point, std::string_view name) {
  auto reserved = std::string(kReservedNamePrefix).append(kind) + '/';
  if (!point.empty()) reserved += format_point(point) + '/';
  reserved += name;
  const size_t limit = kKeyMax - (point.empty() ? 0 : point_code_size(std::min(point.size(), kDimensionsMax)));
  if (reserved.size() <= limit) return reserved;
  const auto hash = std::to_string(base::hash128(reserved).low);
  return reserved.substr(0, limit - hash.size()) + hash;
}

inline bool is_reserved_name(std::span<const double> point, std::string_view name) {
  return name.starts_with(kReservedNamePrefix) && std::ranges::all_of(point, [](double x) { return x == 0; });
}

// Whether the key is reserved in a table of any keyspace, so that callers need no partition map.
inline bool is_reserved_key(std::string_view key) {
  constexpr uint8_t kFirstPointTag = 0xf8;  // see space/point.h
  if (key.empty() || static_cast<uint8_t>(key.front()) < kFirstPointTag) return false;
  if (key.starts_with(kReservedNamePrefix)) return true;
  const size_t dimensions = size_t{1} + static_cast<uint8_t>(key.front()) - kFirstPointTag;
  return key.substr(std::min(key.size(), point_code_size(dimensions))).starts_with(kReservedNamePrefix) &&
         key.starts_with(origin_code(dimensions));
}

// For an application's write that stores a value. Scans and watches would skip the record.
inline base::Status check_not_reserved(std::string_view key) {
  if (!is_reserved_key(key)) return base::ok();
  return base::fail(base::Code::invalid, "cannot write key " + describe_point_key(key) + ": keys that start with " +
                                             base::escape(kReservedNamePrefix) +
                                             " are reserved for cantle's own records; use another key");
}

}  // namespace cantle::model
