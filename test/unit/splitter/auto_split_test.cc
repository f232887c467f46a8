#include "cmd/splitter/logic/auto_split.h"

#include <gtest/gtest.h>

#include <set>

#include "test/support/bucket_table.h"

namespace cantle::proto::auto_split {
namespace {

constexpr uint64_t kLimit = 1 << 20;

// A table whose data and writes are spread over slices of the hash space, measured once a second.
struct SplitRig {
  struct Slice {
    uint64_t bytes = 0, records = 100, writes = 0, lsn = 0;
  };
  explicit SplitRig(uint32_t buckets, std::map<std::string, std::string> options = {},
                    model::Keyspace keyspace = model::Keyspace::hash)
      : table(buckets, with_defaults(std::move(options)), keyspace) {}
  static std::map<std::string, std::string> with_defaults(std::map<std::string, std::string> options) {
    options.insert({{"split_bytes", std::to_string(kLimit)}, {"split_cooldown", "10"}});
    return options;
  }

  void spread(uint64_t bytes, uint64_t writes = 0) {
    for (auto& s : slices) s.bytes = bytes / slices.size(), s.writes = writes / slices.size();
  }
  ReplicaLoad load_of(const model::Partition& p) const {
    ReplicaLoad load{0, 0, {}};
    const auto range = model::hash_range(p.interval);
    for (size_t i = 0; i < slices.size(); i++) {
      const uint64_t at = model::kHashValues / slices.size() * i;
      if (at < range.begin || at >= range.end) continue;
      load.bytes += slices[i].bytes, *load.records += slices[i].records, load.end.value += slices[i].lsn;
    }
    return load;
  }
  Effects measure() {
    now = now + std::chrono::seconds(1);
    for (auto& s : slices) s.lsn += s.writes;
    Measured in{now, table.map, {}, servers};
    for (const auto& p : table.map->partitions)
      for (const auto& a : p.assignments)
        if (!down.contains(a.server.name)) in.replicas[a.id] = load_of(p);
    return machine.step(in);
  }
  // Performs the decisions; returns the number of partitions.
  size_t run(int seconds) {
    for (int i = 0; i < seconds; i++)
      for (const auto& e : measure()) {
        if (const auto* split = std::get_if<Split>(&e)) table.split(split->partition);
        if (const auto* merge = std::get_if<Merge>(&e)) table.merge(merge->low, merge->high);
        warnings += std::holds_alternative<Warn>(e) ? 1 : 0;
      }
    return table.map->partitions.size();
  }

