#include "lib/control/model/partition_name.h"

#include <gtest/gtest.h>

#include <string>

namespace cantle::model::partition_name_test {

std::string full_id(const std::string& start) { return start + std::string(32 - start.size(), 'f'); }

Partition partition(uint32_t region, const std::string& id, const Interval& interval) {
  Partition p;
  p.id = parse_id<PartitionId>(full_id(id)).value();
  p.region = {region};
  p.interval = interval;
  return p;
}

// The region, followed by "?" if there is a hint, or the error code. The map has forgotten region 1025.
std::string resolve(const std::string& word, PartitionShorthand shorthand) {
  Metadata map;
  map.partitions = {partition(2, "1025", {"", "c"}), partition(3, "1026", {"c", "m"}),
                    partition(1026, "9000", {"m", ""})};
  map.next_region = {1027};
  map.ended.emplace_back().id = parse_id<PartitionId>(full_id("dead")).value();
  const auto named = resolve_partition_name(map, word, shorthand);
  if (!named) return std::string(base::code_name(named.error().code));
  return to_string(named->partition->region) + (named->hint.empty() ? "" : "?");
}

TEST(PartitionName, ids_and_regions_mean_the_same_in_every_tool) {
  for (const auto shorthand : {PartitionShorthand::number, PartitionShorthand::key}) {
    EXPECT_EQ(resolve("#3", shorthand), "3");
    EXPECT_EQ(resolve(full_id("1026"), shorthand), "3");
    EXPECT_EQ(resolve("#1025", shorthand), base::code_name(base::Code::not_found));
    EXPECT_EQ(resolve(full_id("dead"), shorthand), base::code_name(base::Code::conflict));
  }
}

TEST(PartitionName, a_former_region_number_is_never_the_start_of_an_id) {
  EXPECT_EQ(resolve("1025", PartitionShorthand::number), base::code_name(base::Code::not_found));
  EXPECT_EQ(resolve("1025f", PartitionShorthand::number), "2");
}

TEST(PartitionName, an_ambiguous_shorthand_keeps_its_meaning_and_gets_a_hint) {
  EXPECT_EQ(resolve("3", PartitionShorthand::number), "3");
  EXPECT_EQ(resolve("1026", PartitionShorthand::number), "1026?");
  EXPECT_EQ(resolve("9000", PartitionShorthand::number), "1026?");
  EXPECT_EQ(resolve("key:a", PartitionShorthand::number), "2");
  EXPECT_EQ(resolve("a", PartitionShorthand::key), "2");
  EXPECT_EQ(resolve("3", PartitionShorthand::key), "2?");
  EXPECT_EQ(resolve("key:a", PartitionShorthand::key), "3?");
  EXPECT_EQ(resolve("9000f", PartitionShorthand::key), "2?");
  EXPECT_EQ(resolve(full_id("beef"), PartitionShorthand::key), "2?");
}

}  // namespace cantle::model::partition_name_test
