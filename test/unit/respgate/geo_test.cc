#include "cmd/respgate/data/geo.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>

#include "lib/common/base/random.h"

namespace cantle::respgate {
namespace {

TEST(GeoArea, ranges_cover_each_point_inside_once_even_at_the_edges_of_the_map) {
  base::SeededRandom generator(1);
  const auto within = [&](double limit) {
    return limit * ((static_cast<double>(generator.below(2'000'001)) / 1e6) - 1);
  };
  const auto on_map = [](double longitude, double latitude) {
    return GeoPoint{std::clamp(longitude, -180.0, 180.0), std::clamp(latitude, -85.05112878, 85.05112878)};
  };
  int inside = 0;
  for (int i = 0; i < 2000; ++i) {
    const double metres = std::pow(10, 3.5 + within(4)), degrees = metres / 80'000;
    const bool box = i % 2 == 0;
    const GeoArea area{on_map(within(200), within(95)), metres, box ? metres + within(metres) : metres, box};
    const auto ranges = area.score_ranges();
    ASSERT_LE(ranges.size(), 16U);
    for (int j = 0; j < 50; ++j) {
      const double longitude = std::remainder(area.centre.longitude + within(degrees * j / 4), 360);
      const auto score = on_map(longitude, area.centre.latitude + within(degrees)).score();
      if (!area.distance_if_inside(GeoPoint::from_score(static_cast<double>(score)))) continue;
      ++inside;
      ASSERT_EQ(std::ranges::count_if(ranges, [&](auto range) { return range.first <= score && score < range.second; }),
                1)
          << "area " << i;
    }
  }
  EXPECT_GT(inside, 10'000);
}

TEST(GeoArea, a_small_area_reads_few_scores_across_the_equator_and_the_antimeridian) {
  uint64_t scores = 0;
  for (const auto& [begin, end] : GeoArea{{180, 0}, 100, 100}.score_ranges()) scores += end - begin;
  EXPECT_LT(scores, 10 * 240'000U);  // a square of 200 m has about 240,000
}

TEST(GeoPoint, any_score_is_a_valid_point) {
  for (const double score : {-HUGE_VAL, -1.0, 0.5, 0x1p54 - 2, 1e300, HUGE_VAL})
    EXPECT_TRUE(GeoPoint::from_score(score).valid()) << score;
}

}  // namespace
}  // namespace cantle::respgate
