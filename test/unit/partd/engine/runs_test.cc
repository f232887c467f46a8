// Sorted runs: reads against a model, damage, the merge policy, and their use by the engine.
#include <gtest/gtest.h>

#include <filesystem>
#include <random>

#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/rows.h"
#include "lib/store/index/runs/run_format.h"
#include "lib/store/index/runs/run_list.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store::sorted_runs {
namespace {

using Rows = std::map<std::string, std::string>;
constexpr uint64_t kKeys = 300;

// Three extents. Some keys are prefixes of others.
std::string row_key(uint64_t n) {
  return extent_key({static_cast<uint32_t>(1 + n % 3)}) + std::to_string(n / 6) + std::string(n / 3 % 2, '\0');
}

base::Result<Rows> scan_rows(Source& source, const std::string& from, bool reverse, bool skip_damage = false) {
  Rows rows;
  TRY_ASSIGN(const auto cursor, source.cursor(Db::records));
  if (skip_damage) cursor->limit_checks("x", "x");
  TRY_ASSIGN(auto row, reverse ? cursor->seek_before(from) : cursor->seek(from));
  while (row) {
    EXPECT_TRUE(rows.empty() || (reverse ? row->key < rows.begin()->first : row->key > rows.rbegin()->first));
    rows.emplace(row->key, row->value);
    TRY_ASSIGN(row, reverse ? cursor->prev() : cursor->next());
  }
  return rows;
}

// Applies the same random changes to an index and to a map.
class Workload {
 public:
  Workload(std::unique_ptr<Index> opened, uint64_t seed) : index(std::move(opened)), random(seed) {
    const auto txn = index->begin().value();
    EXPECT_TRUE(write_meta(*txn, {}) && txn->add_checksums(UINT32_MAX) && txn->commit());
  }

  void transaction() {
    const auto txn = index->begin().value();
    auto next = rows;
    for (uint64_t steps = 1 + random() % 2; steps > 0; steps--) {
      const uint64_t kind = random() % 10;
      if (kind < 5) put_some(*txn, next, kind != 0);
      if (kind == 5) erase_some(*txn, next);
      if (kind > 5) merge(*txn);
    }
    if (random() % 4 == 0) expect_rows(*txn, next);
    if (random() % 8 == 0) return;
    ASSERT_TRUE(txn->commit());
    rows = next;
  }

  void expect_rows(Source& source, const Rows& expected) {
    for (uint64_t n = random() % 4; n < kKeys; n += 4) {
      const auto it = expected.find(row_key(n));
      const auto value = source.get(Db::records, row_key(n)).value();
      EXPECT_EQ(value.value_or("none"), it == expected.end() ? "none" : it->second);
    }
    const auto from = row_key(random() % kKeys);
    EXPECT_EQ(scan_rows(source, from, false).value(), Rows(expected.lower_bound(from), expected.end()));
    EXPECT_EQ(scan_rows(source, from, true).value(), Rows(expected.begin(), expected.lower_bound(from)));
    EXPECT_EQ(scan_rows(source, "", random() % 2 == 0).value(), expected);
  }

  void finish_merges() {
    const MergeConditions idle{.index_bytes = 1, .idle = true};
    while (index->runs()->merging() || plan_merge(*index->runs(), idle)) {
      const auto txn = index->begin().value();
      ASSERT_TRUE(txn->merge_runs({idle, 2000, 256}) && txn->commit());
    }
  }

  std::unique_ptr<Index> index;
  std::mt19937_64 random;
  Rows rows;

 private:
  void put_some(WriteTxn& txn, Rows& next, bool to_run) {
    std::set<std::string> keys;
    for (uint64_t n = 1 + random() % 80; n > 0; n--) keys.insert(row_key(random() % kKeys));
    txn.write_run(to_run ? 256 : 0);
    for (const auto& key : keys) {
      ASSERT_EQ(txn.get(Db::records, key).value().has_value(), next.contains(key));
      next[key] = std::to_string(++written_) + std::string(random() % 50 == 0 ? kRunRowMax - 2 : random() % 40, 'v');
      ASSERT_TRUE(txn.put(Db::records, key, next[key]));
    }
  }
  void erase_some(WriteTxn& txn, Rows& next) {
    auto it = next.lower_bound(row_key(random() % kKeys));
    for (uint64_t n = random() % 60; n > 0 && it != next.end(); n--, it = next.erase(it))
      ASSERT_TRUE(txn.del(Db::records, it->first));
  }
  void merge(WriteTxn& txn) {
    const MergeConditions now{random() % 100000, random() % 2 == 0, random() % 2 == 0};
    ASSERT_TRUE(txn.merge_runs({now, 1 + random() % 6000, 256}));
  }

