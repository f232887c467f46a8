#include <numeric>
#include <random>

#include "cmd/partd/engine/index/expiry_finder.h"
#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/reshaper.h"
#include "cmd/partd/engine/snapshot_installer.h"
#include "cmd/partd/engine/snapshots.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/store/index/content.h"
#include "lib/store/index/expiry_index.h"
#include "test/support/encoding.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

constexpr base::WallMs kLater = 1000000;

class ExpiryStore : public QuorumStore {
 public:
  static model::Record expiring(const std::string& key, size_t bytes, base::WallMs expires_ms) {
    auto record = put(key, std::string(bytes, 'x'), 1);
    record.expires_ms = expires_ms;
    return record;
  }
  void fill(size_t records, base::WallMs expires_ms) {
    for (size_t i = 0; i < records; i++) {
      ASSERT_TRUE(append(1, {expiring("k" + std::to_string(i), 0, expires_ms)}));
      if (i % 200 == 199) hash(1);
    }
    settle();
  }
  bool split(uint8_t p, std::string_view key, uint8_t low, uint8_t high) {
    return engine->reshaper()
        .divide(partition(p), id_of<model::AttemptId>(low), key, {partition(low), {low}, assignment(low)},
                {partition(high), {high}, assignment(high)}, nullptr)
        .has_value();
  }
  // One pass.
  std::vector<std::string> expired_keys(uint8_t p, base::WallMs now) {
    std::vector<std::string> keys;
    std::string from;
    pages = 0;
    do {
      engine->expiry_finder().find(partition(p), from, now, [&](base::Result<SweepPage> page) {
        from = page.value().next;
        for (const auto& row : page->rows) keys.push_back(row.key);
      });
      run();
      pages++;
    } while (!from.empty());
    return keys;
  }
  std::string expired(uint8_t p, base::WallMs now) {
    const auto keys = expired_keys(p, now);
    return std::accumulate(keys.begin(), keys.end(), std::string());
  }
  // Of the expiry index, if no value is large.
  size_t entries() {
    return std::ranges::count_if(files.dbs[static_cast<size_t>(Db::pieces)], [](const auto& row) {
      return row.first.starts_with(extent_key({0})) && row.second.back().value;
    });
  }
  // Such a release rewrites the extent rows without their expiry fields. `change` stands for its effect on the entries.
  void run_older_release(const std::function<void(WriteTxn&)>& change) {
    kill();
    {
      const auto index = factory.open().value();
      const auto txn = index->begin().value();
      change(*txn);
      const auto extents = read_extents(*txn).value();
      for (const auto& [extent, row] : extents) ASSERT_TRUE(write_extent(*txn, extent, {row.pieces}));
      ASSERT_TRUE(txn->commit());
    }
    ASSERT_TRUE(open());
  }
  size_t pages = 0;
};

class StoredExpiry : public testing::Test, public ExpiryStore {
 protected:
  void SetUp() override {
    config.spill_from = 0;
    ASSERT_TRUE(open());
    ASSERT_TRUE(create(1, 1));
  }
};

