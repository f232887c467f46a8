// IntervalSet: a union of key intervals, such as those that a transaction has deleted.
#pragma once

#include <string_view>
#include <vector>

#include "lib/common/model/interval.h"

namespace cantle::api {

class IntervalSet {
 public:
  void add(model::Interval keys);
  bool contains(std::string_view key) const;
  IntervalSet intersect(const model::Interval& keys) const;
  // Sorted, with a gap between any two.
  const std::vector<model::Interval>& intervals() const { return intervals_; }

 private:
  std::vector<model::Interval> intervals_;
};

}  // namespace cantle::api
