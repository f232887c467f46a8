#include "cmd/partd/quorum/lock_waits.h"

#include <gtest/gtest.h>

#include <optional>
#include <vector>

namespace cantle::partd::quorum {
namespace {

// Transactions that queue for one key. Each is named by its start time.
struct LockQueue : testing::Test {
  static model::AttemptId attempt_of(uint8_t started) {
    model::AttemptId attempt;
    attempt.bytes[0] = started;
    return attempt;
  }
  void lock(uint8_t started) {
    holder = model::TxnEntry{model::TxnEntryKind::write_lock, attempt_of(started), {}, started};
  }
  void prepare(uint8_t started) {
    if (!holder) return lock(started);
    const auto again = [this, started](const base::Status& status) {
      ASSERT_TRUE(status);
      tries.push_back(started);
      prepare(started);
      after_try();
    };
    waits.add(partition, {.blocker = {"key", holder->attempt},
                          .writes = true,
                          .rank = started,
                          .deadline = loop.now() + std::chrono::hours(1),
                          .done = again,
                          .owner = attempt_of(started),
                          .queues = true});
  }
  void unlock() {
    holder.reset();
    waits.wake(partition, loop.now());
  }

  io::Loop loop;
  model::PartitionId partition;
  std::optional<model::TxnEntry> holder;
  std::vector<int> tries;
  std::function<void()> after_try = [] {};
  LockWaits waits{
      loop, [this](const auto&, const LockWait& wait) { return holder && holder->attempt == wait.blocker.attempt; },
      [this](const auto&, auto) { return holder ? &*holder : nullptr; },
      [](const auto&, auto key) { return std::string(key); }};
};

TEST_F(LockQueue, each_transaction_tries_once_and_the_oldest_goes_first) {
  constexpr uint8_t kTransactions = 200;
  for (uint8_t started = 1; started <= kTransactions; ++started) prepare(started);
  for (uint8_t started = 1; started <= kTransactions; ++started) {
    ASSERT_EQ(holder->started_ms, started);
    unlock();
  }
  EXPECT_EQ(tries.size(), kTransactions - 1);
}

// Its next try asks the younger one to yield, which prevents a deadlock.
TEST_F(LockQueue, a_transaction_tries_again_if_a_younger_one_takes_the_key) {
  for (const auto started : std::vector<uint8_t>{1, 2, 4}) prepare(started);
  lock(3);
  waits.wake(partition, loop.now());
  EXPECT_EQ(tries, std::vector{2});
}

TEST_F(LockQueue, an_interrupt_reaches_a_transaction_that_is_being_woken) {
  for (const auto started : std::vector<uint8_t>{1, 2, 3}) prepare(started);
  after_try = [this] { waits.interrupt(partition, attempt_of(3)); };
  unlock();
  EXPECT_EQ(tries, (std::vector{2, 3}));
}

}  // namespace
}  // namespace cantle::partd::quorum
