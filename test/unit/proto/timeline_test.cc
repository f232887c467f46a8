#include "lib/common/model/timeline.h"

#include <gtest/gtest.h>

#include "lib/client/watch/logic/cursor.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/shifted_lsn.h"
#include "test/support/random_table.h"

namespace cantle::model {
namespace {

constexpr base::WallMs kTimelineTestMs = 1'800'000'000'000;

TEST(Timeline, versions_grow_whatever_the_clock_says) {
  for (uint64_t seed = 1; seed <= 100; seed++) {
    base::SeededRandom random(seed);
    Timeline timeline;
    for (int i = 0; i < 20; i++) {
      const Epoch epoch{timeline.value + random.below(1'000'000)};
      const Lsn lsn{random.below(uint64_t{1} << 38)};
      const auto last = quorum_version(epoch, lsn);
      ASSERT_TRUE(is_on(epoch, timeline));
      ASSERT_EQ(quorum_lsn(last), lsn);
      ASSERT_LT(last.ms(), kTimelineTestMs);
      timeline = next_timeline(timeline, random.u64() >> random.below(64), random.u64());
      ASSERT_GT(quorum_version(first_epoch(timeline), {1}), last) << "seed " << seed;
    }
  }
}

TEST(Timeline, a_map_keeps_it_without_an_option_or_a_new_format) {
  test::RandomTable table(1);
  auto map = table.current();
  const auto commit = [&](const Operation& op) {
    return model::apply(&map, {&op, 1}, table.context()).transform([&](const Metadata& next) { map = next; });
  };
  const auto first = next_timeline({}, kTimelineTestMs, 7);
  ASSERT_TRUE(commit(start_timeline(first)));
  ASSERT_TRUE(commit(set_closed(true)));
  for (size_t i = 0; i < 2 * kChangeIdsMax; i++) ASSERT_TRUE(commit(ops::SetOption{"pipeline", {}}));
  EXPECT_EQ(timeline_of(map), first);
  EXPECT_TRUE(starts_closed(map));
  EXPECT_TRUE(map.options.empty());
  EXPECT_EQ(map.format, 1U);
  EXPECT_EQ(server_format(map), kTimelineFormat);
  TableConfig config;
  set_current(config, map, "");
  EXPECT_EQ(timeline_of(config), first);

  EXPECT_TRUE(commit(start_timeline(first)));
  for (const auto refused : {Timeline{}, Timeline{5}, first.next(), next_timeline({}, 0, 0), Timeline{UINT64_MAX}})
    EXPECT_FALSE(commit(start_timeline(refused))) << refused.value;
  EXPECT_FALSE(commit(ops::SetOption{kTimelineSetting, {}}));
}

TEST(Timeline, a_mark_shows_that_a_cursor_has_diverged) {
  const TableUuid table{{1}};
  const proto::watch::Cursor cursor{table, "", {{{}, Lsn{100}, {3}, {}, {}}}};
  const auto diverges = [&](uint64_t epoch, uint64_t lsn, Timeline timeline = {}) {
    return diverged(cursor, {0, {{.table = table, .end = {{epoch}, {lsn}}, .timeline = timeline}}});
  };
  EXPECT_FALSE(diverges(3, 50));
  EXPECT_FALSE(diverges(4, 101));
  EXPECT_TRUE(diverges(4, 100));
  const auto next = next_timeline({}, kTimelineTestMs, 7);
  EXPECT_TRUE(diverges(next.value, 500, next));
}

TEST(Timeline, a_cursor_carries_it_or_implies_it_by_its_epochs) {
  const auto timeline = next_timeline({}, kTimelineTestMs, 7);
  const auto epoch = first_epoch(timeline);
  proto::watch::Cursor cursor{{{1}}, "", {{{}, Lsn{100}, epoch, {}, {}}}, timeline};
  EXPECT_EQ(proto::watch::parse_cursor(format_cursor(cursor)).value(), cursor);
  EXPECT_FALSE(is_on(cursor, timeline.next()));

  cursor.timeline = {};
  cursor.positions[0].lsn = shift_lsn(epoch, {100});
  EXPECT_EQ(proto::watch::parse_cursor(format_cursor(cursor)).value().positions[0].lsn, Lsn{100});
  EXPECT_TRUE(is_on(cursor, timeline));
  EXPECT_FALSE(is_on(cursor, next_timeline(timeline, 0, 0)));
}

}  // namespace
}  // namespace cantle::model
