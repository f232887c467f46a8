// Tables with hash slots, divided pipelines and the sweeper's list.
#include "lib/common/model/map/hash_slots.h"

#include <bitset>
#include <set>

#include "cmd/respgate/server/pipeline_parts.h"
#include "cmd/respgate/stats/logic/key_sample.h"
#include "lib/redis/page_records.h"
#include "test/support/bucket_table.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class SlotTable : public RespHarness {
 protected:
  SlotTable() { store_.hash_function = model::kSlotsHash; }

  void fill_list(const std::string& key, size_t elements) {
    Args args(elements + 2, std::string(500, 'x'));
    args[0] = "rpush";
    args[1] = key;
    ASSERT_EQ(run(args).kind, Reply::Kind::integer);
  }

  std::vector<std::string> owners() const {
    std::vector<std::string> keys;
    for (const auto& [key, state] : store_.records)
      if (parse_owner_key(key) && state.found) keys.push_back(key);
    return keys;
  }

  // Whether the list, once `wait` has passed, covers every page and owner record.
  bool lists_all_pages(base::Duration wait = {}) {
    const auto ranges = store_.sweep_list.take(store_.steady_time + wait);
    return std::ranges::all_of(store_.records, [&](const auto& record) {
      return !model::is_redis_tree_key(record.first) || ranges.contains(model::slots_hash(record.first));
    });
  }

  // The positions of the commands in each part.
  std::vector<std::vector<size_t>> divide(const model::Metadata& map, const std::vector<Args>& commands) {
    std::vector<Unit> units(commands.size());
    std::vector<Unit*> pointers(commands.size());
    for (size_t i = 0; i < units.size(); ++i) pointers[i] = &(units[i] = unit_of(commands[i]));
    std::vector<std::vector<size_t>> positions;
    for (const auto& part : divide_by_slot(map, pointers)) {
      positions.emplace_back();
      for (const auto* unit : part.units) positions.back().push_back(static_cast<size_t>(unit - units.data()));
    }
    return positions;
  }
};

TEST_F(SlotTable, the_keys_of_a_tag_and_their_pages_share_a_slot) {
  fill_list("{q}:wait", 100);
  db_ = 3;
  fill_list("{q}:done", 100);
  ASSERT_GT(store_.records.size(), 40U);
  for (const auto& [key, state] : store_.records)
    EXPECT_EQ(model::slots_hash(key) / model::kSlotWidth, model::hash_slot("q"));
}

TEST_F(SlotTable, a_new_tree_does_not_take_an_id_that_is_in_use) {
  for (const size_t elements : {100, 6000}) {  // the second list is staged
    std::string taken;
    store_.before_request = [&](const MemoryStore::Ops& ops) {
      for (const auto& op : ops)
        if (taken.empty() && op.op == model::TxnOpKind::put && parse_owner_key(op.key))
          store_.put(taken = op.key, "other");
      return base::ok();
    };
    const auto key = "list" + std::to_string(elements);
    const auto before = owners().size();
    fill_list(key, elements);
    EXPECT_EQ(store_.records.at(taken).value, "other");
    EXPECT_EQ(owners().size(), before + 2);
    EXPECT_EQ(show({"llen", key}), std::to_string(elements));
  }
}

TEST_F(SlotTable, scan_skips_the_pages_of_a_tree_and_pauses_inside_a_tag) {
  fill_list("{q}:wait", 6000);
  for (int i = 0; i < 30; ++i) run({"set", "{q}:" + std::to_string(i), "v"});
  std::set<std::string> seen;
  size_t records = 0;
  store_.on_scan = [&](const model::ScanReply& page) { records += page.records.size(); };
  for (std::string cursor; cursor != "0";) {
    const auto reply = run({"scan", cursor.empty() ? "0" : cursor, "count", "5"});
    cursor = reply.items.at(0).text;
    EXPECT_LE(reply.items.at(1).items.size(), 6U);
    for (const auto& key : reply.items.at(1).items) seen.insert(key.text);
  }
  EXPECT_EQ(seen.size(), 31U);
  EXPECT_LT(records, 200U);
}

