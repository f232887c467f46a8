#include "lib/common/model/map/redis_format.h"

#include <gtest/gtest.h>

#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/table_match.h"
#include "test/support/random_table.h"

namespace cantle::model {
namespace {

class RedisFormatOption : public testing::Test {
 protected:
  RedisFormatOption() {
    create_.keyspace = Keyspace::hash;
    create_.replication = Replication::quorum;
    create_.options = {{"hash", "murmur3"}};
  }
  base::Status commit(const Metadata* before, const Operation& op) {
    const std::vector operations{op};
    const ApplyContext context{TxnId::draw(random_), ChangeId::draw(random_), std::string(32, 'h')};
    TRY_ASSIGN(map_, model::apply(before, operations, context));
    return base::ok();
  }
  base::Status create() { return commit(nullptr, create_); }
  base::Status set(const std::optional<std::string>& value) {
    return commit(&map_, ops::SetOption{kRedisFormatOption, value});
  }

  base::SeededRandom random_{1};
  ops::CreateTable create_ = std::get<ops::CreateTable>(test::RandomTable(3).create()[0]);
  Metadata map_;
};

TEST_F(RedisFormatOption, every_change_invalidates_earlier_maps) {
  ASSERT_TRUE(create());
  for (const char* value : {"upgrading", "1", "2"}) {
    ASSERT_TRUE(set(value));
    for (const auto& partition : map_.partitions) EXPECT_EQ(partition.min_txnseq, map_.txnseq);
  }
}

TEST_F(RedisFormatOption, an_abandoned_upgrade_leaves_no_trace) {
  ASSERT_TRUE(create());
  const auto before = map_;
  EXPECT_EQ(format_needed(ops::SetOption{kRedisFormatOption, "upgrading"}), 6U);
  ASSERT_TRUE(set("upgrading"));
  ASSERT_TRUE(set("1"));
  EXPECT_EQ(map_.options, before.options);
  EXPECT_EQ(map_.format, before.format);
}

TEST_F(RedisFormatOption, format_2_is_permanent) {
  create_.options[kRedisFormatOption] = "2";
  ASSERT_TRUE(create());
  EXPECT_EQ(map_.format, 6U);
  EXPECT_FALSE(set(std::nullopt));
  EXPECT_FALSE(set("1"));
  EXPECT_FALSE(set("upgrading"));
  EXPECT_TRUE(set("2"));
  EXPECT_EQ(redis_format(map_.options), RedisFormat::paged);
}

TEST_F(RedisFormatOption, formats_2_and_3_mean_4_but_store_no_field_ttls) {
  for (const char* older : {"2", "3"}) {
    create_.options[kRedisFormatOption] = older;
    ASSERT_TRUE(create());
    EXPECT_EQ(redis_format(map_.options), RedisFormat::paged);
    EXPECT_FALSE(has_redis_field_ttls(map_.options));
    EXPECT_TRUE(check_same_settings(map_, 0, {"redis_format=4"}));
    ASSERT_TRUE(set(with_current_redis_format(kRedisFormatOption, older)));
    EXPECT_TRUE(has_redis_field_ttls(map_.options));
    EXPECT_TRUE(check_same_settings(map_, 0, {std::string("redis_format=") + older}));
    EXPECT_FALSE(check_same_settings(map_, 0, {"redis_format=1"}));
  }
  EXPECT_EQ(with_current_redis_format(kRedisFormatOption, "1"), "1");
  EXPECT_EQ(with_current_redis_format("min_partitions", "2"), "2");
}

TEST_F(RedisFormatOption, format_4_is_permanent_and_locks_out_readers_of_cluster_format_8) {
  create_.options[kRedisFormatOption] = "3";
  ASSERT_TRUE(create());
  EXPECT_EQ(format_needed(ops::SetOption{kRedisFormatOption, "4"}), 9U);
  ASSERT_TRUE(set("4"));
  EXPECT_EQ(map_.format, 9U);
  for (const char* older : {"1", "upgrading", "2", "3"}) EXPECT_FALSE(set(older));
}

TEST_F(RedisFormatOption, needs_a_quorum_table) {
  create_.replication = Replication::push;
  ASSERT_TRUE(create());
  EXPECT_FALSE(set("2"));
  create_.options[kRedisFormatOption] = "2";
  EXPECT_FALSE(create());
}

}  // namespace
}  // namespace cantle::model
