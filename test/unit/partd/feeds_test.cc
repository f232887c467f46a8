#include "cmd/partd/watch/feeds.h"

#include <gtest/gtest.h>

namespace cantle::partd::watch {
namespace {

TEST(Feeds, a_watched_partition_without_writes_caches_no_blocks) {
  Feeds feeds([](uint64_t) { ADD_FAILURE() << "the waiter was woken"; });
  auto& feed = feeds.open({}, {}, {}, {}, {});
  feed.add_waiter("", 1);
  model::BlockHeader header;
  header.first = model::Lsn{1};
  feeds.publish(header, "");
  const auto bytes_at = [&](int seconds) {
    feeds.check(base::Instant{} + std::chrono::seconds(seconds), [](const auto&...) { return true; });
    return feeds.bytes();
  };
  EXPECT_GT(bytes_at(100), 0U);
  EXPECT_GT(bytes_at(129), 0U);
  EXPECT_EQ(bytes_at(131), 0U);
  ASSERT_EQ(feeds.find({}), &feed);
  EXPECT_EQ(feed.after, feed.end);
}

TEST(Feeds, a_key_has_the_waiters_of_the_prefixes_of_its_name) {
  Feed feed;
  feed.name_offset = 2;
  feed.add_waiter("job", 1);
  feed.add_waiter("job:7", 2);
  feed.add_waiter("user", 3);
  EXPECT_EQ(feed.waiters_for("##job:7"), (std::vector<uint64_t>{1, 2}));
  EXPECT_EQ(feed.waiters_for("##job:8"), std::vector<uint64_t>{1});
  EXPECT_TRUE(feed.waiters_for("job:7").empty());
  EXPECT_TRUE(feed.waiters_for("#").empty());
}

}  // namespace
}  // namespace cantle::partd::watch
