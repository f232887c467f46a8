#include "cmd/respgate/tree/tree.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>

#include "test/support/page_store.h"

namespace cantle::respgate {
namespace {

using TreeItems = std::vector<std::pair<std::string, std::string>>;

struct StoredTree {
  explicit StoredTree(size_t page_size, size_t cache_bytes = 0, uint64_t seed = 1)
      : page_bytes(page_size), cache(cache_bytes), store(cache, seed), tree(page_size) {}

  Tree reopened(PageSource& source) const {
    Tree other(page_bytes);
    other.open(Page::decode(tree.root().level(), tree.root().bytes()).value(), id, source);
    return other;
  }
  void save(bool staged = false) {
    PageTotals expected;
    tree.add_unsaved(expected);
    store.written = {};
    const auto target = store.target(staged);
    PageWriter writer(target, id);
    tree.save(writer);
    id = writer.tree();
    EXPECT_EQ(store.written.records, expected.records);
    EXPECT_EQ(store.written.bytes + tree.root().bytes().size(), expected.bytes);
    EXPECT_LE(tree.root().bytes().size(), 4 * page_bytes);
    std::vector<std::string> freed;
    tree.take_freed(freed);
    EXPECT_TRUE(store.erase(freed));
    store.reads = store.batches = 0;
  }
  void fill(size_t count, size_t bytes) {
    for (size_t i = 0; i < count; ++i) tree.put(std::to_string(100000 + i), std::string(bytes, 'v'));
    save();
  }
  TreeTop top() const {
    TreeTop out{id};
    add_children(out.children, tree.root());
    return out;
  }
  size_t leaked() const { return store.unreachable({top()}).size(); }

