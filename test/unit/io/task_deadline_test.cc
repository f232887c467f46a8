// Time limits of tasks, on a real loop.
#include "lib/common/io/task_deadline.h"

#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>

namespace cantle::io {
namespace {

class TaskDeadline : public testing::Test {
 protected:
  // Waits for `answer_`. `local_` expires when the task's variables are destroyed.
  Task<int> ask() {
    const auto local = std::make_shared<int>(0);
    local_ = local;
    co_return co_await await_value<int>([this](auto done) { answer_ = done; });
  }
  void expect_cancelled_after_1_ms(const base::Result<int>& result) {
    ASSERT_FALSE(result);
    EXPECT_EQ(result.error(), base::Error(base::Code::unavailable, "no answer within 1 ms"));
    EXPECT_TRUE(local_.expired());
    answer_(1);  // A late answer is ignored.
  }

  static constexpr std::chrono::milliseconds kShort{1};
  static constexpr std::chrono::minutes kLong{1};
  Loop loop_;
  std::function<void(int)> answer_;
  std::weak_ptr<int> local_;
};

TEST_F(TaskDeadline, a_result_within_the_limit_is_returned) {
  loop_.next_turn([this] { answer_(7); });
  EXPECT_EQ(sync_wait(loop_, kLong, with_timeout(loop_, kLong, ask())), 7);
}

TEST_F(TaskDeadline, with_timeout_cancels_a_late_task) {
  expect_cancelled_after_1_ms(sync_wait(loop_, kLong, with_timeout(loop_, kShort, ask())));
}

TEST_F(TaskDeadline, sync_wait_cancels_a_late_task_and_its_timers) {
  expect_cancelled_after_1_ms(sync_wait(loop_, kShort, with_timeout(loop_, kLong, ask())));
}

TEST_F(TaskDeadline, sync_wait_for_a_callback_can_fail_with_the_error_of_its_caller) {
  const base::Error late(base::Code::outcome_unknown, "no reply");
  const auto result = sync_wait<int>(
      loop_, kShort, [this](auto done) { answer_ = done; }, late);
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error(), late);
  answer_(1);  // A late answer is ignored.
}

}  // namespace
}  // namespace cantle::io
