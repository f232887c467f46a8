// Points as input files write them, converted to the "x,y" form that set_point() reads.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::client {

// `fields` has one text per coordinate, or one for the whole point: "x,y", a JSON array, WKT or a GeoJSON geometry.
// A coordinate may have a decimal comma. One that could separate thousands ("1,234") needs `decimal_comma`.
base::Result<std::string> input_point(const std::vector<std::string_view>& fields, size_t dimensions,
                                      bool decimal_comma);

// True for "1,234" or "-12.500": the separator could be a decimal one or stand between thousands.
bool may_separate_thousands(std::string_view number, char separator);

// Follows the separators in a file's coordinates. Next to decimal commas, "1.234" may mean 1234.
class DecimalSeparators {
 public:
  explicit DecimalSeparators(bool decimal_comma) : saw_comma_(decimal_comma) {}
  base::Status add(const std::vector<std::string_view>& coordinates);  // of one point; fails for such a number
  bool saw_point() const { return saw_point_; }

 private:
  bool saw_comma_, saw_point_ = false;
};

}  // namespace cantle::client
