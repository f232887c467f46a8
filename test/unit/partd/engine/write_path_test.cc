// The containers of the engine's write path, and the journal's padding.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <memory>

#include "cmd/partd/engine/index/series_table.h"
#include "cmd/partd/engine/state/fifo.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store::write_path_test {
namespace {

TEST(Fifo, behaves_like_a_deque_and_releases_items_at_once) {
  base::SeededRandom random(1);
  Fifo<std::shared_ptr<int>> fifo;
  std::deque<std::shared_ptr<int>> expected;
  for (int i = 0; i < 4000; i++) {
    if (expected.empty() || random.chance(i % 400 < 200 ? 0.7 : 0.2)) {
      fifo.push_back(std::make_shared<int>(i));
      expected.push_back(fifo.back());
    } else if (random.chance(0.2)) {
      fifo.pop_back();
      expected.pop_back();
    } else {
      ASSERT_EQ(fifo.front(), expected.front());
      fifo.pop_front();
      ASSERT_EQ(expected.front().use_count(), 1);
      expected.pop_front();
    }
    ASSERT_EQ(fifo.size(), expected.size());
    ASSERT_TRUE(std::equal(fifo.begin(), fifo.end(), expected.begin(), expected.end()));
  }
}

TEST(SeriesTable, a_copy_does_not_write_to_the_original) {
  const SeriesKey key{partition(1), {1}, 7};
  SeriesTable original;
  original.add(key, {1, {}, 0});
  SeriesTable copy = original;
  copy.add(key, {2, {}, 0});
  EXPECT_EQ(original.find(key)->high(), 1U);
  EXPECT_EQ(copy.find(key)->view().size(), 2U);
}

TEST(JournalPadding, a_write_covers_its_last_page_and_no_more) {
  Store s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 1));
  const auto start = s.engine->status().head.offset;
  auto& bytes = s.disk.bytes(segment_path(1));
  bytes.replace(start, 8192, 8192, 'x');  // as in a reused segment
  ASSERT_TRUE(s.write(1, "k", "v"));
  const auto end = s.engine->status().head.offset;
  EXPECT_EQ(bytes.find_first_not_of('\0', end), (end + 4095) / 4096 * 4096);
}

TEST(JournalPadding, does_not_extend_a_segment_that_ends_inside_a_page) {
  Store s;
  s.config.segment_bytes = (16 << 10) + 2048;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 1));
  while (s.engine->status().head.segment == 1) ASSERT_TRUE(s.write(1, "k", "v"));
  EXPECT_EQ(s.disk.bytes(segment_path(1)).size(), s.config.segment_bytes);
}

}  // namespace
}  // namespace cantle::store::write_path_test
