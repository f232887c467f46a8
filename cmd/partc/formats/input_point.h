// Points as input files write them, converted to the "x,y" form that set_point() reads.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/result.h"

namespace cantle::client {

// `fields` has one text per coordinate, or one for the whole point: "x,y", a JSON array, WKT or a GeoJSON geometry.
// A coordinate may have a decimal comma. One that could separate thousands ("1,234") needs `decimal_comma`.
base::Result<std::string> input_point(const std::vector<std::string_view>& fields, size_t dimensions,
                                      bool decimal_comma);

}  // namespace cantle::client