TEST_F(SlotTable, commands_list_the_garbage_that_they_leave) {
  fill_list("list", 100);
  EXPECT_FALSE(lists_all_pages());
  run({"pexpire", "list", "60000"});
  EXPECT_FALSE(lists_all_pages(std::chrono::seconds(59)));
  EXPECT_TRUE(lists_all_pages(std::chrono::seconds(70)));

  const std::string large(2 << 20, 'x');
  for (const auto& command :
       std::vector<Args>{{"del", "k"}, {"ltrim", "k", "0", "99"}, {"set", "k", large}, {"flushall"}}) {
    store_.records.clear();
    fill_list("k", 8000);
    store_.sweep_list = SweepList();
    run(command);
    EXPECT_GT(store_.records.size(), 100U) << command[0];
    EXPECT_TRUE(lists_all_pages()) << command[0];
  }
}

TEST_F(SlotTable, a_pipeline_is_divided_by_partition_but_never_within_a_slot) {
  using Parts = std::vector<std::vector<size_t>>;
  const test::BucketTable slots(2, {{"hash", "slots"}}), murmur(256);
  // The slots of a, b and c are 15495, 3300 and 7365.
  EXPECT_EQ(divide(*slots.map, {{"set", "a", "1"}, {"incr", "b"}, {"del", "{a}x"}, {"get", "c"}}),
            (Parts{{0, 2}, {1, 3}}));
  EXPECT_EQ(divide(*murmur.map, {{"get", "{a}1"}, {"get", "b"}, {"get", "{a}2"}, {"get", "{a}3"}}),
            (Parts{{0, 2, 3}, {1}}));
  for (const auto& other : std::vector<Args>{{"mget", "a", "b"},
                                             {"blpop", "a", "0"},
                                             {"eval", "return 1", "1", "a"},
                                             {"sort_ro", "a", "by", "w*"},
                                             {"spublish", "a", "m"},
                                             {"dbsize"}})
    EXPECT_EQ(divide(*slots.map, {{"get", "a"}, other}), Parts()) << other[0];
}

TEST(KeySample, counts_a_tag_that_exceeds_its_limit) {
  KeySample sample(100);
  for (uint32_t key = 0; key < 50'000; ++key) {
    sample.add((7 * model::kSlotWidth) + key, static_cast<uint8_t>(key % 2), 1500, true);
    if (key % 5000 == 4999) sample.advance((7 * model::kSlotWidth) + key + 1);
  }
  sample.advance(KeySample::kLap);
  EXPECT_EQ(sample.counts(1000)[1].keys, 25'000U);
  EXPECT_EQ(sample.counts(1000)[1].mean_ttl_ms, 500U);
}

TEST(HashRanges, agree_with_a_bit_set) {
  base::SeededRandom random(1);
  for (int round = 0; round < 200; ++round) {
    HashRanges ranges;
    std::bitset<80> expected;
    for (int step = 0; step < 12; ++step) {
      const uint64_t begin = random.chance(0.1) ? 0 : random.below(64), end = begin + random.below(16);
      const bool erases = begin == 0 && random.chance(0.5);
      erases ? ranges.erase_below(end) : ranges.add({begin, end});
      for (auto hash = begin; hash < end; ++hash) expected[hash] = !erases;
      for (size_t hash = 0; hash < expected.size(); ++hash) ASSERT_EQ(ranges.contains(hash), expected[hash]);
    }
  }
}

TEST(HashRanges, the_searches_of_one_period_cover_the_table_in_small_parts) {
  base::SeededRandom random(2);
  constexpr std::chrono::hours kPeriod{168};
  HashRanges all;
  for (base::WallMs start = 1'800'000'000'000, at = start; at < start + base::to_ms(kPeriod);) {
    const auto from = std::exchange(at, at + 1 + random.below(600'000));
    HashRanges part;
    part.add_search(from, at, kPeriod);
    for (const auto& [begin, end] : part.all()) {
      ASSERT_LT(end - begin, model::kHashValues / 1000);
      all.add({begin, end});
    }
  }
  EXPECT_EQ(all.all(), (std::map<uint64_t, uint64_t>{{0, model::kHashValues}}));
}

TEST(SweepList, lists_the_whole_table_when_it_is_full) {
  for (const TreeId expiring : {0, 1}) {
    SweepList list(2);
    for (uint64_t i = 1; i <= 3; ++i) list.add({{2 * i, (2 * i) + 1}, expiring * i, 1000}, {});
    EXPECT_TRUE(list.take({}).contains(1000));
    EXPECT_TRUE(list.take({}).empty());
  }
}

}  // namespace
}  // namespace cantle::respgate
