#include "lib/client/writes/bulk_writer.h"

#include <gtest/gtest.h>

#include "test/unit/client/fake_cluster.h"

namespace cantle::client {
namespace {

class BulkWriterTest : public testing::Test {
 protected:
  void write(const std::vector<std::string>& keys) {
    for (const auto& key : keys) writer.add({{.key = key, .value = "v"}, {}, writer.added() + 1});
    writer.send();
    ASSERT_TRUE(loop.run_for(20s, [&] { return writer.idle(); }));
  }
  // Refuses every batch, and then the single write of "bad".
  void refuse_bad(base::Code code) {
    cluster.before = [this, code](const std::string&, std::string_view method) -> std::optional<base::Error> {
      if (method == "batch") return base::Error(base::Code::invalid, "refused");
      return cluster.log.back().ends_with(" bad") ? std::optional(base::Error(code, "refused")) : std::nullopt;
    };
  }

  io::Loop loop;
  FakeCluster cluster{loop};
  Client client{loop, cluster, cluster, {.identity = {}, .retry = {.deadline = 10s}}};
  BulkWriter writer{client, {.table = "t", .window = 1}, {.changed = [] {}}};
};

TEST_F(BulkWriterTest, a_refused_write_ends_the_input_but_earlier_writes_are_sent) {
  refuse_bad(base::Code::too_large);
  write({"a", "a", "bad", "c"});  // the second "a" waits for the first, so "bad" overtakes it
  EXPECT_EQ(writer.written(), 2U);
  EXPECT_FALSE(cluster.records.contains("c"));
  EXPECT_FALSE(writer.has_room());
  EXPECT_EQ(writer.error().value_or(base::Error(base::Code::corrupt, "")).text, "item 3, key bad: refused");
}

TEST_F(BulkWriterTest, repeats_of_a_key_take_the_same_number_of_requests_at_ten_times_the_length) {
  write(std::vector<std::string>(100, "a"));
  const size_t few = cluster.log.size();
  write(std::vector<std::string>(1000, "a"));
  EXPECT_EQ(cluster.log.size() - few, few);
  EXPECT_EQ(writer.written(), 1100U);
}

TEST_F(BulkWriterTest, repeats_before_a_refused_write_are_sent_and_later_ones_are_not) {
  refuse_bad(base::Code::too_large);
  uint64_t number = 0;
  for (const char* key : {"a", "a", "a", "bad", "a", "a"})
    writer.add({{.key = key, .value = std::to_string(++number)}});
  write({});
  EXPECT_EQ(writer.written(), 3U);
  EXPECT_EQ(cluster.records["a"], "3");
}

TEST_F(BulkWriterTest, a_refused_write_does_not_replace_earlier_ones) {
  for (const char* value : {"1", "2", "3", "4"}) writer.add({{.key = "a", .value = value}});
  cluster.before = [this](const std::string&, std::string_view) {  // the second and fourth requests have the value 4
    return cluster.log.size() % 2 == 0 ? std::optional(base::Error(base::Code::invalid, "refused")) : std::nullopt;
  };
  write({});
  EXPECT_EQ(writer.written(), 3U);
  EXPECT_EQ(cluster.records["a"], "3");
}

TEST_F(BulkWriterTest, after_any_other_error_nothing_is_sent_and_written_counts_only_leading_writes) {
  refuse_bad(base::Code::denied);
  write({"a", "a", "b", "bad", "c"});
  EXPECT_EQ(cluster.records.size(), 2U);
  EXPECT_EQ(writer.written(), 1U);
}

}  // namespace
}  // namespace cantle::client
