#include "lib/coord/watch_history.h"

#include <gtest/gtest.h>

#include "lib/base/random.h"

namespace cantle::coord {
namespace {

TEST(WatchHistory, what_no_longer_fits_refuses_no_run_and_hides_no_rollback) {
  base::SeededRandom random(1);
  const auto first = model::TableUuid::draw(random), untouched = model::TableUuid::draw(random);
  WatchHistory history;
  history.add_rollback(first, 7);
  EXPECT_EQ(history.rolled_back_ms(untouched), 0u);
  for (uint64_t n = 1; n <= WatchHistory::kEntriesMax + 1; n++) history.add_run(10 * n);
  for (uint64_t n = 1; n <= WatchHistory::kEntriesMax; n++) history.add_rollback(model::TableUuid::draw(random), 7 + n);

  const auto read = WatchHistory::parse(history.text());
  ASSERT_TRUE(read);
  EXPECT_EQ(*read, history);
  EXPECT_TRUE(read->has_run(10) && read->has_run(20));
  EXPECT_FALSE(read->has_run(15));
  EXPECT_EQ(read->rolled_back_ms(first), 7u);
}

TEST(WatchHistory, an_empty_znode_is_an_empty_history_and_a_garbled_one_is_an_error) {
  EXPECT_EQ(WatchHistory::parse("").value(), WatchHistory());
  for (const char* text : {"runs: 1 x 2\n", "rollbacks: t 1\n", "runs-before: x\n"})
    EXPECT_FALSE(WatchHistory::parse(text)) << text;
}

}  // namespace
}  // namespace cantle::coord
