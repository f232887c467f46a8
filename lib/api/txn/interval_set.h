// IntervalSet: a union of key intervals, such as those that a transaction has deleted.
#pragma once

#include <set>
#include <string_view>
#include <vector>

#include "lib/common/model/interval.h"

namespace cantle::api {

class IntervalSet {
 public:
  void add(model::Interval keys);
  // Reverts the latest add() that has not been reverted.
  void undo();
  bool contains(std::string_view key) const;
  // There is a gap between any two.
  const std::set<model::Interval>& intervals() const { return intervals_; }

 private:
  struct Addition {
    model::Interval merged{};
    std::set<model::Interval> replaced{};
  };

  std::set<model::Interval> intervals_;
  std::vector<Addition> additions_;
};

}  // namespace cantle::api
