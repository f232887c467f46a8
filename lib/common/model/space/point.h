// Points, and the keys of spatial tables.
//
// A record of a spatial table is identified by a point and a name. Clients join the two into one key, and everything
// below them treats it like the key of a range table:
//   1 byte      0xf7 + dimensions, which is never valid UTF-8, so that a bare name is not mistaken for a point
//   8 x dims    the Z-order code: the bits of all coordinates, interleaved (see cantle-protocol(7))
//   the rest    the name, at least one byte
//
// All errors are `invalid` or `too_large`.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::model {

constexpr size_t kDimensionsMax = 8;
using Point = std::vector<double>;

// Accepts infinity, but not NaN.
base::Result<double> parse_coordinate(std::string_view text);
// Parses "13.4,52.52": 1 to kDimensionsMax finite numbers.
base::Result<Point> parse_point(std::string_view text);
// Text that parses back to the same point. Inside brackets it is a JSON array.
std::string format_point(std::span<const double> point);

// The key to send for `name` at `point`. `dimensions` is dimensions(map.keyspace); if that is 0, `point` must be empty
// and the result is `name`.
base::Result<std::string> join_point_key(size_t dimensions, std::span<const double> point, std::string_view name);

struct PointKey {
  Point point;
  std::string_view name;  // a view into the key
};
// The inverse of join_point_key(). Any other key is returned unchanged, with an empty point.
PointKey split_point_key(size_t dimensions, std::string_view key);

// For messages: "(13.4,52.52) berlin". A key without a point is only escaped.
std::string describe_point_key(std::string_view key);

// Succeeds if join_point_key() can return `key`. It does not allocate on success.
base::Status check_point_key(size_t dimensions, std::string_view key);

constexpr size_t point_code_size(size_t dimensions) { return 1 + (8 * dimensions); }
// The prefix of all keys at `point`, which has 1 to kDimensionsMax coordinates.
std::string point_code(std::span<const double> point);
// The same from text, for a partition boundary.
base::Result<std::string> parse_point_code(size_t dimensions, std::string_view text);
// `code` has at least point_code_size(dimensions) bytes.
Point decode_point(size_t dimensions, std::string_view code);

}  // namespace cantle::model
