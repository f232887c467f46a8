#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store {
namespace {

class StoredExpiry : public testing::Test, public Store {
 protected:
  void SetUp() override {
    config.spill_from = 0;
    ASSERT_TRUE(open());
    ASSERT_TRUE(create(1, 1));
  }
  static model::Record expiring(const std::string& key, size_t bytes, base::WallMs expires_ms) {
    auto record = put(key, std::string(bytes, 'x'), 1);
    record.expires_ms = expires_ms;
    return record;
  }
};

TEST_F(StoredExpiry, is_kept_by_the_memtable_the_journal_the_index_and_the_cache) {
  std::vector<model::Record> records;
  base::Hash128 sum;
  for (const size_t bytes : {0U, 10U, 300U, 4040U, 4043U, 20000U}) {
    const auto& record = records.emplace_back(expiring(std::to_string(bytes), bytes, clock.wall_ms() + bytes));
    EXPECT_EQ(wire::encoded_size(wire::view_of(record)), payload_of({record}).size());
    sum += record_hash(wire::view_of(record));
  }
  const auto check = [&] {
    run();
    for (const auto& record : records) {
      const auto found = engine->get(partition(1), record.key).value().value_or(Found{});
      EXPECT_EQ(found.expires_ms, record.expires_ms);
      EXPECT_EQ(found.value, record.value);
    }
  };
  ASSERT_TRUE(append(1, records));
  check();
  ASSERT_TRUE(open());
  check();
  EXPECT_EQ(hash(1).hash.records, sum);
  check();
  check();
  EXPECT_GT(engine->status().cache_hits, 0U);
}

TEST_F(StoredExpiry, the_summary_follows_splits_merges_and_overwrites) {
  ASSERT_TRUE(append(1, {expiring("a", 1, 500), expiring("z", 1, 300), put("plain", "v", 1)}));
  settle();
  const auto whole = engine->expiring().at(partition(1));
  EXPECT_EQ(whole.count, 2U);
  EXPECT_EQ(whole.earliest_ms, 300U);
  ASSERT_TRUE(engine->divide(partition(1), id_of<model::AttemptId>(1), "m", {partition(2), {2}, assignment(2)},
                             {partition(3), {3}, assignment(3)}, nullptr));
  settle();
  EXPECT_EQ(engine->expiring().at(partition(2)).earliest_ms, 500U);
  ASSERT_TRUE(engine->merge_ends(partition(2), partition(3), id_of<model::AttemptId>(2),
                                 {partition(4), {4}, assignment(4)}, nullptr));
  settle();
  EXPECT_EQ(engine->expiring().at(partition(4)), whole);
  ASSERT_TRUE(append(4, {put("a", "v", 2), del("z", 2)}));
  settle();
  EXPECT_TRUE(engine->expiring().empty());
}

}  // namespace
}  // namespace cantle::store
