#include "lib/control/task/child.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>

namespace cantle::daemon {
namespace {

int exit_status_of(std::vector<std::string> command, const ChildOptions& options = {}) {
  Child child;
  EXPECT_TRUE(child.start(std::move(command), options));
  for (;; ::usleep(1000))
    if (const auto status = child.poll().value()) return *status;
}

TEST(Child, ReportsTheStatusAsAShellDoes) {
  EXPECT_EQ(exit_status_of({"sh", "-c", "exit 3"}), 3);
  EXPECT_EQ(exit_status_of({"sh", "-c", "kill -KILL $$"}), 128 + SIGKILL);
}

TEST(Child, KeepsTheStatusIfSigchldWasIgnored) {
  std::signal(SIGCHLD, SIG_IGN);
  EXPECT_EQ(exit_status_of({"sh", "-c", "exit 3"}), 3);
}

TEST(Child, ReportsAProgramThatCannotBeExecuted) {
  EXPECT_EQ(exit_status_of({"/nonexistent/program"}), kExitNotExecuted);
  EXPECT_EQ(exit_status_of({"/nonexistent/program"}, {.on_exec_error = [](int error) { return error; }}), ENOENT);
}

TEST(Child, RedirectsStreamsAndWithholdsVariables) {
  const int file = ::memfd_create("output", MFD_CLOEXEC);
  ::setenv("CHILD_TEST_SHOWN", "shown", 1);
  ::setenv("CHILD_TEST_SECRET", "secret", 1);
  ChildOptions options{.streams = {{file, file, file}}};
  options.withholds = [](std::string_view variable) { return variable.starts_with("CHILD_TEST_SECRET="); };
  EXPECT_EQ(exit_status_of({"sh", "-c", "echo $CHILD_TEST_SHOWN $CHILD_TEST_SECRET; echo error >&2"}, options), 0);
  char text[64] = "";
  EXPECT_GT(::pread(file, text, sizeof text - 1, 0), 0);
  EXPECT_STREQ(text, "shown\nerror\n");
  ::close(file);
}

TEST(Child, RestoresSigpipeOnlyOnRequest) {
  const auto previous = std::signal(SIGPIPE, SIG_IGN);
  EXPECT_EQ(exit_status_of({"sh", "-c", "kill -PIPE $$"}), 0);
  EXPECT_EQ(exit_status_of({"sh", "-c", "kill -PIPE $$"}, {.restore_sigpipe = true}), 128 + SIGPIPE);
  std::signal(SIGPIPE, previous);
}

TEST(Child, IsKilledAndReapedOnDestruction) {
  pid_t pid = 0;
  {
    Child child;
    ASSERT_TRUE(child.start({"sleep", "infinity"}, {}));
    pid = child.pid();
    EXPECT_FALSE(child.poll().value());
  }
  EXPECT_EQ(::waitpid(pid, nullptr, WNOHANG), -1);
}

}  // namespace
}  // namespace cantle::daemon