  size_t page_bytes;
  PageCache cache;
  PageStore store;
  Tree tree;
  TreeId id = 0;
};

TreeItems tree_items(const Tree& tree, uint64_t begin = 0, uint64_t end = UINT64_MAX, bool backward = false) {
  TreeItems items;
  tree.visit(begin, end, backward ? Direction::backward : Direction::forward,
             [&](std::string_view key, std::string_view value) {
               items.emplace_back(key, value);
               return true;
             });
  if (backward) std::reverse(items.begin(), items.end());
  return items;
}

void change_randomly(Tree& tree, TreeItems& items, base::Random& random, bool keyed, bool growing) {
  const auto at = [&](uint64_t index) { return items.begin() + static_cast<ptrdiff_t>(index); };
  const auto value = std::to_string(random.below(100)) + std::string(random.below(random.chance(0.03) ? 900 : 30), 'v');
  const uint64_t rank = random.chance(0.3) ? random.below(2) * items.size() : random.below(items.size() + 1);
  const bool adding = random.chance(growing ? 0.9 : 0.3);
  if (random.chance(growing ? 0.002 : 0.03)) {
    const uint64_t end = rank + random.below(items.size() + 2);
    tree.erase_range(rank, end);
    items.erase(at(rank), at(std::min(end, items.size())));
  } else if (rank < items.size() && random.chance(0.1)) {
    tree.set_at(rank, items[rank].second = value);
  } else if (keyed) {
    auto key = std::string(random.chance(0.05) ? 700 : 0, '5') + std::to_string(random.below(3000)).substr(1);
    if (!adding && rank < items.size()) key = items[rank].first;
    const auto found = std::lower_bound(items.begin(), items.end(), std::pair(key, std::string()));
    const bool exists = found != items.end() && found->first == key;
    ASSERT_EQ(at(tree.lower_bound(key)), found);
    ASSERT_EQ(tree.get(key), exists ? std::optional(found->second) : std::nullopt);
    ASSERT_EQ(adding ? !tree.put(key, value) : tree.erase(key), exists);
    const auto gap = exists ? items.erase(found) : found;
    if (adding) items.emplace(gap, key, value);
  } else if (adding) {
    tree.insert_at(rank, value);
    items.emplace(at(rank), "", value);
  } else if (rank < items.size()) {
    ASSERT_EQ(tree.at(rank).value, items[rank].second);
    tree.erase_range(rank, rank + 1);
    items.erase(at(rank));
  }
  ASSERT_EQ(tree.size(), items.size());
}

// SEEDS=n runs more seeds.
TEST(Tree, matches_a_vector_and_accounts_for_every_page) {
  const char* requested = std::getenv("SEEDS");
  const uint64_t seeds = std::max<uint64_t>(12, requested != nullptr ? std::stoull(requested) : 0);
  uint8_t highest = 0;
  for (uint64_t seed = 0; seed < seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    StoredTree t(100 + seed % 5 * 60, seed % 3 * 20000, seed);
    auto& random = t.store.random;
    TreeItems items;
    for (int round = 0; round < 80 && !HasFailure(); ++round) {
      std::vector<TreeTop> tops;
      for (auto n = random.below(60); n > 0; --n)
        change_randomly(t.tree, items, random, seed % 2 == 0, round % 40 < 25);
      if (random.chance(0.05)) {
        t.save();
        tops.push_back(t.top());
        change_randomly(t.tree, items, random, seed % 2 == 0, true);
        t.tree = t.tree.copy();
        t.id = 0;
        for (int n = 0; n < 10; ++n) change_randomly(t.tree, items, random, seed % 2 == 0, false);
      }
      const auto begin = random.below(items.size() + 1), end = begin + random.below(items.size() - begin + 1);
      t.tree.prefetch_ranks({end, begin, begin});
      t.tree.prefetch({"7", "", "3"});
      ASSERT_EQ(tree_items(t.tree, begin, end, random.chance(0.5)),
                TreeItems(items.data() + begin, items.data() + end));

      t.save(random.chance(0.3));
      if (random.chance(0.7)) t.tree = t.reopened(t.store);
      tops.push_back(t.top());
      ASSERT_EQ(t.store.unreachable(tops).size(), 0U);
      if (tops.size() > 1) t.store.erase(t.store.unreachable({t.top()}));
      ASSERT_EQ(tree_items(t.tree), items);
      ASSERT_LE(t.cache.bytes(), t.cache.capacity());
      highest = std::max(highest, t.tree.root().level());
    }
    t.tree.erase_range(0, UINT64_MAX);
    t.save();
    EXPECT_TRUE(t.store.records.empty());
  }
  EXPECT_GE(highest, 4);
  EXPECT_LE(highest, 16);
}

TEST(Tree, one_element_costs_one_page_per_level) {
  StoredTree t(kTreePageBytes);
  t.fill(20000, 20);
  ASSERT_EQ(t.tree.root().level(), 2);
  EXPECT_LT(t.store.records.size(), 20000 * 28 / kTreePageBytes * 11 / 10) << "appending should fill the pages";
  EXPECT_EQ(t.tree.lower_bound("112345"), 12345U);
  EXPECT_EQ(t.store.reads, 2U);
  EXPECT_NEAR(static_cast<double>(t.tree.estimated_bytes()), 20000 * 28, 50000);
  for (const size_t writes : {2U, 0U}) {
    t.tree.put("112345", "new");
    t.save();
    EXPECT_EQ(t.store.written.records, writes);
  }
}

TEST(Tree, reads_ranges_and_prefetched_keys_in_batches) {
  StoredTree t(kTreePageBytes);
  t.fill(20000, 20);
  EXPECT_EQ(tree_items(t.tree).size(), 20000U);
  EXPECT_EQ(t.store.reads, t.store.records.size());
  EXPECT_LT(t.store.batches, t.store.reads / 15);

  PageCache cache;
  PageStore cold(cache);
  cold.records = t.store.records;
  const auto tree = t.reopened(cold);
  std::vector<std::string> keys(100);
  for (auto& key : keys) key = std::to_string(100000 + cold.random.below(20000));
  tree.prefetch(keys);
  for (const auto& key : keys) EXPECT_TRUE(tree.contains(key));
  EXPECT_EQ(cold.batches, 2U);
}

TEST(Tree, a_large_range_erase_reads_few_pages_and_leaves_the_rest_to_the_sweeper) {
  StoredTree t(kTreePageBytes);
  t.fill(12000, 450);
  t.tree.erase_range(5, 11995);
  EXPECT_LT(t.store.reads, 30U);
  t.save();
  EXPECT_GT(t.leaked(), 1000U);
  EXPECT_EQ(t.tree.at(5).key, "111995");
}

TEST(Tree, scattered_erases_merge_pages) {
  StoredTree t(kTreePageBytes);
  t.fill(10000, 20);
  for (int i = 0; i < 10000; ++i)
    if (i % 50 != 0) t.tree.erase(std::to_string(100000 + i));
  t.save();
  EXPECT_LT(t.store.records.size(), 12U);
  EXPECT_EQ(t.leaked(), 0U);
}

TEST(Tree, long_elements_and_separators_span_records) {
  StoredTree t(kTreePageBytes);
  const std::string prefix(1100000, 'k');
  for (const char* last : {"a", "c", "b"}) t.tree.put(prefix + last, last);
  for (const size_t bytes : {3000000U, 5U, 3000000U}) {
    t.tree.put(prefix + "b", std::string(bytes, 'v'));
    t.save();
    EXPECT_TRUE(t.tree.get(prefix + "b") == std::string(bytes, 'v'));
    EXPECT_EQ(t.leaked(), 0U);
  }
}

TEST(Tree, an_old_root_never_shows_newer_pages) {
  for (const size_t cache_bytes : {0U, 1U << 20}) {
    StoredTree t(kTreePageBytes, cache_bytes);
    t.fill(1000, 1);
    const auto old = t.reopened(t.store);
    t.tree.put("100500", "w");
    t.save();
    if (cache_bytes == 0)
      EXPECT_THROW(old.get("100500"), BadTestPage);
    else
      EXPECT_EQ(old.get("100500"), "v");
    EXPECT_EQ(old.get("100000"), "v");
    EXPECT_EQ(t.tree.get("100500"), "w");
  }
}

TEST(Tree, reports_missing_truncated_and_malformed_pages) {
  StoredTree t(kTreePageBytes);
  t.fill(1000, 1);
  auto& record = t.store.records.begin()->second;
  for (const auto& bad :
       {std::string(), record.substr(0, record.size() - 9), std::string(record).replace(8, 2, "\xff\xff")}) {
    record = bad;
    EXPECT_THROW(tree_items(t.tree), BadTestPage);
  }
  t.store.records.erase(t.store.records.begin());
  EXPECT_THROW(tree_items(t.tree), BadTestPage);
}

TEST(Tree, rewriting_a_page_does_not_evict_the_others) {
  StoredTree t(kTreePageBytes, 100000);
  t.fill(1000, 20);
  for (int i = 0; i < 200; ++i) {
    t.tree.set_at(0, std::to_string(i));
    t.save();
  }
  EXPECT_EQ(tree_items(t.tree).size(), 1000U);
  EXPECT_EQ(t.store.reads, 0U);
}

TEST(Tree, places_pages_and_the_owner_near_the_head) {
  StoredTree t(kTreePageBytes);
  model::Metadata map;
  map.keyspace = model::Keyspace::hash;
  const auto& mapping = *(t.store.mapping = &model::key_mapping(map));
  t.fill(1000, 20);
  const char slice = mapping.boundary("key")[0];
  EXPECT_EQ(mapping.boundary(owner_key(t.id))[0], slice);
  EXPECT_EQ(parse_owner_key(owner_key(t.id)), t.id);
  for (const auto& [key, record] : t.store.records) {
    EXPECT_EQ(mapping.boundary(key)[0], slice);
    EXPECT_EQ(page_key(parse_page_key(key).value()), key);
  }
}

}  // namespace
}  // namespace cantle::respgate
