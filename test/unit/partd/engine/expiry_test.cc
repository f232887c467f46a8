#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

class StoredExpiry : public testing::Test, public QuorumStore {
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
  // One pass. Returns the expired keys, concatenated.
  std::string expired(uint8_t p, base::WallMs now) {
    std::string keys, from;
    pages = 0;
    do {
      engine->find_expired(partition(p), from, now, [&](base::Result<Engine::SweepPage> page) {
        from = page.value().next;
        for (const auto& row : page->rows) keys += row.key;
      });
      run();
      pages++;
    } while (!from.empty());
    return keys;
  }
  size_t pages = 0;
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

TEST_F(StoredExpiry, permanent_records_are_read_only_after_a_restart) {
  std::vector<model::Record> records{expiring("a", 1, 100), expiring("y", 1, 200), expiring("z", 1, 300)};
  for (size_t i = 0; i < kSweepPageRows; i++) records.push_back(put("k" + std::to_string(i), "", 1));
  ASSERT_TRUE(append(1, records));
  settle();
  EXPECT_EQ(expired(1, 200), "ay");
  EXPECT_EQ(pages, 1U);
  ASSERT_TRUE(open());
  EXPECT_EQ(expired(1, 99), "");
  EXPECT_EQ(pages, 2U);
  ASSERT_TRUE(engine->divide(partition(1), id_of<model::AttemptId>(1), "z", {partition(2), {2}, assignment(2)},
                             {partition(3), {3}, assignment(3)}, nullptr));
  EXPECT_EQ(expired(2, 300), "ay");
  EXPECT_EQ(pages, 1U);
  EXPECT_EQ(expired(3, 300), "z");
}

TEST_F(StoredExpiry, a_record_is_found_until_it_is_deleted_or_renewed) {
  auto deleted = expiring("a", 0, 100), renewed = expiring("b", 0, 100);
  ASSERT_TRUE(append(1, {deleted, renewed}));
  settle();
  EXPECT_EQ(expired(1, 100), "ab");
  EXPECT_EQ(expired(1, 2100), "ab");
  deleted.op = model::Op::del;
  deleted.version = renewed.version = version(2);
  renewed.expires_ms = 9000;
  ASSERT_TRUE(append(1, {deleted, renewed}));
  settle();
  EXPECT_EQ(expired(1, 8999), "");
  EXPECT_EQ(engine->next_expiries().at(partition(1)), 9000U);
}

TEST_F(StoredExpiry, records_from_repairs_and_snapshots_are_found) {
  const auto one = [](const char* key) { return payload_of({expiring(key, 1, 100)}); };
  ASSERT_TRUE(wait([&](auto done) { return engine->replace(partition(1), {"-", "-"}, one("a"), done); }));
  ASSERT_TRUE(wait([&](auto done) { return engine->ingest(tenure(1, 1), {1, one("b"), "b", true}, done); }));
  EXPECT_EQ(expired(1, 100), "ab");

  QuorumStore source;
  ASSERT_TRUE(source.open());
  ASSERT_TRUE(source.create_quorum(2, 2));
  ASSERT_TRUE(create_quorum(2, 2));
  auto payload = one("c");
  ASSERT_TRUE(wire::stamp_records(payload, {1}, {2}));
  ASSERT_TRUE(source.engine->build(partition(2), {model::BlockKind::epoch_start, {1}, {}}, "", nullptr));
  ASSERT_TRUE(source.engine->build(partition(2), {model::BlockKind::data, {1}, {}}, payload, nullptr));
  ASSERT_TRUE(source.engine->commit(partition(2), {2}));
  source.settle();
  for (model::QuorumSnapshotPart part; !part.place.all;) {
    source.engine->read_snapshot(partition(2), part.place, 4096, [&](const auto& read) { part = read.value(); });
    source.run();
    ASSERT_TRUE(wait([&](auto done) { return engine->refill(partition(2), part, done); }));
  }
  ASSERT_TRUE(wait([&](auto done) { return engine->install(partition(2), done); }));
  EXPECT_EQ(expired(2, 100), "c");
}

}  // namespace
}  // namespace cantle::store
