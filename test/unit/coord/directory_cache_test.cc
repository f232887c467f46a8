// FakeSession never fires a watch on a value. test/conformance tests the cache with watches that work.
#include "lib/common/coord/directory_cache.h"

#include <gtest/gtest.h>

#include "test/unit/coord/fake_session.h"

namespace cantle::coord {
namespace {

struct CachedDirectory : testing::Test {
  CachedDirectory() {
    session.put("/d");
    for (int i = 0; i < 30; i++) session.put("/d/" + std::to_string(i), "old");
    refresh();
    refresh();
  }
  // Returns the number of requests.
  size_t refresh() {
    cache.refresh([this](const base::Status& read) { succeeded = read.has_value(); });
    session.run();
    return std::exchange(session.reads, 0);
  }
  FakeSession session;
  DirectoryCache cache{session, "/d"};
  bool succeeded = false;
};

TEST_F(CachedDirectory, a_poll_costs_four_requests_and_polls_make_up_for_lost_watches) {
  for (auto& [path, node] : session.tree) node.value = "new";
  for (int i = 0; i < 10; i++) EXPECT_EQ(refresh(), 4U);
  ASSERT_EQ(cache.nodes().size(), 30U);
  for (const auto& [name, node] : cache.nodes()) EXPECT_EQ(node.value, "new");
}

TEST_F(CachedDirectory, reads_everything_on_request_in_a_new_session_and_after_a_failure) {
  cache.invalidate();
  EXPECT_EQ(refresh(), 31U);
  session.id++;
  EXPECT_EQ(refresh(), 31U);
  session.tree.erase("/d");
  refresh();
  EXPECT_FALSE(succeeded);
  EXPECT_EQ(cache.nodes().size(), 30U);
  session.put("/d");
  EXPECT_EQ(refresh(), 31U);
  EXPECT_TRUE(succeeded);
}

}  // namespace
}  // namespace cantle::coord
