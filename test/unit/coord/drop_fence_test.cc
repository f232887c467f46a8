#include "cmd/partd/election/drop_fence.h"

#include <gtest/gtest.h>

#include "test/unit/coord/fake_session.h"

namespace cantle::coord {
namespace {

TEST(DropFence, checks_once_per_session_and_refuses_a_table_dropped_between_sessions) {
  FakeSession session;
  const Layout layout("c");
  const model::TableUuid table;
  DropFence fence(session, layout);
  std::vector<bool> passed;
  const auto record = [&](const base::Status& status) { passed.push_back(status.has_value()); };
  fence.check(table, "", record);
  fence.check(table, "", record);
  EXPECT_TRUE(passed.empty());
  session.run();
  fence.check(table, "", record);
  EXPECT_EQ(session.reads, 1U);

  session.put(layout.dropped(table));
  ++session.id;
  fence.check(table, "", record);
  session.run();
  EXPECT_EQ(passed, (std::vector{true, true, true, false}));
}

}  // namespace
}  // namespace cantle::coord
