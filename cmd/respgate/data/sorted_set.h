// SortedSet: members with scores, in one tree by member and one by score. Ranks are in ascending order of score, then
// of member. A score is never NaN.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "cmd/respgate/data/members.h"

namespace cantle::respgate {

class SortedSet : public Members {
 public:
  struct Element {
    std::string member{};
    double score = 0;
  };
  using ScoreVisitor = Visitor<std::string_view, double>;

  SortedSet() : Members(2) {}

  std::optional<double> score(std::string_view member) const;
  std::optional<uint64_t> rank(std::string_view member) const;
  // The number of members with a lower score, or also an equal one.
  uint64_t count_below(double bound, bool or_equal) const;
  // The same by name. As in Redis, the result is unspecified unless the ranks are also in order of name.
  uint64_t count_below_member(std::string_view bound, bool or_equal) const;
  Element at(uint64_t index) const;
  bool visit(uint64_t begin, uint64_t end, Direction direction, ScoreVisitor fn) const;
  bool for_each(ScoreVisitor fn) const { return visit(0, size(), Direction::forward, fn); }
  uint64_t scan(uint64_t cursor, uint64_t count, ScoreVisitor fn) const;
  // Loads the pages that erasing the members needs, or setting them to `scores` if there is one per member.
  void prefetch_changes(std::span<const std::string> members, std::span<const double> scores = {}) const;

  bool set(std::string_view member, double new_score);  // true if the member is new
  bool erase(std::string_view member);
  // Linear in the smaller of the erased and the remaining members.
  void erase_range(uint64_t begin, uint64_t end);

  // These serve value.h.
  bool open_flat(std::span<const PageItem> items, PageSource& source);
  bool valid() const;

 private:
  double checked(double stored) const;
};

}  // namespace cantle::respgate
