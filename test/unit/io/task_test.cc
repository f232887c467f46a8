// The rules by which a task waits, continues and is cancelled.
#include "lib/control/task/task.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <string>

namespace cantle::io {
namespace {

class IoTask : public testing::Test {
 protected:
  int next_number(Task& task) {
    return task.await<int>([this](auto done) { callbacks_.emplace_back(done); });
  }
  // Adds two numbers. `local_` expires when the task's variables are destroyed.
  Tasks::Body<int> sum() {
    return [this](Task& task) {
      const auto first = std::make_shared<int>(0);
      local_ = first;
      *first = next_number(task);
      steps_ += "first ";
      return *first + next_number(task);
    };
  }
  Tasks::Done<int> record() {
    return [this](const base::Result<int>& result) { steps_ += "done " + std::to_string(result.value_or(-1)); };
  }
  void answer(size_t wait, int number) { std::function(callbacks_.at(wait))(number); }

  std::vector<std::function<void(int)>> callbacks_;
  std::weak_ptr<int> local_;
  std::string steps_;
  std::unique_ptr<Tasks> tasks_ = std::make_unique<Tasks>();
};

TEST_F(IoTask, ContinuesInsideTheCallbackAndIgnoresASecondCall) {
  tasks_->run<int>(sum(), record());
  answer(0, 1);
  EXPECT_EQ(steps_, "first ");
  answer(0, 100);
  answer(1, 2);
  answer(1, 100);
  EXPECT_EQ(steps_, "first done 3");
}

TEST_F(IoTask, SynchronousCallbacksDoNotGrowTheStack) {
  const auto count = [](Task& task) {
    int total = 0;
    for (int i = 0; i < 100000; i++)
      total += task.await<int>([](auto done) {
        done(1);
        done(2);
      });
    return total;
  };
  tasks_->run<int>(count, record());
  EXPECT_EQ(steps_, "done 100000");
}

TEST_F(IoTask, CancellingDestroysTheVariablesAndRunsNothingElse) {
  tasks_->run<int>(sum(), record());
  EXPECT_FALSE(local_.expired());
  tasks_.reset();
  EXPECT_TRUE(local_.expired());
  answer(0, 1);
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, TheOwnerMayBeDestroyedWhileACallStarts) {
  const auto body = [this](Task& task) {
    const auto local = std::make_shared<int>(0);
    local_ = local;
    task.wait([this](const Task::Wake& wake) {
      wake();
      tasks_.reset();
      EXPECT_FALSE(local_.expired());
    });
    steps_ += "continued";
    return 0;
  };
  tasks_->run<int>(body, record());
  EXPECT_TRUE(local_.expired());
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, TheOwnerMayBeDestroyedByTheTask) {
  const auto body = [this](Task& task) {
    tasks_.reset();
    return next_number(task);
  };
  tasks_->run<int>(body, record());
  EXPECT_TRUE(callbacks_.empty());
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, DoneMayDestroyTheOwnerAndItsOtherTasks) {
  tasks_->run<int>(sum(), record());
  tasks_->run<int>([this](Task& task) { return next_number(task); }, [this](const auto&) { tasks_.reset(); });
  answer(1, 1);
  EXPECT_TRUE(local_.expired());
  answer(0, 1);
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, CallsAndDoneRunOnTheCallersStack) {
  const auto near = [here = reinterpret_cast<intptr_t>(__builtin_frame_address(0))] {
    return std::abs(reinterpret_cast<intptr_t>(__builtin_frame_address(0)) - here) < 32768 ? "caller " : "fiber ";
  };
  const auto body = [&](Task& task) {
    steps_ += near();
    task.wait([&](const Task::Wake& wake) {
      steps_ += near();
      wake();
    });
    return base::ok();
  };
  tasks_->run(body, [&](const base::Status&) { steps_ += near(); });
  EXPECT_EQ(steps_, "fiber caller caller ");
}

TEST_F(IoTask, ADetachedTaskLivesAsLongAsItsCallback) {
  Tasks::run_detached<int>(sum(), record());
  answer(0, 1);
  answer(1, 2);
  Tasks::run_detached<int>(sum(), record());
  EXPECT_FALSE(local_.expired());
  callbacks_.clear();
  EXPECT_TRUE(local_.expired());
  EXPECT_EQ(steps_, "first done 3");
}

}  // namespace
}  // namespace cantle::io
