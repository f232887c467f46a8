#include "lib/common/model/key_mapping.h"

#include <gtest/gtest.h>

#include <set>

#include "lib/common/base/bytes.h"
#include "lib/common/model/map/buckets.h"
#include "lib/common/model/scan_filter.h"
#include "test/support/bucket_table.h"

namespace cantle::model {
namespace {

using test::BucketTable;

// Stored data depends on these values.
TEST(KeyMapping, hashes_are_murmur3_and_xxh32_with_seed_zero) {
  EXPECT_EQ(key_mapping(*BucketTable(1).map).routing_key("hello"), "\x24\x8b\xfa\x47hello");
  EXPECT_EQ(key_mapping(*BucketTable(1, {{"hash", "xxhash"}}).map).boundary("abc"), "\x32\xd1\x53\xff");
}

TEST(KeyMapping, keys_of_every_length_round_trip) {
  base::SeededRandom random(1);
  for (const auto* mapping : {&key_mapping(*BucketTable(1).map), &identity_mapping()})
    for (std::string key; key.size() < kKeyMax;) {
      key += static_cast<char>(random.below(256));
      const auto routing_key = mapping->routing_key(key);
      EXPECT_LE(routing_key.size(), kRoutingKeyMax);
      EXPECT_EQ(mapping->user_key(routing_key), key);
    }
}

TEST(KeyMapping, sequential_keys_reach_all_of_4096_buckets) {
  const BucketTable table(4096);
  EXPECT_EQ(bucket_count(*table.map), 4096U);
  std::map<Region, int> keys;
  for (int i = 0; i < 4096 * 16; i++) keys[find_by_key(*table.map, "k" + std::to_string(i))->region]++;
  EXPECT_EQ(keys.size(), 4096U);
  for (const auto& [region, count] : keys) EXPECT_LT(count, 48);
}

TEST(KeyMapping, a_hash_table_has_format_2_and_keeps_its_hash_function) {
  BucketTable table(2);
  EXPECT_EQ(table.map->format, 2U);
  EXPECT_FALSE(table.apply(ops::SetOption{"hash", "xxhash"}));
  EXPECT_FALSE(table.apply(ops::SetOption{"hash", std::nullopt}));
}

TEST(Buckets, the_count_doubles_when_the_last_bucket_is_split) {
  BucketTable table(8);
  const auto before = table.map;
  for (const auto& p : before->partitions) {
    EXPECT_EQ(bucket_count(*table.map), 8U);
    table.split(p.id);
  }
  EXPECT_EQ(bucket_count(*table.map), 16U);
  const auto boundaries = bucket_boundaries(16);
  for (size_t i = 0; i < boundaries.size(); i++) EXPECT_EQ(table.map->partitions[i].interval.end, boundaries[i]);
}

TEST(Buckets, an_uneven_bucket_is_split_at_a_regular_boundary) {
  const auto at = [](const char* hex) { return *base::from_hex(hex); };
  EXPECT_EQ(bucket_split_point({at("12345678"), at("50000000")}), at("40000000"));
  EXPECT_EQ(bucket_split_point({at("fffffffe"), ""}), at("ffffffff"));
  EXPECT_EQ(bucket_split_point({at("ffffffff"), ""}), std::nullopt);
}

TEST(Buckets, a_split_point_must_be_a_hash_value) {
  BucketTable table(1);
  for (const auto& point : {std::string("m"), std::string("libc6"), std::string(4, '\0')})
    EXPECT_FALSE(table.apply(draw_split(table.map->partitions[0], point, {}, {}, table.random)));
}

TEST(ScanFilter, pages_return_each_matching_key_once) {
  const auto& mapping = key_mapping(*BucketTable(1).map);
  std::set<std::string> stored;
  for (int i = 100; i < 300; i++) stored.insert(mapping.routing_key(std::to_string(i)));
  for (const bool reverse : {false, true})
    for (const uint32_t limit : {1U, 7U, 50U, 0U}) {
      std::vector<std::string> read(stored.begin(), stored.end());
      if (reverse) std::reverse(read.begin(), read.end());
      std::set<std::string, std::less<>> seen;
      for (;;) {
        ScanRequest request;
        request.begin = "150", request.end = "200", request.reverse = reverse, request.limit = limit;
        ScanFilter filter(mapping, request);
        EXPECT_EQ(request.begin + request.end, "");
        const size_t before = seen.size();
        for (const auto& routing_key : read)
          if (const auto key = filter.accept(routing_key)) {
            ASSERT_TRUE(seen.emplace(*key).second);
          }
        if (!filter.resume()) break;
        ASSERT_EQ(seen.size() - before, limit);
        std::erase_if(read, [&](const auto& key) { return (key < *filter.resume()) != reverse; });
      }
      ASSERT_EQ(seen.size(), 50U);
      EXPECT_EQ(*seen.begin() + *seen.rbegin(), "150199");
    }
}

}  // namespace
}  // namespace cantle::model
