#include <gtest/gtest.h>

#include "cmd/partc/top/rates.h"

namespace cantle::partc {
namespace {

model::LoadReply load_at(uint64_t second, uint64_t reads, uint64_t incarnation = 1) {
  return {{incarnation}, second * 1000000, {{{}, "t", {1}, "", reads, 0, reads * 100, reads * 500}}};
}
LoadSample only_p1(const model::LoadReply& reply) { return {{model::ServerId{"p1"}, reply}}; }

TEST(Top, sums_replicas_using_the_clock_of_each_server) {
  auto before = only_p1(load_at(10, 100)), after = only_p1(load_at(12, 120));
  before[{"p2"}] = {{1}, 50000000, {}};
  after[{"p2"}] = load_at(54, 120);
  const auto rates = rates_between(before, after);
  ASSERT_EQ(rates.size(), 1U);
  EXPECT_EQ(rates[0].reads, 40);
  EXPECT_EQ(rates[0].bytes, 4000);
  EXPECT_EQ(rates[0].mean_ms(), 0.5);
  EXPECT_EQ(rates[0].busiest.name, "p2");
}

TEST(Top, restarts_and_missing_samples_cause_no_spike) {
  const auto before = only_p1(load_at(10, 100));
  EXPECT_TRUE(rates_between({}, before).empty());
  EXPECT_TRUE(rates_between(before, only_p1(load_at(11, 100))).empty());
  EXPECT_TRUE(rates_between(before, only_p1(load_at(11, 5000, 2))).empty());
  EXPECT_EQ(rates_between(before, only_p1(load_at(11, 7))).at(0).reads, 7);
}

}  // namespace
}  // namespace cantle::partc