  uint64_t written_ = 0;
};

// Gets must return the same rows and errors with and without this.
void fetch_some(Reader& reader, Workload& w) {
  std::vector<std::string> keys(kKeys / 2);
  for (auto& key : keys) key = row_key(w.random() % kKeys);
  reader.fetch(keys);
}

void check_against_model(Workload& w) {
  const auto old = w.index->reader(), fresh = w.index->reader();
  Rows old_rows;
  ASSERT_TRUE(old->renew());
  size_t most_runs = 0;
  for (int i = 0; i < 60 && !::testing::Test::HasFailure(); i++) {
    w.transaction();
    most_runs = std::max(most_runs, w.index->runs()->runs.size());
    ASSERT_TRUE(fresh->renew());
    if (i % 2 == 0) fetch_some(*fresh, w);
    w.expect_rows(*fresh, w.rows);
    if (i % 10 != 9) continue;
    w.expect_rows(*old, std::exchange(old_rows, w.rows));
    ASSERT_TRUE(old->renew());
  }
  EXPECT_GE(most_runs, 3U);
  // Nothing is left behind.
  const auto txn = w.index->begin().value();
  for (const auto& [key, value] : w.rows) ASSERT_TRUE(txn->del(Db::records, key));
  ASSERT_TRUE(txn->commit());
  w.finish_merges();
  ASSERT_TRUE(fresh->renew());
  EXPECT_TRUE(w.index->runs()->runs.empty());
  EXPECT_FALSE(fresh->cursor(Db::pieces).value()->seek("").value());
  w.expect_rows(*fresh, {});
}

TEST(SortedRuns, reads_and_snapshots_match_a_map) {
  for (uint64_t seed = 0; seed < 30 && !HasFailure(); seed++) {
    SCOPED_TRACE(seed);
    MemIndexFiles files;
    Workload w(MemIndexFactory(files).open().value(), seed);
    check_against_model(w);
  }
}

TEST(SortedRuns, reads_and_snapshots_match_a_map_in_lmdb) {
  for (uint64_t seed = 100; seed < 103 && !HasFailure(); seed++) {
    SCOPED_TRACE(seed);
    std::string dir = ::testing::TempDir() + "runs.XXXXXX";
    ASSERT_NE(mkdtemp(dir.data()), nullptr);
    {
      Workload w(open_lmdb(dir, {.write = true}).value(), seed);
      check_against_model(w);
    }
    EXPECT_TRUE(audit_index(dir));
    std::filesystem::remove_all(dir);
  }
}

// Reads may fail, but none returns a replaced row or misses one. False if the index is condemned.
bool expect_no_wrong_row(Workload& w) {
  const auto reader = w.index->reader();
  EXPECT_TRUE(reader->renew());
  fetch_some(*reader, w);
  for (uint64_t n = 0; n < kKeys; n++) {
    const auto it = w.rows.find(row_key(n));
    const auto value = reader->get(Db::records, row_key(n));
    EXPECT_TRUE(!value || value->value_or("none") == (it == w.rows.end() ? "none" : it->second)) << n;
  }
  for (const bool reverse : {false, true}) {
    EXPECT_EQ(scan_rows(*reader, "", reverse).value_or(w.rows), w.rows);
    for (const auto& [key, value] : scan_rows(*reader, "", reverse, true).value_or(Rows()))
      EXPECT_EQ(value, w.rows.at(key));
  }
  return w.index->health().condemned.empty();
}

// Like a repair from a peer, this adds the missing rows and removes none.
base::Status restore_damaged(Workload& w) {
  TRY_ASSIGN(const auto txn, w.index->begin());
  for (const auto& keys : w.index->health().damaged) {
    EXPECT_EQ(extent_prefix(keys.begin), extent_prefix(keys.end));
    TRY(txn->lift_quarantine(keys));
    for (const auto& [key, value] : w.rows) {
      TRY_ASSIGN(const auto stored, txn->get(Db::records, key));
      if (!stored && keys.contains(key)) TRY(txn->put(Db::records, key, value));
    }
  }
  return txn->commit();
}

TEST(SortedRuns, a_flipped_bit_never_exposes_a_replaced_row_and_can_be_repaired) {
  int repaired = 0;
  for (uint64_t seed = 0; seed < 200 && !HasFailure(); seed++) {
    SCOPED_TRACE(seed);
    MemIndexFiles files;
    Workload w(MemIndexFactory(files).open().value(), seed);
    for (int i = 0; i < 15; i++) w.transaction();
    if (!files.flip_bit(Db::pieces, w.random())) continue;
    if (seed % 2 == 0) {  // a merge or the quarantine meets the damage first
      const auto txn = w.index->begin().value();
      if (txn->merge_runs({{1, false, true}, 100000, 256}) && txn->quarantine_damage()) (void)txn->commit();
    }
    if (!expect_no_wrong_row(w)) continue;
    repaired += w.index->health().damaged.empty() ? 0 : 1;
    if (!restore_damaged(w)) {
      EXPECT_NE(w.index->health().condemned, "");
      continue;
    }
    const auto reader = w.index->reader();
    ASSERT_TRUE(reader->renew());
    w.expect_rows(*reader, w.rows);
    EXPECT_TRUE(w.index->health().damaged.empty());
  }
  EXPECT_GT(repaired, 100);
}

TEST(SortedRuns, a_damaged_or_missing_list_of_runs_condemns_the_index) {
  for (const bool missing : {false, true}) {
    MemIndexFiles files;
    Workload w(MemIndexFactory(files).open().value(), 1);
    while (w.index->runs()->runs.empty()) w.transaction();
    auto& list = files.dbs[static_cast<size_t>(Db::meta)].at(std::string(kRunListKey)).back().value;
    missing ? list.reset() : list->push_back('x');
    EXPECT_FALSE(w.index->reader()->renew());
    EXPECT_NE(w.index->health().condemned, "");
  }
}

TEST(SortedRuns, a_filter_matches_its_keys_and_few_others) {
  std::vector<base::Hash128> keys;
  keys.reserve(256);
  for (int i = 0; i < 256; i++) keys.push_back(base::hash128(std::to_string(i)));
  const auto filter = encode_filter(keys);
  for (const auto& key : keys) EXPECT_TRUE(filter_matches(filter, key));
  int matches = 0;
  for (int i = 256; i < 100256; i++) matches += filter_matches(filter, base::hash128(std::to_string(i))) ? 1 : 0;
  EXPECT_LT(matches, 600);
}

TEST(SortedRuns, merges_keep_runs_few_and_rewrite_a_row_once_per_sevenfold_growth) {
  std::mt19937_64 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the test must repeat
  RunList list;
  uint64_t flushed = 0, merged = 0;
  for (int flush = 0; flush < 2000; flush++) {
    auto& run = *list.runs.emplace(list.runs.begin());
    run.id = list.next_id++;
    run.bytes = (uint64_t{20} << 20) + random() % (4 << 20);
    flushed += run.bytes;
    ASSERT_LE(list.runs.size(), kSortedRunsMax / 2 + 1);
    while (const auto plan = plan_merge(list, {.index_bytes = flushed})) {
      const auto first = list.runs.begin() + static_cast<ptrdiff_t>(plan->from);
      const auto end = first + static_cast<ptrdiff_t>(plan->count);
      for (auto it = first + 1; it != end; ++it) first->bytes += it->bytes;
      merged += first->bytes;
      list.runs.erase(first + 1, end);
    }
  }
  EXPECT_LE(merged, 4 * flushed);
}

// A store whose index is large enough for runs, with 2,000 records in partition 1.
class RunStore : public Store {
 public:
  RunStore() {
    config.segment_bytes = 1 << 20;
    config.overlay_bytes = 8 << 20;
    config.runs_from = 1;
    EXPECT_TRUE(open() && create(1, 1));
    load(0, 2000, 1, 600);
  }
  void load(uint64_t from, uint64_t to, uint64_t step, size_t value_bytes = 20) {
    for (uint64_t n = from; n < to; n += step) {
      const auto record = put("k" + std::to_string(100000 + n), std::string(value_bytes, 'v'), ms++);
      expected[record.key] = record.value;
      ASSERT_TRUE(append(1, {record}));
      if (n % 100 == 0) run();
    }
    run();
    hash(1);  // flushes
    pass(std::chrono::milliseconds(1));
  }
  uint64_t flushed() const { return engine->index().runs()->flushed; }
  Rows expected;
};

TEST(SortedRuns, only_large_scattered_flushes_go_to_runs) {
  RunStore s;
  s.load(2000, 4000, 1, 600);
  s.load(0, 4000, 20);
  EXPECT_EQ(s.flushed(), 0U);
  s.load(0, 4000, 3);
  EXPECT_GT(s.flushed(), 0U);
  ASSERT_TRUE(s.open());
  EXPECT_EQ(s.all(1), s.expected);
  EXPECT_EQ(s.hash(1).hash.record_count, 4000U);
}

TEST(SortedRuns, a_small_flush_of_scattered_expiries_goes_to_a_run) {
  RunStore s;
  s.load(2000, 4000, 1, 600);
  std::vector<model::Record> expiries;
  for (int n = 0; n < 4000; n += 40) expiries.emplace_back(del("k" + std::to_string(100000 + n), s.ms)).expires_ms = 1;
  ASSERT_TRUE(s.append(1, expiries));
  s.run();
  EXPECT_EQ(s.hash(1).hash.tombstone_count, 100U);
  EXPECT_GT(s.flushed(), 0U);
}

TEST(SortedRuns, on_a_full_disk_tombstones_replace_only_older_rows_and_go_to_a_run) {
  RunStore s;
  s.config.reserve_bytes = UINT64_MAX / 2;
  ASSERT_TRUE(s.open());
  s.pass(std::chrono::seconds(2));
  ASSERT_TRUE(s.engine->status().read_only);
  ASSERT_TRUE(s.append(1, {del("k100001", s.ms), del("k100002", 1)}));
  s.run();
  EXPECT_EQ(s.hash(1).hash.record_count, 1999U);
  s.expected.erase("k100001");
  EXPECT_TRUE(s.all(1) == s.expected);
  EXPECT_GT(s.flushed(), 0U);
  EXPECT_EQ(s.engine->index().runs()->runs.at(0).shadows, 0U);
}

TEST(SortedRuns, a_cold_get_does_not_use_a_row_that_was_replaced_while_it_waited) {
  RunStore s;
  s.load(0, 2000, 1);
  s.files.cold = true;
  for (const bool replaced : {false, true}) {
    const std::string key = replaced ? "k100007" : "k100008";
    std::string value;
    s.gate.shut.insert(Lane::read);
    s.engine->loader().get_async(partition(1), key, [&](const auto& found) { value = found.value().value().value; });
    s.run();
    ASSERT_TRUE(!replaced || s.write(1, key, s.expected[key] = "newer"));
    s.settle();
    s.gate.open();
    s.run();
    EXPECT_EQ(value, s.expected[key]);
    EXPECT_EQ(s.get(1, key), s.expected[key]);
  }
}

TEST(SortedRuns, merges_wait_for_an_old_snapshot) {
  RunStore s;
  const auto reader = s.engine->index().reader();
  ASSERT_TRUE(reader->renew());
  for (int i = 0; i < 40; i++) s.load(0, 1, 1);
  s.settle();
  s.load(0, 2000, 1);
  s.settle();
  EXPECT_GT(s.engine->status().merge_bytes, 0U);
  reader->reset();
  s.settle();
  EXPECT_EQ(s.engine->status().merge_bytes, 0U);
}

TEST(SortedRuns, status_reports_runs_that_pile_up_until_they_are_merged) {
  RunStore s;
  s.config.runs_from = 0;
  ASSERT_TRUE(s.open());
  // Merges start at ticks, and these flushes have none.
  const auto flush_until = [&](size_t runs) {
    for (size_t i = 0; i < runs && s.engine->status().runs < runs; i++) {
      ASSERT_TRUE(s.write(1, "k", "v"));
      s.hash(1);
    }
  };
  flush_until(kSortedRunsMax / 2);
  s.gate.shut.insert(Lane::apply);
  s.pass(std::chrono::seconds(1));
  s.pass(std::chrono::seconds(29));
  EXPECT_FALSE(s.engine->status().merges_behind);
  s.pass(std::chrono::seconds(1));
  EXPECT_TRUE(s.engine->status().merges_behind);
  s.gate.open();
  s.settle();
  EXPECT_FALSE(s.engine->status().merges_behind);
  flush_until(kSortedRunsMax);
  EXPECT_TRUE(s.engine->status().merges_behind);
}

TEST(SortedRuns, cold_gets_that_wait_for_a_read_thread_are_all_answered) {
  RunStore s;
  s.load(0, 1500, 1);
  s.files.cold = true;
  s.gate.shut.insert(Lane::read);
  Rows answers, wanted;
  for (int n = 0; n < 2500; n += 61) {  // in a run, in the tree and absent
    const auto key = "k" + std::to_string(100000 + n);
    wanted[key] = s.expected[key];
    s.engine->loader().get_async(partition(1), key, [&answers, key](const auto& found) {
      answers[key] = found.value().value_or(Fetched{}).value;
    });
    s.run();
  }
  s.gate.open();
  s.run();
  EXPECT_EQ(answers, wanted);
}

TEST(SortedRuns, merges_free_the_rows_that_runs_replace) {
  RunStore s;
  s.load(0, 2000, 1);
  s.settle();
  EXPECT_EQ(s.engine->status().runs, 1U);
  EXPECT_EQ(s.engine->status().merge_bytes, 0U);
  EXPECT_TRUE(s.files.dbs[static_cast<size_t>(Db::records)].empty());
  EXPECT_EQ(s.all(1), s.expected);
}

}  // namespace
}  // namespace cantle::store::sorted_runs
