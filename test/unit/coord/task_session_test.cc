// Parallel reads of a task, and their cancellation.
#include "lib/control/task/task_session.h"

#include <gtest/gtest.h>

#include "test/unit/coord/fake_session.h"

namespace cantle::coord {
namespace {

class CoordTaskSession : public testing::Test {
 protected:
  using Values = std::map<std::string, std::string>;

  void read(const std::string& directory) {
    for (const auto* path : {"/d", "/d/a", "/d/b"}) session_.put(path, path);
    directory_ = directory;
    tasks_.run(reader_.child_values(directory_),
               [this](const base::Result<Values>& values) { results_.push_back(values.value()); });
    session_.step();
  }

  FakeSession session_;
  TaskSession reader_{session_};
  std::string directory_;
  std::vector<Values> results_;
  io::Tasks tasks_;
};

TEST_F(CoordTaskSession, ReadsChildrenInParallelAndSkipsThoseThatVanish) {
  read("/d");
  EXPECT_EQ(session_.under_way(), 2U);
  session_.tree.erase("/d/a");
  session_.run();
  const Values expected{{"b", "/d/b"}};
  EXPECT_EQ(results_, std::vector{expected});
}

TEST_F(CoordTaskSession, AMissingDirectoryIsEmpty) {
  read("/missing");
  EXPECT_EQ(results_, std::vector<Values>(1));
}

TEST_F(CoordTaskSession, RepliesAfterCancellationAreDropped) {
  read("/d");
  session_.step();
  tasks_.cancel();
  session_.run();
  EXPECT_TRUE(results_.empty());
}

}  // namespace
}  // namespace cantle::coord
