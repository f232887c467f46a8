// The read set and the reservations that the client library and respgate share.
#include "lib/client/txn/logic/read_set.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "lib/client/txn/logic/read_stamp.h"

namespace cantle::client {
namespace {

TEST(ReadSet, checks_only_the_keys_that_the_run_has_used) {
  ReadSet<std::string> reads;
  const auto checked = [&] {
    std::string names;
    reads.for_each_used([&](const std::string& name, const RecordedRead&) { names += name; });
    return names;
  };
  reads.keys.try_emplace("a");
  EXPECT_TRUE(reads.use(reads.keys["b"]));
  EXPECT_FALSE(reads.use(reads.keys["b"]));
  EXPECT_EQ(checked(), "b");
  reads.keep_values();
  EXPECT_EQ(checked(), "");
  EXPECT_EQ(reads.keys.size(), 2U);
}

TEST(ReadSet, only_one_request_of_gets_is_a_snapshot) {
  ReadSet<std::string> reads;
  reads.instants = 1;
  EXPECT_TRUE(reads.is_snapshot());
  reads.instants = 2;
  EXPECT_FALSE(reads.is_snapshot());
  reads.clear();
  reads.add_range("t", "stamp");
  EXPECT_FALSE(reads.is_snapshot());
}

TEST(ReadSet, an_absent_key_is_validated_by_its_stamp) {
  std::vector checks{check_of_read("t", "present", {.found = true}), check_of_read("t", "absent", {})};
  const auto gets = gets_of_absent_keys(checks);
  ASSERT_EQ(gets.size(), 1U);
  EXPECT_EQ(gets[0].key, "absent");
  EXPECT_FALSE(stamp_absent_keys(checks, std::vector{model::TxnValue{.found = true}}));
  EXPECT_TRUE(stamp_absent_keys(checks, std::vector{model::TxnValue{.stamp = "stamp"}}));
  EXPECT_TRUE(checks[1].stamp == "stamp");
}

TEST(Reservations, a_long_run_reserves_after_one_conflict_until_it_is_denied) {
  base::SeededRandom random(1);
  Reservations ordinary, large;
  large.expect_long_run();
  ordinary.conflict(1000, random);
  large.conflict(1000, random);
  EXPECT_FALSE(ordinary.for_read(1000));
  EXPECT_FALSE(ordinary.deny());
  EXPECT_EQ(large.for_read(1000).value().hold_ms, model::kReservationMaxMs);
  EXPECT_EQ(large.conflicts(), 1U);
  EXPECT_TRUE(large.deny());
  EXPECT_FALSE(large.for_read(1000));
}

TEST(Reservations, one_key_stands_for_its_partition_until_a_commit_names_it) {
  base::SeededRandom random(1);
  Reservations run;
  run.activate(1000, random);
  const model::PartitionId partition{};
  run.hold_range(partition, {.op = model::TxnOpKind::unchanged, .table = "t", .stamp = "stamp"});
  run.hold_key(partition, "t", "a");
  run.hold_key(partition, "t", "b");
  run.committed({partition});
  ASSERT_EQ(run.held_reads().size(), 1U);
  EXPECT_EQ(run.held_reads()[0].key, "a");
  run.committed({});
  EXPECT_TRUE(run.end_run(1000, random).reads.empty());
}

}  // namespace
}  // namespace cantle::client