TEST_F(StoredExpiry, is_kept_by_the_memtable_the_journal_the_index_and_the_cache) {
  std::vector<model::Record> records;
  base::Hash128 sum;
  for (const size_t bytes : {0U, 10U, 300U, 4040U, 4043U, 20000U}) {
    const auto& record = records.emplace_back(expiring(std::to_string(bytes), bytes, clock.wall_ms() + bytes));
    sum += record_hash(wire::view_of(record));
  }
  const auto check = [&] {
    run();
    for (const auto& record : records) {
      const auto found = engine->readers().get(partition(1), record.key).value().value_or(Found{});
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
  const auto whole = engine->sweeper().expiring().at(partition(1));
  EXPECT_EQ(whole.count, 2U);
  EXPECT_EQ(whole.earliest_ms, 300U);
  ASSERT_TRUE(engine->reshaper().divide(partition(1), id_of<model::AttemptId>(1), "m",
                                        {partition(2), {2}, assignment(2)}, {partition(3), {3}, assignment(3)},
                                        nullptr));
  settle();
  EXPECT_EQ(engine->sweeper().expiring().at(partition(2)).earliest_ms, 500U);
  ASSERT_TRUE(engine->reshaper().merge_ends(partition(2), partition(3), id_of<model::AttemptId>(2),
                                            {partition(4), {4}, assignment(4)}, nullptr));
  settle();
  EXPECT_EQ(engine->sweeper().expiring().at(partition(4)), whole);
  ASSERT_TRUE(append(4, {put("a", "v", 2), del("z", 2)}));
  settle();
  EXPECT_TRUE(engine->sweeper().expiring().empty());
}

TEST_F(StoredExpiry, a_search_reads_only_what_is_due_also_after_a_restart_and_a_split) {
  ASSERT_TRUE(append(1, {expiring("a", 1, 100), expiring("y", 1, 200), expiring("z", 1, 300)}));
  fill(3 * kSweepPageRows, kLater);
  EXPECT_EQ(expired(1, 200), "ay");
  EXPECT_EQ(pages, 1U);
  ASSERT_TRUE(open());
  EXPECT_EQ(engine->expiry_finder().next_expiries().at(partition(1)), 100U);
  EXPECT_EQ(expired(1, 200), "ay");
  EXPECT_EQ(pages, 1U);
  ASSERT_TRUE(split(1, "z", 2, 3));
  EXPECT_EQ(expired(2, 300), "ay");
  EXPECT_EQ(pages, 1U);
  EXPECT_EQ(expired(3, 300), "z");
}

TEST_F(StoredExpiry, a_search_passes_the_overdue_records_of_a_sibling_once) {
  std::vector<model::Record> records{expiring("y", 1, 1), expiring("z", 1, kLater)};
  for (size_t i = 1; i < 200; i++) records.push_back(expiring("k" + std::to_string(i), 1, 2000 * i));
  ASSERT_TRUE(append(1, records));
  ASSERT_TRUE(split(1, "y", 2, 3));
  settle();
  ASSERT_TRUE(append(3, {del("y", 2)}));
  settle();
  for (int pass = 0; pass < 10; pass++) EXPECT_EQ(expired(3, kLater - 5000), "");
  EXPECT_EQ(engine->expiry_finder().next_expiries().at(partition(3)), kLater);
}

TEST_F(StoredExpiry, the_index_of_an_older_release_is_built_in_steps_that_survive_restarts) {
  constexpr size_t kRecords = 5000;
  fill(kRecords, 100);
  run_older_release([&](WriteTxn& txn) { ASSERT_TRUE(free_expiries(txn, {1}, SIZE_MAX).value()); });
  int restarts = 0;
  for (; engine->status().expiry_unindexed != 0 && restarts < 10; restarts++) {
    pass(std::chrono::milliseconds(100));
    ASSERT_TRUE(open());
  }
  EXPECT_EQ(restarts, 3);
  EXPECT_EQ(expired_keys(1, 100).size(), kRecords);
}

TEST_F(StoredExpiry, a_full_disk_indexes_only_the_expired_records) {
  fill(100, clock.wall_ms() + kLater);
  ASSERT_TRUE(append(1, {expiring("z", 1, 100)}));
  settle();
  config.reserve_bytes = UINT64_MAX / 2;
  run_older_release([&](WriteTxn& txn) { ASSERT_TRUE(free_expiries(txn, {1}, SIZE_MAX).value()); });
  settle();
  EXPECT_EQ(expired(1, 100), "z");
  EXPECT_EQ(entries(), 1U);
}

TEST_F(StoredExpiry, stale_entries_expire_nothing_and_are_removed) {
  ASSERT_TRUE(append(1, {expiring("first", 1, 50), put("permanent", "v", 1), expiring("renewed", 1, kLater)}));
  settle();
  run_older_release([&](WriteTxn& txn) {
    for (const uint32_t extent : {1U, 7U})
      for (const char* key : {"deleted", "permanent", "renewed"})
        ASSERT_TRUE(move_expiry(txn, RecordKey({extent}).of(key), 0, 100));
  });
  settle();
  EXPECT_EQ(expired(1, 100), "first");
  EXPECT_EQ(entries(), 2U);
}

TEST_F(StoredExpiry, a_dropped_replica_leaves_no_entries) {
  fill(100, kLater);
  EXPECT_EQ(entries(), 100U);
  ASSERT_TRUE(wait([&](auto done) { return engine->tenures().drop(tenure(1, 1), done); }));
  engine->reclaimer().purge_trash({}, [](const base::Status&) {});
  settle();
  EXPECT_EQ(entries(), 0U);
}

TEST_F(StoredExpiry, a_damaged_entry_is_rebuilt) {
  fill(20, 100);
  for (uint64_t seed = 1; seed <= 200; seed++) {
    ASSERT_TRUE(files.flip_bit(Db::pieces, std::mt19937_64(seed)()));
    expired(1, 100);
    pass(std::chrono::milliseconds(100));
    ASSERT_EQ(expired_keys(1, 100).size(), 20U) << seed;
    ASSERT_EQ(entries(), 20U) << seed;
  }
  EXPECT_TRUE(fatal.empty());
}

TEST(StoredExpiryModel, searches_match_the_records_through_crashes_splits_merges_and_downgrades) {
  for (uint64_t seed = 1; seed <= 12; seed++) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    ExpiryStore s;
    s.config.uncompressed_tables = {};
    s.config.runs_from = seed % 2 == 0 ? 0 : UINT64_MAX;
    s.config.slice_records = 16;
    ASSERT_TRUE(s.open());
    ASSERT_TRUE(s.create(1, 1));
    std::map<std::string, base::WallMs> expiries;
    uint8_t low = 1, high = 1;
    for (int step = 0; step < 40; step++) {
      for (uint64_t n = random() % 40; n > 0; n--) {
        const auto key = std::to_string(random() % 200);
        auto record = random() % 4 == 0 ? del(key, s.ms++) : put(key, "v", s.ms++);
        if (random() % 4 != 0) record.expires_ms = 1 + random() % 100000;
        expiries[key] = record.op == model::Op::put ? record.expires_ms : 0;
        ASSERT_TRUE(s.append(key < "5" ? low : high, {record}));
      }
      s.run();
      const auto next = static_cast<uint8_t>(high + 1);
      const uint64_t event = random() % 6;
      if (event == 0) {
        s.pass(std::chrono::seconds(2));  // a paced flush has committed some of its slices
        ASSERT_TRUE(s.open());
      } else if (event == 1) {
        s.run_older_release([&](WriteTxn& txn) { ASSERT_TRUE(free_expiries(txn, {1}, random() % 100)); });
      } else if (event == 2 && low == high) {
        ASSERT_TRUE(s.split(low, "5", next, next + 1));
        low = next;
        high = next + 1;
      } else if (event == 2) {
        ASSERT_TRUE(s.engine->reshaper().merge_ends(partition(low), partition(high), id_of<model::AttemptId>(next),
                                                    {partition(next), {next}, assignment(next)}, nullptr));
        low = high = next;
      }
      for (int tick = 0; tick < 8; tick++) s.pass(std::chrono::seconds(2));
      const base::WallMs now = random() % 100000;
      std::set<std::string> expected, found;
      for (const auto& [key, ms] : expiries)
        if (ms != 0 && ms <= now) expected.insert(key);
      for (const auto& [p, due_ms] : s.engine->expiry_finder().next_expiries())
        if (due_ms <= now)
          for (const auto& key : s.expired_keys(p.bytes[0], now)) found.insert(key);
      ASSERT_EQ(found, expected) << step;
      ASSERT_EQ(s.entries(), std::ranges::count_if(expiries, [](const auto& e) { return e.second != 0; })) << step;
    }
  }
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
  run();
  EXPECT_EQ(expired(1, 8999), "") << "the memtable has the changes";
  settle();
  EXPECT_EQ(expired(1, 8999), "");
  EXPECT_EQ(engine->expiry_finder().next_expiries().at(partition(1)), 9000U);
}

TEST_F(StoredExpiry, records_from_repairs_and_snapshots_are_found) {
  const auto one = [](const char* key) { return payload_of({expiring(key, 1, 100)}); };
  ASSERT_TRUE(wait([&](auto done) { return engine->integrity().replace(partition(1), {"-", "-"}, one("a"), done); }));
  ASSERT_TRUE(wait([&](auto done) { return engine->tenures().ingest(tenure(1, 1), {1, one("b"), "b", true}, done); }));
  EXPECT_EQ(expired(1, 100), "ab");

  QuorumStore source;
  ASSERT_TRUE(source.open());
  ASSERT_TRUE(source.create_quorum(2, 2));
  ASSERT_TRUE(create_quorum(2, 2));
  auto payload = one("c");
  ASSERT_TRUE(wire::stamp_records(payload, {1}, {2}));
  ASSERT_TRUE(source.engine->quorum_logs().build(partition(2), {model::BlockKind::epoch_start, {1}, {}}, "", nullptr));
  ASSERT_TRUE(source.engine->quorum_logs().build(partition(2), {model::BlockKind::data, {1}, {}}, payload, nullptr));
  ASSERT_TRUE(source.engine->quorum_logs().commit(partition(2), {2}));
  source.settle();
  for (model::QuorumSnapshotPart part; !part.place.all;) {
    source.engine->snapshots().read_snapshot(partition(2), part.place, 4096,
                                             [&](const auto& read) { part = read.value(); });
    source.run();
    ASSERT_TRUE(wait([&](auto done) { return engine->installer().refill(partition(2), part, done); }));
  }
  ASSERT_TRUE(wait([&](auto done) { return engine->installer().install(partition(2), done); }));
  EXPECT_EQ(expired(2, 100), "c");
}

}  // namespace
}  // namespace cantle::store