  test::BucketTable table;
  AutoSplit machine;
  std::vector<Slice> slices = std::vector<Slice>(32);
  std::set<std::string> down;
  base::Instant now;
  uint64_t servers = 3;
  int warnings = 0;
};

TEST(AutoSplit, splits_above_the_threshold_and_merges_only_below_a_third) {
  SplitRig rig(1);
  rig.spread(kLimit);
  EXPECT_EQ(rig.run(20), 1U);
  rig.spread(kLimit + 32);
  EXPECT_EQ(rig.run(1), 2U);
  rig.spread(kLimit * 7 / 10);
  EXPECT_EQ(rig.run(30), 2U);
  rig.spread(kLimit * 6 / 10);
  EXPECT_EQ(rig.run(10), 2U);
  EXPECT_EQ(rig.run(1), 1U);
  rig.spread(kLimit * 2);
  EXPECT_EQ(rig.run(10), 1U);
  EXPECT_EQ(rig.run(1), 2U);
}

TEST(AutoSplit, splits_on_sustained_writes_but_not_on_a_burst) {
  SplitRig rig(1, {{"split_writes", "1000"}});
  rig.run(1);
  rig.spread(0, 64000);
  rig.run(2);
  rig.spread(0, 0);
  EXPECT_EQ(rig.run(5), 1U);
  rig.spread(0, 3200);
  EXPECT_EQ(rig.run(40), 4U);
  rig.spread(0, 0);
  EXPECT_EQ(rig.run(40), 1U);
}

TEST(AutoSplit, warns_once_about_a_single_large_or_hot_record) {
  for (const auto slice : {SplitRig::Slice{2 * kLimit, 1, 0}, SplitRig::Slice{10, 1, 5000}}) {
    SplitRig rig(1, {{"split_writes", "1000"}});
    rig.slices = {slice};
    EXPECT_EQ(rig.run(20), 1U);
    EXPECT_EQ(rig.warnings, 1);
  }
}

TEST(AutoSplit, starts_few_operations_at_a_time_and_the_largest_first) {
  SplitRig rig(8);
  rig.spread(kLimit * 16);
  rig.slices.back().bytes++;
  const auto effects = rig.measure();
  ASSERT_EQ(effects.size(), kConcurrentMax);
  EXPECT_EQ(std::get<Split>(effects.front()).partition, rig.table.map->partitions.back().id);
  for (const auto& e : effects) rig.table.begin_split(std::get<Split>(e).partition);
  EXPECT_TRUE(rig.measure().empty());
}

TEST(AutoSplit, splits_need_a_majority_and_merges_every_replica) {
  SplitRig rig(1);
  rig.spread(kLimit * 2);
  rig.down = {"p1", "p2"};
  EXPECT_EQ(rig.run(5), 1U);
  rig.down = {"p1"};
  EXPECT_EQ(rig.run(5), 2U);
  rig.spread(0);
  EXPECT_EQ(rig.run(30), 2U);
  rig.down.clear();
  EXPECT_EQ(rig.run(30), 1U);
}

TEST(AutoSplit, backs_off_after_failures) {
  SplitRig rig(1);
  rig.spread(kLimit * 2);
  std::vector<int> tried;
  size_t warnings = 0;
  for (int second = 0; second < 20; second++)
    for (const auto& e : rig.measure()) {
      tried.push_back(second);
      warnings += rig.machine.step(Failed{rig.now, std::get<Split>(e).partition, "aborted"}).size();
    }
  EXPECT_EQ(tried, (std::vector{0, 2, 6, 14}));
  EXPECT_EQ(warnings, 1U);
}

TEST(AutoSplit, keeps_min_partitions_and_layouts_without_thresholds) {
  EXPECT_EQ(SplitRig(8, {{"min_partitions", "3"}}, model::Keyspace::range).run(60), 3U);
  SplitRig rig(8);
  ASSERT_TRUE(rig.table.apply(model::ops::SetOption{"split_bytes", std::nullopt}));
  EXPECT_EQ(rig.run(60), 8U);
}

TEST(AutoSplit, buckets_follow_the_servers_and_merges_do_not_undo_that) {
  SplitRig rig(4, {{"buckets_per_server", "4"}});
  for (const auto& [servers, buckets] : {std::pair(3, 16), {4, 16}, {5, 32}, {4, 32}, {9, 64}, {3, 32}}) {
    rig.servers = servers;
    EXPECT_EQ(rig.run(60), static_cast<size_t>(buckets)) << servers << " servers";
    const auto settled = rig.table.map->txnseq;
    rig.run(30);
    EXPECT_EQ(rig.table.map->txnseq, settled);
  }
  EXPECT_EQ(rig.warnings, 0);
  EXPECT_FALSE(SplitRig(1, {}, model::Keyspace::range).table.apply(model::ops::SetOption{"buckets_per_server", "4"}));
}

TEST(AutoSplit, the_split_size_grows_with_the_table_up_to_its_limit) {
  SplitRig rig(1, {{"split_bytes_max", std::to_string(16 * kLimit)}});
  rig.slices.resize(512);
  for (const auto& [size, partitions] : {std::pair(3, 4), {12, 16}, {60, 16}, {250, 16}, {500, 32}}) {
    rig.spread(size * kLimit);
    EXPECT_EQ(rig.run(30), static_cast<size_t>(partitions)) << size << " times split_bytes";
  }
  rig.spread(100 * kLimit);
  rig.servers = 12;
  EXPECT_EQ(rig.run(30), 64U);
  ASSERT_TRUE(rig.table.apply(model::ops::SetOption{"split_bytes_max", std::nullopt}));
  EXPECT_EQ(rig.run(30), 128U);
}

TEST(AutoSplit, settles_below_the_thresholds_for_any_steady_load) {
  for (uint64_t seed = 1; seed <= 10; seed++) {
    SCOPED_TRACE(seed);
    base::SeededRandom random(seed);
    const auto keyspace = seed % 2 == 0 ? model::Keyspace::hash : model::Keyspace::range;
    SplitRig rig(2, {{"split_writes", "1000"}, {"min_partitions", "2"}, {"split_cooldown", "2"}}, keyspace);
    for (int phase = 0; phase < 3; phase++) {
      const uint64_t scale = 1 + random.below(20);
      for (auto& s : rig.slices) s.bytes = random.below(kLimit / scale), s.writes = random.below(1000 / scale);
      rig.run(50);
      const auto settled = rig.table.map->txnseq;
      rig.machine = {};  // a restart
      rig.run(10);
      EXPECT_EQ(rig.table.map->txnseq, settled);
      for (const auto& p : rig.table.map->partitions) EXPECT_LE(rig.load_of(p).bytes, kLimit);
    }
    rig.spread(0);
    EXPECT_EQ(rig.run(50), 2U);
    EXPECT_TRUE(keyspace == model::Keyspace::range || model::bucket_count(*rig.table.map) == 2);
  }
}

}  // namespace
}  // namespace cantle::proto::auto_split
