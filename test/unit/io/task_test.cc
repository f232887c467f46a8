// The rules by which a task waits, continues and is cancelled.
#include "lib/common/io/task.h"

#include <gtest/gtest.h>

#include <string>

namespace cantle::io {
namespace {

class IoTask : public testing::Test {
 protected:
  Task<int> next_number() {
    co_return co_await await_value<int>([this](auto done) { callbacks_.emplace_back(done); });
  }
  // Adds two numbers. `local_` expires when the task's variables are destroyed.
  Task<int> sum() {
    const auto first = std::make_shared<int>(0);
    local_ = first;
    CO_TRY_ASSIGN(*first, co_await next_number());
    steps_ += "first ";
    CO_TRY_ASSIGN(const int second, co_await next_number());
    co_return *first + second;
  }
  // Returns the results of sum() and next_number() as the digits of one number.
  Task<int> both() {
    std::vector<Task<int>> tasks;
    tasks.push_back(sum());
    tasks.push_back(next_number());
    CO_TRY_ASSIGN(const auto results, co_await when_all(std::move(tasks)));
    co_return (10 * results.at(0).value()) + results.at(1).value();
  }
  // Calls `before`, and then waits for the Wake that it gives to `start`.
  Task<int> wait_for(std::function<void()> before, std::function<void(const Wake&)> start) {
    const auto local = std::make_shared<int>(0);
    local_ = local;
    before();
    co_await io::wait(start);
    steps_ += "continued";
    co_return 0;
  }
  TaskDone<int> record() {
    return [this](const base::Result<int>& result) { steps_ += "done " + std::to_string(result.value_or(-1)); };
  }
  void answer(size_t wait, int number) { std::function(callbacks_.at(wait))(number); }

  std::vector<std::function<void(int)>> callbacks_;
  std::weak_ptr<int> local_;
  std::string steps_;
  std::unique_ptr<Tasks> tasks_ = std::make_unique<Tasks>();
};

TEST_F(IoTask, ContinuesInsideTheCallbackAndIgnoresASecondCall) {
  tasks_->run(sum(), record());
  answer(0, 1);
  EXPECT_EQ(steps_, "first ");
  answer(0, 100);
  answer(1, 2);
  answer(1, 100);
  EXPECT_EQ(steps_, "first done 3");
}

Task<int> one_at_once() {
  co_return co_await await_value<int>([](auto done) {
    done(1);
    done(2);
  });
}

Task<int> count_to(int limit) {
  int total = 0;
  while (total < limit) total += (co_await one_at_once()).value();
  co_return total;
}

TEST_F(IoTask, SynchronousCallbacksDoNotGrowTheStack) {
  tasks_->run(count_to(1000001), record());
  EXPECT_EQ(steps_, "done 1000001");
}

Task<int> add_one(Task<int> task) {
  CO_TRY_ASSIGN(const int number, co_await task);
  co_return number + 1;
}

Task<int> refuse() { co_return base::fail(base::Code::denied, "no"); }

TEST_F(IoTask, AnErrorEndsTheTasksThatAwaitIt) {
  tasks_->run(add_one(add_one(refuse())), record());
  EXPECT_EQ(steps_, "done -1");
}

TEST_F(IoTask, ATaskThatIsNotRunDoesNothing) {
  const auto task = sum();
  EXPECT_TRUE(callbacks_.empty());
}

TEST_F(IoTask, CancellingDestroysTheVariablesAndRunsNothingElse) {
  tasks_->run(sum(), record());
  EXPECT_FALSE(local_.expired());
  tasks_.reset();
  EXPECT_TRUE(local_.expired());
  answer(0, 1);
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, TheOwnerMayBeDestroyedWhileACallStarts) {
  const auto start = [this](const Wake& wake) {
    wake();
    tasks_.reset();
    EXPECT_FALSE(local_.expired());
  };
  tasks_->run(wait_for([] {}, start), record());
  EXPECT_TRUE(local_.expired());
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, TheOwnerMayBeDestroyedByTheTask) {
  tasks_->run(wait_for([this] { tasks_.reset(); }, [this](const Wake&) { steps_ += "started"; }), record());
  EXPECT_TRUE(local_.expired());
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, DoneMayDestroyTheOwnerAndItsOtherTasks) {
  tasks_->run(sum(), record());
  tasks_->run(next_number(), [this](const auto&) { tasks_.reset(); });
  answer(1, 1);
  EXPECT_TRUE(local_.expired());
  answer(0, 1);
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, ConcurrentTasksKeepTheirOrderInTheResults) {
  tasks_->run(both(), record());
  answer(1, 7);
  answer(0, 1);
  EXPECT_EQ(steps_, "first ");
  answer(2, 2);
  EXPECT_EQ(steps_, "first done 37");
}

TEST_F(IoTask, CancellingATaskCancelsThoseThatItAwaitsTogether) {
  tasks_->run(both(), record());
  tasks_.reset();
  EXPECT_TRUE(local_.expired());
  answer(0, 1);
  EXPECT_EQ(steps_, "");
}

TEST_F(IoTask, ConcurrentTasksWithoutAnOwnerEndWithTheirCallbacks) {
  auto kept = std::make_shared<int>(0);
  const std::weak_ptr<int> done_exists = kept;
  spawn(both(), [kept = std::move(kept)](const auto&) {});
  EXPECT_FALSE(done_exists.expired());
  callbacks_.clear();
  EXPECT_TRUE(local_.expired() && done_exists.expired());
}

TEST_F(IoTask, ADetachedTaskLivesAsLongAsItsCallback) {
  spawn(sum(), record());
  answer(0, 1);
  answer(1, 2);
  spawn(sum(), record());
  EXPECT_FALSE(local_.expired());
  callbacks_.clear();
  EXPECT_TRUE(local_.expired());
  EXPECT_EQ(steps_, "first done 3");
}

}  // namespace
}  // namespace cantle::io
