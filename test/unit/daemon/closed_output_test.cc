#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdlib>

#include "lib/common/daemon/output_stream.h"

namespace cantle::daemon {
namespace {

constexpr int kKeptRunning = 42;

[[noreturn]] void print_to_closed_pipe(bool keep_running) {
  std::array<int, 2> ends{};
  if (::pipe(ends.data()) != 0 || ::dup2(ends[1], STDOUT_FILENO) < 0) std::abort();
  ::close(ends[0]);
  std::signal(SIGPIPE, SIG_IGN);
  if (keep_running) continue_after_closed_output();
  print_line("first");
  print_line("second");
  std::_Exit(output_closed() ? kKeptRunning : 1);
}

TEST(ClosedOutputDeathTest, ends_the_program_with_status_0_by_default) {
  EXPECT_EXIT(print_to_closed_pipe(false), testing::ExitedWithCode(0), "^$");
}

TEST(ClosedOutputDeathTest, is_reported_to_a_program_that_asks_to_continue) {
  EXPECT_EXIT(print_to_closed_pipe(true), testing::ExitedWithCode(kKeptRunning), "^$");
}

}  // namespace
}  // namespace cantle::daemon
