#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/reshaper.h"
#include "lib/store/index/runs/run_list.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store {
namespace {

class Sweeping : public testing::Test, public Store {
 protected:
  void SetUp() override {
    ASSERT_TRUE(open());
    ASSERT_TRUE(create(1, 1));
  }
  // Returns the number of pages.
  size_t erase_where(uint8_t p, const std::function<bool(std::string_view, const Found&)>& select) {
    size_t pages = 0;
    std::string from;
    do {
      engine->sweeper().sweep(partition(p), {from, select, true},
                              [&](base::Result<SweepPage> page) { from = page.value().next; });
      run();
      pages++;
    } while (!from.empty());
    return pages;
  }
  void raise_horizon(uint8_t p, uint64_t to) {
    const auto keys = engine->replicas().find(partition(p))->interval;
    engine->sweeper().change_state(
        partition(p),
        [=](auto& state) {
          state.raise({{{keys, version(to)}}, {}}, keys);
        },
        [](const base::Status& s) { EXPECT_TRUE(s); });
    run();
  }
  static bool is_tombstone(std::string_view, const Found& found) { return found.deleted; }
};

TEST_F(Sweeping, erased_rows_leave_the_counts_and_the_cache_and_do_not_return_after_a_crash) {
  ASSERT_TRUE(write(1, "keep", "v"));
  const auto before = hash(1).hash;
  std::vector<model::Record> records{put("big", std::string(9000, 'x'), 1), put("0", "old", 1)};
  for (size_t i = 0; i < kSweepPageRows; i++) records.push_back(del(std::to_string(i), 2));
  ASSERT_TRUE(append(1, records));
  EXPECT_EQ(hash(1).hash.tombstone_count, kSweepPageRows);
  EXPECT_EQ(engine->sweeper().with_tombstones(), std::vector{partition(1)});
  for (int i = 0; i < 3; i++) EXPECT_EQ(get(1, "0"), "deleted");
  EXPECT_EQ(erase_where(1, [](std::string_view key, const Found&) { return key != "keep"; }), 2U);
  EXPECT_EQ(get(1, "0"), "none");
  EXPECT_TRUE(engine->sweeper().with_tombstones().empty());
  ASSERT_TRUE(open());
  EXPECT_EQ(get(1, "0"), "none");
  EXPECT_EQ(hash(1).hash, before);
}

TEST_F(Sweeping, records_between_many_erased_rows_stay_intact_in_the_tree_and_in_runs) {
  for (const uint64_t runs_from : {UINT64_MAX, uint64_t{0}}) {
    config.runs_from = runs_from;
    ASSERT_TRUE(open());
    settle();
    std::vector<model::Record> records;
    const uint64_t at = runs_from == 0 ? 2 : 1;
    for (size_t i = 0; i < 200; i++) {
      const auto key = std::to_string(i);
      records.push_back(i % 2 == 0 ? del(key, at) : put(key, std::string(i == 51 ? 9000 : i + at, 'x'), at));
    }
    ASSERT_TRUE(append(1, records));
    run();
    const auto before = all(1);
    erase_where(1, is_tombstone);
    ASSERT_TRUE(open());
    EXPECT_EQ(all(1), before);
    EXPECT_EQ(hash(1).hash.tombstone_count, 0U);
  }
}

TEST_F(Sweeping, an_older_put_in_the_memtable_is_not_uncovered) {
  ASSERT_TRUE(append(1, {del("k", 2)}));
  hash(1);
  ASSERT_TRUE(append(1, {put("k", "late", 1)}));
  erase_where(1, is_tombstone);
  EXPECT_EQ(get(1, "k"), "none");
}

TEST_F(Sweeping, a_row_that_is_overwritten_after_it_was_selected_stays) {
  ASSERT_TRUE(append(1, {del("k", 2)}));
  gate.shut = {Lane::read};
  size_t selected = 0;
  engine->sweeper().sweep(partition(1), {"", is_tombstone, true},
                          [&](auto page) { selected = page.value().rows.size(); });
  run();
  ASSERT_TRUE(write(1, "k", "new"));
  hash(1);
  gate.open();
  run();
  EXPECT_EQ(selected, 1U);
  EXPECT_EQ(get(1, "k"), "new");
}

TEST_F(Sweeping, a_pass_covers_every_extent_of_a_merged_replica) {
  ASSERT_TRUE(create(2, 2, {"", "m"}));
  ASSERT_TRUE(create(3, 3, {"m", ""}));
  ASSERT_TRUE(append(2, {del("a", 1)}));
  ASSERT_TRUE(append(3, {del("m", 1)}));
  ASSERT_TRUE(engine->reshaper().merge_ends(partition(2), partition(3), id_of<model::AttemptId>(1),
                                            {partition(4), {4}, assignment(4)}, nullptr));
  EXPECT_EQ(hash(4).hash.tombstone_count, 2U);
  erase_where(4, is_tombstone);
  EXPECT_EQ(hash(4).hash.tombstone_count, 0U);
}

TEST_F(Sweeping, an_index_rebuilt_after_a_collection_stays_unverified_through_a_split_and_a_merge) {
  ASSERT_TRUE(write(1, "k", "v"));
  raise_horizon(1, 5000);
  settle();
  kill();
  ASSERT_TRUE(factory.set_aside("lost"));
  ASSERT_TRUE(open());
  EXPECT_FALSE(engine->replicas().find(partition(1))->whole);
  ASSERT_TRUE(engine->reshaper().divide(partition(1), id_of<model::AttemptId>(1), "m",
                                        {partition(2), {2}, assignment(2)}, {partition(3), {3}, assignment(3)},
                                        nullptr));
  ASSERT_TRUE(engine->reshaper().merge_ends(partition(2), partition(3), id_of<model::AttemptId>(2),
                                            {partition(4), {4}, assignment(4)}, nullptr));
  EXPECT_TRUE(engine->replicas().tombstone_state(partition(4)).unverified);
}

TEST_F(Sweeping, each_key_keeps_its_horizon_through_a_split_a_merge_and_a_crash) {
  raise_horizon(1, 10);
  ASSERT_TRUE(engine->reshaper().divide(partition(1), id_of<model::AttemptId>(1), "m",
                                        {partition(2), {2}, assignment(2)}, {partition(3), {3}, assignment(3)},
                                        nullptr));
  hash(3);
  raise_horizon(3, 20);
  ASSERT_TRUE(engine->reshaper().merge_ends(partition(2), partition(3), id_of<model::AttemptId>(2),
                                            {partition(4), {4}, assignment(4)}, nullptr));
  run();
  ASSERT_TRUE(open());
  const auto state = engine->replicas().tombstone_state(partition(4));
  EXPECT_EQ(state.horizon.at("a"), version(10));
  EXPECT_EQ(state.horizon.at("m"), version(20));
  EXPECT_EQ(state.floor, version(20));
  EXPECT_GE(engine->replicas().highest_version(), version(20));
  hash(4);
  raise_horizon(4, 30);
  EXPECT_EQ(engine->replicas().tombstone_state(partition(4)).horizon.ranges.size(), 1U);
}

}  // namespace
}  // namespace cantle::store
