// Random points and boxes that often share an edge, and the brute-force test of one against the other.
#pragma once

#include <algorithm>
#include <cfloat>
#include <cmath>

#include "lib/common/base/random.h"
#include "lib/common/model/space/box.h"

namespace cantle::test {

inline double random_coordinate(base::Random& random) {
  constexpr std::array kExtremes{-DBL_MAX, -DBL_TRUE_MIN, -0.0, DBL_TRUE_MIN, DBL_MAX};
  if (random.chance(0.1)) return kExtremes[random.below(kExtremes.size())];
  const double x = (static_cast<double>(random.below(25)) - 12) / 3;
  return random.chance(0.7) ? x : std::nextafter(x, random.chance(0.5) ? DBL_MAX : -DBL_MAX);
}

inline model::Point random_point(base::Random& random, size_t dimensions) {
  model::Point point(dimensions);
  for (auto& x : point) x = random_coordinate(random);
  return point;
}

struct Bounds {
  model::Point low, high;

  std::string text() const { return model::format_box(low, high); }
  bool contains(const model::Point& point) const {
    for (size_t d = 0; d < point.size(); d++)
      if (point[d] < low[d] || point[d] > high[d]) return false;
    return true;
  }
};

// Limits about two of the dimensions, so that the box is rarely empty.
inline Bounds random_bounds(base::Random& random, size_t dimensions) {
  Bounds box{random_point(random, dimensions), random_point(random, dimensions)};
  for (size_t d = 0; d < dimensions; d++) {
    if (box.low[d] > box.high[d]) std::swap(box.low[d], box.high[d]);
    if (random.below(dimensions) > 1) box.low[d] = -HUGE_VAL;
    if (random.below(dimensions) > 1) box.high[d] = HUGE_VAL;
  }
  return box;
}

}  // namespace cantle::test
