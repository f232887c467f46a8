#include "cmd/partd/quorum/lock_waits.h"

#include <gtest/gtest.h>

#include <array>
#include <optional>
#include <utility>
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
  // A reserving read, whose reservation has the ID `started`.
  void reserve(uint8_t started) {
    const std::array<std::string_view, 1> keys{"key"};
    const auto later = loop.now() + std::chrono::hours(1);
    auto older = leads ? waits.reservations().take({partition, {started, started}, later}, keys) : std::nullopt;
    if (!older) return;
    const auto again = [this, started](const base::Status&) {
      tries.push_back(started);
      reserve(started);
    };
    waits.add(
        partition,
        {.blocker = *older, .rank = started, .deadline = later, .done = again, .queues = true, .reservation = started});
  }
  void release(uint8_t started) {
    waits.reservations().release(partition, started);
    waits.wake(partition, loop.now());
  }
  void unlock() {
    holder.reset();
    waits.wake(partition, loop.now());
  }

  io::Loop loop;
  model::PartitionId partition;
  std::optional<model::TxnEntry> holder;
  bool leads = true;
  std::vector<int> tries;
  std::function<void()> after_try = [] {};
  size_t lookups = 0;
  LockWaits waits{loop,
                  [this](const auto&, const proto::quorum::Blocker& blocker, bool) {
                    ++lookups;
                    if (blocker.reservation)
                      return leads && waits.reservations().holds(partition, *blocker.reservation);
                    return holder && holder->attempt == blocker.attempt;
                  },
                  [this](const auto&, auto) {
                    ++lookups;
                    return holder ? &*holder : nullptr;
                  },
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
  EXPECT_LE(lookups, 3 * kTransactions);
}

// A try could end at a reservation of another of the transaction's keys.
TEST_F(LockQueue, only_a_reservation_on_their_partition_makes_all_transactions_try_again) {
  const auto reserve_other_key = [this](const model::PartitionId& where) {
    const std::array<std::string_view, 1> keys{"other"};
    ASSERT_FALSE(waits.reservations().take({where, {1, 1}, loop.now() + std::chrono::hours(1)}, keys));
  };
  for (const auto started : std::vector<uint8_t>{1, 2, 3, 4}) prepare(started);
  auto elsewhere = partition;
  elsewhere.bytes[0] ^= 1U;
  reserve_other_key(elsewhere);
  unlock();
  EXPECT_EQ(std::exchange(tries, {}), std::vector{2});
  reserve_other_key(partition);
  unlock();
  EXPECT_EQ(tries, (std::vector{3, 4}));
}

TEST_F(LockQueue, each_reserving_read_tries_once_and_the_oldest_goes_first) {
  constexpr uint8_t kReads = 200;
  reserve(1);
  for (uint8_t started = kReads; started > 1; --started) reserve(started);
  for (uint8_t started = 1; started <= kReads; ++started) {
    ASSERT_TRUE(waits.reservations().holds(partition, started));
    release(started);
  }
  EXPECT_EQ(tries.size(), kReads - 1);
  EXPECT_LE(lookups, 3 * kReads);
}

TEST_F(LockQueue, reserving_reads_leave_a_server_that_no_longer_leads) {
  for (const auto started : std::vector<uint8_t>{1, 2, 3}) reserve(started);
  leads = false;
  waits.wake(partition, loop.now());
  EXPECT_EQ(tries, (std::vector{2, 3}));
}

TEST_F(LockQueue, requests_for_different_keys_go_on_in_order_of_arrival_unless_they_are_late) {
  lock(1);
  std::string order;
  for (const char name : std::string("cabca"))
    waits.add(partition, {.blocker = {{name}, holder->attempt},
                          .writes = name != 'b',
                          .deadline = loop.now() + std::chrono::seconds(waits.size() == 3 ? 1 : 10),
                          .done = [&order, name](const base::Status& status) { order += status ? name : '-'; }});
  EXPECT_TRUE(waits.has_write(partition, "a") && waits.has_read(partition, "b"));
  EXPECT_FALSE(waits.has_read(partition, "a") || waits.has_write(partition, "b") || waits.has_write(partition, ""));
  waits.wake_all(loop.now() + std::chrono::seconds(2));
  unlock();
  EXPECT_EQ(order, "-caba");
  EXPECT_EQ(waits.size(), 0U);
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
