#include "lib/common/base/random.h"

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdint>
#include <set>

namespace cantle::base {
namespace {

// Two processes with the same client ID would have their writes taken for duplicates.
TEST(SystemRandom, numbers_do_not_repeat_across_forks) {
  SystemRandom random;
  std::set<uint64_t> seen;
  int ends[2];
  ASSERT_EQ(pipe(ends), 0);
  for (int round = 0; round < 3; ++round) {
    for (int i = 0; i < 101; ++i) ASSERT_TRUE(seen.insert(random.u64()).second);
    const pid_t child = fork();
    ASSERT_GE(child, 0);
    uint64_t number = random.u64();
    if (child == 0) _exit(write(ends[1], &number, sizeof number) == sizeof number ? 0 : 1);
    EXPECT_TRUE(seen.insert(number).second);
    int status = -1;
    ASSERT_EQ(waitpid(child, &status, 0), child);
    ASSERT_EQ(status, 0);
    ASSERT_EQ(read(ends[0], &number, sizeof number), static_cast<ssize_t>(sizeof number));
    EXPECT_TRUE(seen.insert(number).second);
  }
  close(ends[0]);
  close(ends[1]);
}

}  // namespace
}  // namespace cantle::base
