#include "test/sim/io/bandwidth.h"

#include <gtest/gtest.h>

namespace cantle::sim {
namespace {

TEST(SimBandwidth, flows_share_a_link_and_each_is_in_order) {
  Scheduler scheduler(1);
  Bandwidth bandwidth(scheduler);
  auto &narrow_port = bandwidth.port("a"), &wide_port = bandwidth.port("b");
  narrow_port.speed.mbit = 8;
  Bandwidth::Flow first, second, idle, reverse;
  first.from = second.from = idle.from = reverse.to = &narrow_port;
  first.to = second.to = idle.to = reverse.from = &wide_port;
  const auto began = scheduler.now();
  int arrived = 0;
  const auto expect_arrival = [&](Bandwidth::Flow& flow, size_t bytes, double ms) {
    bandwidth.send(flow, bytes, [&, ms] {
      EXPECT_NEAR(static_cast<double>(base::to_ms(scheduler.now() - began)), ms, 25);
      arrived++;
    });
  };
  // With packet headers, a megabyte takes 1,050 ms.
  expect_arrival(first, 1'000'000, 2100);
  expect_arrival(first, 10, 2100);
  expect_arrival(second, 2'000'000, 3150);
  expect_arrival(idle, 10, 35);
  expect_arrival(reverse, 1'000'000, 1050);
  scheduler.run_for(5s);
  EXPECT_EQ(arrived, 5);
}

}  // namespace
}  // namespace cantle::sim
