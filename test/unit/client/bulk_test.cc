#include "lib/client/bulk.h"

#include <gtest/gtest.h>

#include "lib/client/cancellation.h"
#include "test/unit/client/fake_cluster.h"

namespace cantle::client {
namespace {

class BulkTest : public testing::Test {
 protected:
  io::Loop loop;
  FakeCluster cluster{loop};
  Client client{loop, cluster, cluster, {.identity = {}, .retry = {.deadline = 10s}}};

  base::Result<Values> get(const std::vector<std::string>& keys) {
    return await<Values>(loop, 2min, [&](auto done) { get_many(client, "t", keys, {.timeout = 1min}, done); });
  }
  base::Result<uint64_t> remove(const std::string& prefix, const RangeOptions& options = {}) {
    return await<uint64_t>(loop, 20s,
                           [&](auto done) { remove_range(client, prefix_range("t", prefix), options, done); });
  }
  base::Result<model::WriteReply> put(const WriteOptions& options = {}) {
    return await<model::WriteReply>(loop, 20s, [&](auto done) { client.put("t", "k", "v", options, done); });
  }
  void recreate(model::Keyspace keyspace) {
    auto map = std::make_shared<model::Metadata>(*map_of(1, {""}));
    map->table.bytes[0] = 1;
    map->keyspace = keyspace;
    cluster.maps = {map};
    cluster.records.clear();
  }
};

TEST_F(BulkTest, get_many_returns_one_element_per_key_in_order) {
  std::vector<std::string> keys;
  for (int i = 0; i < 200; i++) {
    keys.push_back(std::to_string(i));
    if (i % 3 != 0) cluster.records[keys.back()] = "v" + keys.back();
  }
  const auto values = get(keys);
  ASSERT_TRUE(values);
  ASSERT_EQ(values->size(), keys.size());
  for (size_t i = 0; i < keys.size(); i++)
    EXPECT_EQ((*values)[i].value_or(model::GetReply{}).value, i % 3 == 0 ? "" : "v" + keys[i]);
  EXPECT_TRUE(get({})->empty());
}

TEST_F(BulkTest, get_many_reports_errors_and_limits) {
  EXPECT_EQ(get(std::vector<std::string>(kGetManyKeysMax + 1, "k")).error().code, base::Code::too_large);
  cluster.records["k"] = std::string(model::kValueMax, 'x');
  EXPECT_EQ(get(std::vector<std::string>(kGetManyBytesMax / model::kValueMax + 1, "k")).error().code,
            base::Code::too_large);
  cluster.before = [](const std::string&, std::string_view) { return base::Error(base::Code::denied, "no"); };
  EXPECT_EQ(get({"a", "b"}).error().code, base::Code::denied);
}

TEST_F(BulkTest, prefix_range_ends_after_the_last_key_with_the_prefix) {
  EXPECT_EQ(prefix_range("t", "ab").end, "ac");
  EXPECT_EQ(prefix_range("t", "a\xff\xff").end, "b");
  EXPECT_EQ(prefix_range("t", "\xff").end, "");
}

TEST_F(BulkTest, ranges_are_counted_and_deleted_across_pages_and_partitions) {
  cluster.maps = {map_of(1, {"", "b3"})};
  for (const char* key : {"a", "b1", "b2", "b3", "b4", "b5"}) cluster.records[key] = "v";
  EXPECT_EQ(
      await<uint64_t>(loop, 20s, [&](auto done) { count_range(client, prefix_range("t", ""), {}, done); }).value(), 6u);
  EXPECT_EQ(remove("").error().code, base::Code::invalid);
  EXPECT_EQ(remove("b", {.dry_run = true}).value(), 5u);
  EXPECT_EQ(cluster.records.size(), 6u);
  const auto cancelled = remove("b", {.progress = [](uint64_t) { return false; }});
  EXPECT_NE(cancelled.error().text.find("at least 2 records were deleted"), std::string::npos);
  EXPECT_EQ(remove("b").value(), 3u);
  EXPECT_EQ(cluster.records.size(), 1u);
}

TEST_F(BulkTest, a_cancelled_call_sends_no_further_request) {
  cluster.maps = {map_of(1, {"", "150"})};
  std::vector<std::string> keys;
  for (int i = 100; i < 200; i++) keys.push_back(std::to_string(i));
  const std::vector<std::function<void(Done<uint64_t>)>> calls{
      [&](const auto& done) { remove_range(client, prefix_range("t", "1"), {}, done); },
      [&](const auto& done) { count_range(client, prefix_range("t", "1"), {}, done); },
      [&](const auto& done) {
        get_many(client, "t", keys, {}, [done](const auto& values) { done(values.transform(&Values::size)); });
      }};
  base::SeededRandom random(1);
  for (size_t round = 0; round < 30; round++) {
    for (const auto& key : keys) cluster.records[key] = "v";
    const auto cancellation = Cancellation::create();
    uint64_t requests_left = 1 + random.below(20), sent = 0;
    cluster.before = [&](const std::string&, std::string_view) -> std::optional<base::Error> {
      if (cancellation.cancelled() || --requests_left > 0) return std::nullopt;
      cancellation.cancel();
      sent = client.counts().attempts;
      return random.chance(0.5) ? std::optional(base::Error(base::Code::unavailable, "retry")) : std::nullopt;
    };
    const auto result = await<uint64_t>(loop, 20s, [&](auto done) {
      const Cancellation::Scope scope(cancellation);
      calls[round % calls.size()](done);
    });
    ASSERT_FALSE(result) << round;
    EXPECT_EQ(result.error().code, base::Code::cancelled) << round;
    EXPECT_EQ(client.counts().attempts, sent) << round;
    ASSERT_TRUE(put());  // other calls are not affected
    cluster.before = nullptr;
    ASSERT_TRUE(loop.run_for(20s, [&] { return cluster.log.size() == client.counts().attempts; }));
  }
}

TEST_F(BulkTest, a_divided_batch_returns_the_versions_in_the_order_of_its_operations) {
  cluster.maps = {quorum_map_of(1, {"", "m"})};
  const auto version = [](uint64_t lsn) { return model::quorum_version({1}, {lsn}); };
  cluster.stamp = version(10);  // of the last record of each part
  std::vector<model::BatchOp> ops;
  for (const char* key : {"x", "a", "y", "z", "b"}) ops.push_back({.key = key, .value = "v"});
  const auto reply =
      await<model::WriteReply>(loop, 20s, [&](auto done) { client.batch("t", ops, {.may_divide = true}, done); });
  EXPECT_EQ(reply.value().versions, (std::vector{version(8), version(9), version(9), version(10), version(10)}));
}

TEST_F(BulkTest, a_write_follows_a_recreated_table_with_the_same_kind_of_keys) {
  ASSERT_TRUE(put());
  recreate(model::Keyspace::range);
  EXPECT_TRUE(put());
  EXPECT_EQ(client.map_in_hand("t")->table, cluster.maps.front()->table);
}

TEST_F(BulkTest, a_write_fails_if_the_recreated_table_has_other_dimensions) {
  ASSERT_TRUE(put());
  loop.run_for(kMapRefreshMin, [] { return false; });  // the first retry then races the map's refresh
  recreate(model::Keyspace::space2);
  EXPECT_EQ(put().error().code, base::Code::conflict);
  EXPECT_EQ(put({.dimensions = 0}).error().code, base::Code::conflict);
  EXPECT_TRUE(cluster.records.empty());
}

}  // namespace
}  // namespace cantle::client
