#include "cmd/respgate/sweep/logic/page_marks.h"

#include <gtest/gtest.h>

#include "lib/common/base/random.h"

namespace cantle::respgate {
namespace {

// Walks a binary tree in which page n has the tag n and the children 2n and 2n + 1. Returns whether no read failed.
bool walk_numbered_tree(PageMarks& marks, uint64_t page, uint8_t level, base::Random& random, double failures) {
  if (!marks.mark(page, page, level)) return true;
  if (random.chance(failures)) return false;
  const auto below = static_cast<uint8_t>(level - 1);
  const bool left = walk_numbered_tree(marks, 2 * page, below, random, failures);
  const bool right = walk_numbered_tree(marks, 2 * page + 1, below, random, failures);
  marks.expanded(page, level);
  return left && right;
}

TEST(PageMarks, a_complete_walk_after_failed_ones_leaves_exactly_the_garbage) {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    base::SeededRandom random(seed);
    PageMarks marks;
    for (uint64_t page = 1; page <= 32; ++page) {
      marks.list(page, 0);
      marks.list(page, 1);
    }
    while (!walk_numbered_tree(marks, 1, 4, random, 0.3)) continue;
    EXPECT_EQ(marks.unmarked(), (PageMarks::Records{{32, 0}, {32, 1}})) << "seed " << seed;
  }
}

TEST(PageMarks, a_parent_of_leaves_is_read_again_only_if_it_has_changed) {
  PageMarks marks;
  EXPECT_TRUE(marks.mark(1, 70, 1));
  marks.expanded(70, 1);
  EXPECT_FALSE(marks.mark(1, 70, 1));
  EXPECT_TRUE(marks.mark(1, 71, 1));
}

}  // namespace
}  // namespace cantle::respgate
