// The `format` field of a root block or of the index's state row. Format 1 omits it.
#pragma once

#include <cstdint>
#include <string_view>

#include "lib/common/base/newer_format.h"
#include "lib/common/model/fields.h"
#include "lib/common/wire/codec.h"

namespace cantle::store {

struct FormatField {
  uint32_t format = 1;
  CANTLE_FIELDS(format)
};

// Call after the checksum and before decoding the other fields, whose types a newer format may change.
inline base::Status check_format_field(std::string_view map, std::string_view what, uint32_t supported) {
  const auto field = wire::decode<FormatField>(map);
  if (field && field->format > supported) return base::fail(base::newer_format(what, field->format, supported));
  return base::ok();
}

}  // namespace cantle::store
