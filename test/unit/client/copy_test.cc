#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "lib/control/copy/batch_writer.h"
#include "lib/control/copy/record_stream.h"
#include "test/unit/client/fake_cluster.h"

namespace cantle::client {
namespace {

struct VectorCursor {
  std::vector<RecordView> rows;
  size_t position = 0;

  const RecordView* record() const { return position < rows.size() ? &rows[position] : nullptr; }
  base::Status next() {
    position++;
    return base::ok();
  }
};

RecordSink text_sink(std::string& text) {
  return [&text](const RecordView& record) {
    text.append(record.key).append("=").append(record.value.value_or("deleted")).append(" ");
    return base::ok();
  };
}

bool expires_later(const RecordView& a, const RecordView& b) { return a.expires_ms > b.expires_ms; }

TEST(RecordStream, merge_keeps_the_winner_of_each_key_and_drops_deletes) {
  std::vector<VectorCursor> cursors(3);
  cursors[0].rows = {{"b", "old", 1}, {"c", "first", 1}, {"d", "old", 1}, {"e", std::nullopt, 1}};
  cursors[2].rows = {{"a", ""}, {"b", "new", 2}, {"c", "second", 1}, {"d", std::nullopt, 2}, {"e", "new", 2}};
  std::string text;
  ASSERT_TRUE(merge_live(cursors, expires_later, text_sink(text)));
  EXPECT_EQ(text, "a= b=new c=first e=new ");
}

TEST(RecordStream, merge_stops_at_an_error_of_the_sink_or_a_cursor) {
  std::vector<VectorCursor> cursors(1);
  cursors[0].rows = {{"a", "1"}, {"b", "2"}};
  const auto failing = [](const auto&) -> base::Status { return base::fail(base::Code::io_error, "failed"); };
  EXPECT_FALSE(merge_live(cursors, expires_later, failing));
  std::string text;
  EXPECT_FALSE(merge_live(cursors, expires_later, text_sink(text), failing));
  EXPECT_EQ(text, "a=1 ");
}

TEST(RecordStream, difference_has_only_the_changed_keys) {
  VectorCursor wanted, found;
  wanted.rows = {{"a", "added"}, {"c", "same"}, {"d", "new"}, {"e", "ttl", 5}};
  found.rows = {{"b", "extra"}, {"c", "same"}, {"d", "old"}, {"e", "ttl"}, {"f", "extra"}};
  std::string text;
  for (int step = 0; step < 7; step++) {
    const auto consumed = write_difference(wanted.record(), found.record(), text_sink(text)).value();
    EXPECT_EQ(consumed.wanted || consumed.found, step < 6);
    if (consumed.wanted) wanted.position++;
    if (consumed.found) found.position++;
  }
  EXPECT_EQ(text, "a=added b=deleted d=new e=ttl f=deleted ");
}

class BatchWriterTest : public testing::Test {
 protected:
  io::Loop loop;
  FakeCluster cluster{loop};
  Client client{loop, cluster, cluster, {.identity = {}, .retry = {}}};
  BatchWriter writer{client, "t", model::key_mapping(*cluster.maps.front()),
                     10s,    0,   {.bytes = 8, .records = 2, .in_flight = 1}};
};

TEST_F(BatchWriterTest, sends_at_either_limit_and_at_the_end) {
  ASSERT_TRUE(writer.add({"a", "1"}));
  EXPECT_TRUE(cluster.records.empty());
  ASSERT_TRUE(writer.add({"b", "2"}));
  EXPECT_EQ(cluster.records.size(), 2U);
  ASSERT_TRUE(writer.add({"c", "1234567"}));
  EXPECT_EQ(cluster.records.size(), 3U);
  cluster.records["d"] = "4";
  ASSERT_TRUE(writer.add({"d", std::nullopt}));
  ASSERT_TRUE(writer.finish());
  EXPECT_EQ(cluster.records, (std::map<std::string, std::string>{{"a", "1"}, {"b", "2"}, {"c", "1234567"}}));
}

TEST_F(BatchWriterTest, keeps_reporting_a_failed_batch) {
  cluster.before = [](const std::string&, std::string_view) { return base::Error(base::Code::denied, "no"); };
  ASSERT_TRUE(writer.add({"a", "1"}));
  ASSERT_FALSE(writer.finish());
  cluster.before = nullptr;
  ASSERT_TRUE(writer.add({"b", "2"}));
  EXPECT_EQ(writer.finish().error().code, base::Code::denied);
}

}  // namespace
}  // namespace cantle::client
