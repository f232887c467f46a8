#include "cmd/partd/health/sync_rounds.h"

#include <gtest/gtest.h>

#include <string>

namespace cantle::partd {
namespace {

using namespace std::chrono_literals;

TEST(CpuShortage, starts_at_a_third_of_the_time_and_ends_below_an_eighth) {
  proto::health::CpuShortage cpu;
  base::Instant now{};
  base::Duration waited{};
  const auto short_after = [&](base::Duration wait, base::Duration elapsed = 100ms) {
    EXPECT_FALSE(cpu.wants_sample(now + 99ms));
    now = now + elapsed;
    EXPECT_TRUE(cpu.wants_sample(now));
    cpu.sample(now, waited += wait);
    return cpu.is_short();
  };
  EXPECT_FALSE(short_after(30ms));
  EXPECT_TRUE(short_after(35ms));
  EXPECT_TRUE(short_after(15ms));
  EXPECT_FALSE(short_after(10ms));
  EXPECT_FALSE(short_after(15ms));
  EXPECT_TRUE(short_after(90ms));
  EXPECT_FALSE(short_after(90ms, 10s));  // after an idle period
  cpu.sample(now = now + 100ms, {});     // a failed reading
  EXPECT_FALSE(short_after(10ms));
}

struct SyncRoundsTest : testing::Test, io::Flushable {
  void TearDown() override { loop.forget(*this); }
  void flush() override { events += "send "; }
  void close(bool busy = true) {
    rounds.close_batches(busy, [this] {
      events += "close ";
      loop.flush_soon(*this);
    });
  }
  void sync() {
    rounds.start_sync([this] { events += rounds.in_sync_step() ? "wait" : "sync"; });
  }

  io::Loop loop;
  bool cpu_short = true;
  SyncRounds rounds{loop, [this] { return cpu_short ? loop.now().since_boot : base::Duration{}; }};
  std::string events;
};

TEST_F(SyncRoundsTest, delays_nothing_while_there_is_a_spare_cpu) {
  cpu_short = false;
  rounds.sync_finished(100us);
  close();
  sync();
  EXPECT_EQ(events, "close sync");
}

TEST_F(SyncRoundsTest, closes_batches_and_sends_output_before_it_waits_for_the_sync) {
  rounds.sync_finished(100us);
  for (int round = 0; round < 2; round++) {
    events.clear();
    close();
    sync();
    loop.next_turn([this] {
      events += "request ";
      close();
      sync();
    });
    ASSERT_TRUE(loop.run_for(10s, [this] { return events.ends_with("wait"); }));
    EXPECT_EQ(events, "request close send wait");
  }
}

TEST_F(SyncRoundsTest, does_not_wait_for_a_slow_disk) {
  rounds.sync_finished(100us);
  rounds.sync_finished(kSyncWaitMax);
  close();
  sync();
  EXPECT_EQ(events, "close sync");
}

TEST_F(SyncRoundsTest, delays_nothing_while_there_are_few_writes) {
  rounds.sync_finished(100us);
  close(false);
  sync();
  EXPECT_EQ(events, "close sync");
}

}  // namespace
}  // namespace cantle::partd
