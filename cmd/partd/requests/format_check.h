// Refuses a request that uses a feature of a newer cluster format.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "lib/coord/format_survey.h"

namespace cantle::partd {

inline base::Status require_format(uint32_t format, uint32_t needed, std::string_view feature) {
  if (format >= needed) return base::ok();
  // Not CONDITION_FAILED, which the caller of a cas would take for a lost race.
  base::Error error(base::Code::invalid, std::string(feature) + " needs cluster format " + std::to_string(needed) +
                                             "; upgrade all servers, then run zkctl upgrade");
  error.detail = coord::kFormatRefused;
  return base::fail(std::move(error));
}

}  // namespace cantle::partd
