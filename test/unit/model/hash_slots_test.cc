#include "lib/common/model/map/hash_slots.h"

#include <gtest/gtest.h>

#include <set>

#include "lib/common/base/bytes.h"
#include "test/support/bucket_table.h"

namespace cantle::model {
namespace {

// The slots are those of CLUSTER KEYSLOT. Stored data depends on these values.
TEST(HashSlots, are_those_of_redis_cluster) {
  EXPECT_EQ(hash_slot("123456789"), 0x31c3);
  EXPECT_EQ(hash_slot("hello"), 866);
  EXPECT_EQ(hash_slot("a{hello}b"), 866);
  EXPECT_EQ(slots_hash("hello"), (866U << 18) | (0x248bfa47U & 0x3ffff));
  EXPECT_EQ(slots_hash("\xff\xfeRESPo12345678"), 0x31323334U);
  EXPECT_EQ(slots_hash("\xff\xfeRESPp12345678{a}"), 0x31323334U);
}

TEST(HashSlots, the_tag_is_between_the_first_braces_unless_they_are_empty) {
  EXPECT_EQ(hash_tag("a{b}{c}"), "b");
  EXPECT_EQ(hash_tag("a{{b}}"), "{b");
  EXPECT_EQ(hash_tag("}a{b}"), "b");
  for (const std::string_view whole : {"", "a", "a{}{b}", "a{b", "a}b{"}) EXPECT_EQ(hash_tag(whole), whole);
}

TEST(HashSlots, a_tag_has_one_partition_and_many_hashes) {
  const test::BucketTable table(kHashSlots, {{"hash", "slots"}});
  EXPECT_EQ(table.map->format, 8U);
  std::set<const Partition*> partitions;
  std::set<uint32_t> hashes;
  for (int i = 0; i < 1000; i++) {
    const auto key = "bull:{mail}:" + std::to_string(i);
    partitions.insert(find_by_key(*table.map, key));
    hashes.insert(slots_hash(key));
  }
  EXPECT_EQ(partitions.size(), 1U);
  EXPECT_GT(hashes.size(), 990U);
}

TEST(HashSlots, no_split_divides_a_slot) {
  test::BucketTable table(1, {{"hash", "slots"}});
  for (int splits = 0; splits < 14; splits++) {
    ASSERT_FALSE(is_single_slot(*table.map, *find_by_key(*table.map, "k")));
    table.split(find_by_key(*table.map, "k")->id);
  }
  const auto slot = *find_by_key(*table.map, "k");
  EXPECT_TRUE(is_single_slot(*table.map, slot));
  EXPECT_FALSE(table.apply(draw_split(slot, bucket_split_point(slot.interval).value_or(""), {}, {}, table.random)));
}

}  // namespace
}  // namespace cantle::model
