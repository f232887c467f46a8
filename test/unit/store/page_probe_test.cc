// The residency hints of an LMDB index, against the kernel's page cache.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <filesystem>
#include <set>

#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/lmdb/page_search.h"

#include "lib/store/index/rows.h"

namespace cantle::store {
namespace {

class PageProbeTest : public ::testing::Test {
 protected:
  static constexpr int kRows = 20000;  // three levels
  static std::string key_of(int row) { return "key-" + std::to_string(100000 + row) + std::string(60, '.'); }

  void SetUp() override {
    ASSERT_NE(mkdtemp(dir.data()), nullptr);
    constexpr long kTmpfs = 0x01021994;
    if (struct statfs fs{}; ::statfs(dir.c_str(), &fs) == 0 && fs.f_type == kTmpfs)
      GTEST_SKIP() << "tmpfs is always in memory";
    {
      const auto fresh = open_lmdb(dir, {.write = true}).value();
      const auto txn = fresh->begin().value();
      ASSERT_TRUE(write_meta(*txn, {}) && txn->add_checksums(UINT32_MAX));
      for (int row = 0; row < kRows; row++) ASSERT_TRUE(txn->put(Db::records, key_of(row), std::string(100, 'v')));
      ASSERT_TRUE(txn->commit());
    }
    // A writer drops the file from the page cache when it opens it.
    index = open_lmdb(dir, {.write = true, .cache_bytes = 1}).value();
    reader = index->reader();
    ASSERT_TRUE(reader->renew());
  }
  void TearDown() override {
    reader.reset();
    index.reset();
    std::filesystem::remove_all(dir);
  }
  bool becomes_resident(int row) const {
    for (int i = 0; i < 6000 && !reader->resident(Db::records, key_of(row)); i++) ::usleep(10000);
    return reader->resident(Db::records, key_of(row));
  }

  std::string dir = ::testing::TempDir() + "probe.XXXXXX";
  std::unique_ptr<Index> index;
  std::unique_ptr<Reader> reader;
};

TEST_F(PageProbeTest, a_lookup_or_a_prefetch_makes_its_key_resident) {
  if (reader->resident(Db::records, key_of(kRows / 2))) GTEST_SKIP() << "this file system keeps its page cache";
  EXPECT_TRUE(index->cold());
  ASSERT_TRUE(reader->get(Db::records, key_of(0)));
  EXPECT_TRUE(reader->resident(Db::records, key_of(0)));
  for (const int row : {kRows / 2, kRows - 1}) {
    reader->prefetch(Db::records, key_of(row));
    EXPECT_TRUE(becomes_resident(row)) << row;
  }
}

TEST_F(PageProbeTest, a_scan_of_a_cold_index_reads_ahead) {
  if (reader->resident(Db::records, key_of(kRows / 2))) GTEST_SKIP() << "this file system keeps its page cache";
  const auto cursor = reader->cursor(Db::records).value();
  ASSERT_TRUE(cursor->seek(key_of(0)));
  for (int row = 1; row < 200; row++) ASSERT_EQ(cursor->next().value()->key, key_of(row));
  EXPECT_TRUE(becomes_resident(260));
}

TEST_F(PageProbeTest, batches_of_cold_gets_find_present_and_absent_keys) {
  for (int first = 0; first < 100; first++) {
    std::vector<std::string> keys{"a", "z"};
    for (int row = first; row < kRows; row += 1999) keys.insert(keys.end(), {key_of(row), key_of(row) + "x"});
    reader->fetch(keys);
    for (const auto& key : keys)
      ASSERT_EQ(reader->get(Db::records, key).value().value_or(""), std::string(key.ends_with('.') ? 100 : 0, 'v'))
          << key;
  }
}

TEST_F(PageProbeTest, a_batched_seek_agrees_with_a_cursor_and_continues_in_the_next_leaf) {
  std::vector<std::string> keys{"a", "z"};
  for (int row = 0; row < kRows; row++)
    keys.insert(keys.end(), {key_of(row), key_of(row).substr(0, 5 + row % 65), key_of(row).substr(0, 10) + "\xff"});
  const auto bare = open_lmdb(dir, {}, {Db::records}).value();  // without sorted runs and checksums
  const auto tree = bare->reader();
  ASSERT_TRUE(tree->renew());
  const auto* search = tree->page_search(Db::records);
  ASSERT_NE(search, nullptr);
  const auto rows = search->seek(std::vector<std::string_view>(keys.begin(), keys.end()));
  const auto cursor = reader->cursor(Db::records).value();
  std::set<std::string> unanswered;
  for (size_t i = 0; i < keys.size(); i++) {
    const auto expected = cursor->seek(keys[i]).value().value_or(KeyValue{}).key;
    if (rows[i])
      ASSERT_EQ(rows[i]->key, expected) << keys[i];
    else
      unanswered.emplace(expected);
  }
  EXPECT_LT(unanswered.size(), 50U);  // the first row of each branch, but not of each of the 1,000 leaves
}

}  // namespace
}  // namespace cantle::store
