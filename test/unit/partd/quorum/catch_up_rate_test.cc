#include "cmd/partd/quorum/logic/catch_up_rate.h"

#include <gtest/gtest.h>

#include "lib/common/base/random.h"

namespace cantle::proto::quorum {
namespace {

using namespace std::chrono_literals;

// A server that writes one block per millisecond. Its latency doubles while the catch-up exceeds `spare_mib` per
// second.
struct CatchUpRateRig {
  explicit CatchUpRateRig(uint64_t seed) : random(seed) {
    for (int i = 0; i < 2000; ++i) write(1);
  }
  void write(int slowdown) {
    now = now + 1ms;
    rate.wrote(now, block_bytes);
    rate.replicated(now, std::chrono::microseconds(800 + random.below(400)) * slowdown);
  }
  // The mean limit in the last four of eight seconds.
  template <class Slowdown>
  uint64_t mean_mib(const Slowdown& slowdown_at) {
    uint64_t sum = 0;
    for (int i = 0; i < 8000; ++i) {
      const auto mib = rate.limit(now) >> 20;
      write(slowdown_at(mib));
      if (i >= 4000) sum += mib;
    }
    return sum / 4000;
  }
  uint64_t settled_mib(uint64_t spare_mib) {
    return mean_mib([=](uint64_t mib) { return mib > spare_mib ? 2 : 1; });
  }

  base::SeededRandom random;
  base::Instant now{100s};
  size_t block_bytes = 100;
  CatchUpRate rate;
};

TEST(CatchUpRate, follows_the_rate_that_writes_tolerate) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CatchUpRateRig rig(seed);
    for (const uint64_t spare : {60U, 300U, 100U}) {
      const auto settled = rig.settled_mib(spare);
      EXPECT_GE(settled, spare / 2) << "seed " << seed;
      EXPECT_LE(settled, spare * 3 / 2) << "seed " << seed;
    }
  }
}

TEST(CatchUpRate, gains_on_the_writes_however_slow_they_are) {
  CatchUpRateRig rig(1);
  EXPECT_GE(rig.settled_mib(0), 16U);
  rig.block_bytes = size_t{1} << 20;
  EXPECT_GE(rig.settled_mib(0), 4000U);
}

TEST(CatchUpRate, does_not_take_an_earlier_bulk_load_as_the_usual_latency) {
  CatchUpRateRig rig(1);
  for (int i = 0; i < 2000; ++i) rig.write(20);
  EXPECT_LE(rig.settled_mib(100), 150U);
}

TEST(CatchUpRate, finds_the_usual_latency_after_a_load_that_outlasts_the_start) {
  CatchUpRateRig rig(1);
  for (int i = 0; i < 2000; ++i) rig.write(20);
  rig.mean_mib([](uint64_t) { return 20; });
  const auto slowdown_at = [](uint64_t mib) { return static_cast<int>(1 + mib / 50); };
  rig.mean_mib(slowdown_at);
  EXPECT_LE(rig.mean_mib(slowdown_at), 50U);
}

TEST(CatchUpRate, recovers_when_the_disk_turns_slow_for_good) {
  CatchUpRateRig rig(1);
  rig.settled_mib(100);
  const auto slowdown_at = [](uint64_t mib) { return mib > 100 ? 10 : 5; };
  rig.mean_mib(slowdown_at);
  const auto mib = rig.mean_mib(slowdown_at);
  EXPECT_GE(mib, 50U);
  EXPECT_LE(mib, 150U);
}

TEST(CatchUpRate, ignores_a_brief_dip_in_latency) {
  CatchUpRateRig rig(1);
  rig.settled_mib(100);
  for (int i = 0; i < 200; ++i) rig.rate.replicated(rig.now, 600us);
  EXPECT_GE(rig.settled_mib(100), 50U);
}

TEST(CatchUpRate, keeps_the_limit_while_a_write_is_stalled) {
  CatchUpRateRig rig(1);
  rig.rate.wrote(rig.now, 100);
  EXPECT_NE(rig.rate.limit(rig.now + 1s), 0U);
  EXPECT_EQ(rig.rate.limit(rig.now + 5s), 0U);
}

TEST(CatchUpRate, sets_no_limit_without_writes) {
  CatchUpRateRig rig(1);
  EXPECT_NE(rig.rate.limit(rig.now), 0U);
  EXPECT_EQ(rig.rate.limit(rig.now + 100ms), 0U);
}

}  // namespace
}  // namespace cantle::proto::quorum
