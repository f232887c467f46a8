#include "lib/common/coord/watch_set.h"

#include <gtest/gtest.h>

#include "test/unit/coord/fake_session.h"

namespace cantle::coord {
namespace {

TEST(WatchSet, keeps_one_watch_across_polls_and_rearms_after_a_change_or_a_failed_read) {
  FakeSession session;
  int changes = 0;
  WatchSet watches([&] { ++changes; });
  const auto ignore = [](const auto&) {};
  watches.children(session, "/d", ignore);
  session.run();
  session.put("/d");
  for (int round = 1; round <= 3; ++round) {
    for (int poll = 0; poll < 10; ++poll) watches.children(session, "/d", ignore);
    session.create("/d/" + std::to_string(round), "", CreateMode::persistent, ignore);
    session.run();
    EXPECT_EQ(changes, round);
  }
}

}  // namespace
}  // namespace cantle::coord
