// Scans seek past long runs of tombstones, and never past a live record.
#include "lib/store/index/tombstone_runs.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <iterator>

#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/index/readers.h"
#include "lib/common/base/random.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store {
namespace {

class RunStore : public Store {
 public:
  static constexpr size_t kKeys = 1500;
  using Keys = std::vector<std::string>;

  RunStore() {
    EXPECT_TRUE(open());
    EXPECT_TRUE(create(1, 1));
    change(0, kKeys, true);
  }
  static std::string key(size_t n) { return std::to_string(100000 + n); }
  void change(size_t begin, size_t end, bool alive) {
    for (size_t n = begin; n < end;) {
      std::vector<model::Record> records;
      for (; n < end && records.size() < 200; n++) {
        records.push_back(alive ? put(key(n), "v", ms++) : del(key(n), ms++));
        if (alive)
          expected.insert(key(n));
        else
          expected.erase(key(n));
      }
      ASSERT_TRUE(append(1, records));
      run();
    }
  }
  void flush() {
    engine->drain([](const base::Status& s) { EXPECT_TRUE(s); });
    run();
  }
  Keys first(uint32_t limit, bool reverse = false, const std::string& bound = "") {
    ScanRange range;
    (reverse ? range.to : range.from) = bound;
    range.reverse = reverse;
    range.records_max = limit;
    Keys keys;
    const auto end = engine->readers().scan(partition(1), range, [&](std::string_view k, const Found&) {
      keys.emplace_back(k);
      return true;
    });
    EXPECT_TRUE(end);
    examined = end ? end->examined : 0;
    run();
    return keys;
  }

  std::set<std::string> expected;
  uint64_t examined = 0;
};

TEST(TombstoneRuns, a_scan_reads_a_run_only_once) {
  for (const bool flushed : {false, true})
    for (const bool reverse : {false, true}) {
      RunStore s;
      s.flush();
      s.change(1, RunStore::kKeys - 1, false);
      if (flushed) s.flush();
      const RunStore::Keys expected{RunStore::key(reverse ? RunStore::kKeys - 1 : 0)};
      EXPECT_EQ(s.first(1, reverse), expected);
      EXPECT_GT(s.examined, 1000U);
      EXPECT_EQ(s.first(1, reverse), expected);
      EXPECT_LT(s.examined, 10U);
    }
}

TEST(TombstoneRuns, the_first_scan_after_a_mass_delete_is_short) {
  RunStore s;
  for (size_t n = 0; n < 1400; n += 100) s.change(n, n + 99, false);
  s.pass(std::chrono::milliseconds(100));
  for (size_t n = 99; n < 1400; n += 100) s.change(n, n + 1, false);
  s.pass(std::chrono::milliseconds(100));
  EXPECT_EQ(s.first(1), RunStore::Keys{RunStore::key(1400)});
  EXPECT_LT(s.examined, 120U) << "the live records in the memtable at most";
}

TEST(TombstoneRuns, a_queue_keeps_its_scans_short) {
  RunStore s;
  s.flush();
  for (size_t n = 0; n < 700; n++) {
    ASSERT_EQ(s.first(1), RunStore::Keys{RunStore::key(n)});
    ASSERT_LT(s.examined, n > kRunTombstonesMin ? 10 : 2 * kRunTombstonesMin + 10);
    s.change(n, n + 1, false);
  }
}

TEST(TombstoneRuns, a_record_written_during_the_background_search_is_found) {
  RunStore s;
  s.change(0, 1400, false);
  s.gate.shut.insert(Lane::read);
  s.pass(std::chrono::milliseconds(100));
  s.change(700, 701, true);
  s.gate.open();
  s.run();
  EXPECT_EQ(s.first(2), (RunStore::Keys{RunStore::key(700), RunStore::key(1400)}));
  EXPECT_LT(s.examined, 120U);
}

TEST(TombstoneRuns, a_record_from_a_repair_is_found) {
  RunStore s;
  s.change(0, 1400, false);
  s.flush();
  s.first(1);
  const auto key = RunStore::key(700);
  ASSERT_TRUE(s.engine->integrity().replace(partition(1), {key, key + '\0'}, payload_of({put(key, "v", s.ms++)}),
                                            [](const base::Status& status) { EXPECT_TRUE(status); }));
  s.run();
  EXPECT_EQ(s.first(1), RunStore::Keys{key});
}

TEST(TombstoneRuns, scans_match_a_model_under_random_changes) {
  RunStore s;
  base::SeededRandom random(3);
  for (int step = 0; step < 250; step++) {
    const size_t at = random.below(RunStore::kKeys);
    switch (random.below(6)) {
      case 0: s.change(at, std::min<size_t>(at + random.below(700), RunStore::kKeys), false); break;
      case 1: s.flush(); break;
      case 2: s.pass(std::chrono::milliseconds(100)); break;
      default: s.change(at, at + 1, random.chance(0.7));
    }
    for (const bool reverse : {false, true}) {
      const auto bound = RunStore::key(random.below(RunStore::kKeys));
      const auto limit = static_cast<uint32_t>(1 + random.below(5));
      const auto from = s.expected.lower_bound(bound);
      auto keys = reverse ? RunStore::Keys(std::make_reverse_iterator(from), s.expected.rend())
                          : RunStore::Keys(from, s.expected.end());
      keys.resize(std::min<size_t>(keys.size(), limit));
      ASSERT_EQ(s.first(limit, reverse, bound), keys) << "step " << step;
    }
  }
}

TEST(TombstoneRuns, a_view_does_not_change_and_too_many_runs_are_forgotten) {
  TombstoneRuns runs;
  const model::ExtentId extent{1};
  runs.add({{extent, {"0", "9"}}});
  const auto view = runs.view(extent);
  runs.put(extent, RunStore::key(0));
  EXPECT_NE(TombstoneRuns::find(view.get(), RunStore::key(0)), nullptr);
  EXPECT_EQ(TombstoneRuns::find(runs.view(extent).get(), RunStore::key(0)), nullptr);
  for (size_t n = 1; n < kRunsMax; n++) runs.put(extent, RunStore::key(n));
  EXPECT_EQ(runs.view(extent), nullptr);
}

}  // namespace
}  // namespace cantle::store
