#include "lib/control/coord/watch_history.h"

#include <gtest/gtest.h>

#include "lib/common/base/random.h"
#include "lib/control/coord/dir_marker.h"

namespace cantle::coord {
namespace {

TEST(WatchHistory, a_full_list_hides_no_rollback) {
  base::SeededRandom random(1);
  const auto first = model::TableUuid::draw(random), untouched = model::TableUuid::draw(random);
  WatchHistory history;
  history.add_rollback(first, 7);
  EXPECT_EQ(history.rolled_back_ms(untouched), 0u);
  for (uint64_t n = 1; n <= WatchHistory::kEntriesMax; n++) history.add_rollback(model::TableUuid::draw(random), 7 + n);

  const auto read = WatchHistory::parse(history.text());
  ASSERT_TRUE(read);
  EXPECT_EQ(*read, history);
  EXPECT_EQ(read->rolled_back_ms(first), 7u);
}

TEST(WatchHistory, an_empty_znode_is_an_empty_history_and_a_garbled_one_is_an_error) {
  EXPECT_EQ(WatchHistory::parse("").value(), WatchHistory());
  for (const char* text : {"rollbacks: t 1\n", "rollbacks-before: x\n"})
    EXPECT_FALSE(WatchHistory::parse(text)) << text;
}

TEST(DirMarker, keeps_the_latest_position_of_its_newest_runs) {
  DirMarker marker;
  for (uint64_t id = 1; id <= DirMarker::kRunsMax + 1; id++)
    for (const uint64_t sequence : {id, 10 * id}) marker.record({UINT64_MAX - id, sequence});
  ASSERT_EQ(marker.runs.size(), DirMarker::kRunsMax);
  EXPECT_EQ(marker.runs.front(), (DirRun{UINT64_MAX - 2, 20}));
  EXPECT_EQ(parse_marker(marker_text(marker)).value(), marker);
}

}  // namespace
}  // namespace cantle::coord
