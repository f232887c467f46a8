// When the memtable is flushed, and how a flush updates rows.
#include <gtest/gtest.h>

#include <filesystem>

#include "lib/common/base/random.h"
#include "lib/store/index/content.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store {
namespace {

// Its memtable holds over 1 MiB, from small writes.
class FlushTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kRecords = 3000;
  void SetUp() override {
    s.config.segment_bytes = 4 << 20;
    s.config.overlay_bytes = 16 << 20;
    ASSERT_TRUE(s.open() && s.create(1, 1));
    for (uint64_t n = 0; n < kRecords; n++) ASSERT_TRUE(s.write(1, std::to_string(n), std::string(400, 'v')));
  }
  void keep_writing(int ms) {
    for (; ms > 0; ms -= 50) {
      ASSERT_TRUE(s.write(1, "0", "again"));
      s.pass(std::chrono::milliseconds(50));
    }
  }
  uint64_t applied() const { return s.engine->status().applied_records; }
  Store s;
};

TEST_F(FlushTest, continuous_writes_are_flushed_after_six_seconds_in_small_commits) {
  keep_writing(5950);
  EXPECT_EQ(applied(), 0U);
  const auto commits = s.files.commits;
  keep_writing(100);
  EXPECT_EQ(applied(), kRecords);
  EXPECT_GE(s.files.commits - commits, 3U);
}

TEST_F(FlushTest, continuous_writes_are_flushed_from_three_eighths_of_the_memtable_in_small_commits) {
  uint64_t records = kRecords;
  const auto fill_to = [&](uint64_t bytes) {
    while (s.engine->status().overlay_bytes < bytes) {
      for (int n = 0; n < 50; n++) ASSERT_TRUE(s.write(1, std::to_string(records++), std::string(900, 'v')));
      s.pass(std::chrono::milliseconds(20));
      ASSERT_EQ(applied(), 0U);
    }
  };
  fill_to(5700 << 10);
  const auto commits = s.files.commits;
  for (int n = 0; n < 500; n++) ASSERT_TRUE(s.write(1, std::to_string(records++), std::string(900, 'v')));
  keep_writing(500);
  EXPECT_GT(applied(), records - 500);
  EXPECT_GE(s.files.commits - commits, 8U);
}

TEST_F(FlushTest, a_pause_in_the_writes_starts_the_flush) {
  keep_writing(1500);
  s.pass(std::chrono::milliseconds(100));
  EXPECT_EQ(applied(), kRecords);
}

TEST(FlushInLmdb, rows_that_shrink_free_their_pages) {
  std::string dir = ::testing::TempDir() + "flush.XXXXXX";
  ASSERT_NE(mkdtemp(dir.data()), nullptr);
  {
    const auto index = open_lmdb(dir, {.write = true}).value();
    RecordKey keys({1});
    Counts counts;
    const auto used_after = [&](const std::string& value, uint64_t ms) {
      const auto txn = index->begin().value();
      EXPECT_TRUE(write_meta(*txn, {}) && txn->add_checksums(UINT32_MAX));
      for (int n = 0; n < 2000; n++)
        EXPECT_TRUE(put_record(*txn, keys, wire::view_of(put(std::to_string(n), value, ms)), counts));
      EXPECT_TRUE(txn->commit());
      const auto space = index->space(true).value();
      return space.file_bytes - space.free_bytes;
    };
    const uint64_t full = used_after(std::string(1000, 'v'), 1);
    EXPECT_LT(used_after("", 2), full / 4);
  }
  std::filesystem::remove_all(dir);
}

// Rows grow, shrink, move to pages of their own and back, and split the page that the cursor is on.
TEST(FlushInLmdb, updates_in_key_order_match_a_map) {
  std::string dir = ::testing::TempDir() + "flush.XXXXXX";
  ASSERT_NE(mkdtemp(dir.data()), nullptr);
  {
    const auto index = open_lmdb(dir, {.write = true}).value();
    base::SeededRandom random(1);
    std::map<std::string, std::string> rows;
    RecordKey keys({1});
    Counts counts;
    std::string buffer;
    for (uint64_t round = 1; round <= 12; round++) {
      const auto txn = index->begin().value();
      ASSERT_TRUE(write_meta(*txn, {}) && txn->add_checksums(UINT32_MAX));
      for (uint64_t n = 0; n < 2000; n += 1 + random.below(3)) {
        const auto key = std::to_string(10000 + n) + std::string(n % 150, '\xff');
        if (random.chance(0.05)) {
          rows.erase(key);
          ASSERT_TRUE(erase_record(*txn, keys, key, counts));
          continue;
        }
        rows[key] = std::string(random.below(random.chance(0.05) ? 9000 : 40 * round), static_cast<char>(round));
        ASSERT_TRUE(put_record(*txn, keys, wire::view_of(put(key, rows[key], round)), counts).value());
      }
      ASSERT_TRUE(txn->commit());
      const auto reader = index->reader();
      ASSERT_TRUE(reader->renew());
      for (const auto& [key, value] : rows)
        ASSERT_EQ(read_record(*reader, keys, key, buffer).value().value().value, value);
      size_t stored = 0;
      ASSERT_TRUE(each_row(*reader, {{1}, {}}, false, [&](const RowAt&) { return ++stored != 0; }));
      ASSERT_EQ(stored, rows.size());
      ASSERT_EQ(counts.record_count, rows.size());
    }
  }
  EXPECT_TRUE(audit_index(dir));
  std::filesystem::remove_all(dir);
}

}  // namespace
}  // namespace cantle::store
