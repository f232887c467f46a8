#include "lib/common/model/interval.h"

#include "lib/common/base/bytes.h"

namespace cantle::model {

std::string to_string(const Interval& interval) {
  return "[" + base::escape(interval.begin) + ", " + base::escape(interval.end) + ")";
}

}  // namespace cantle::model
