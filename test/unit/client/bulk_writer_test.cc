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

TEST_F(BulkWriterTest, after_any_other_error_nothing_is_sent_and_written_counts_only_leading_writes) {
  refuse_bad(base::Code::denied);
  write({"a", "a", "b", "bad", "c"});
  EXPECT_EQ(cluster.records.size(), 2U);
  EXPECT_EQ(writer.written(), 1U);
}

}  // namespace
}  // namespace cantle::client
