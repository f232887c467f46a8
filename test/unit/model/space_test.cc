#include <gtest/gtest.h>

#include <cmath>
#include <map>

#include "lib/common/model/scan_filter.h"
#include "test/support/bucket_table.h"
#include "test/support/random_space.h"

namespace cantle::model {
namespace {

TEST(Space, the_key_encoding_is_fixed) {
  EXPECT_EQ(base::to_hex(*join_point_key(1, Point{1.0}, "a")), "f8bff000000000000061");
  EXPECT_EQ(base::to_hex(*join_point_key(2, Point{0.0, -2.0}, "a")), "f98555555555555555555555555555555561");
  EXPECT_EQ(point_code(Point{-0.0}), point_code(Point{0.0}));
}

TEST(Space, points_survive_keys_and_text) {
  EXPECT_EQ(parse_point("\u221277.04, +1e2").value(), (Point{-77.04, 100}));
  base::SeededRandom random(1);
  for (size_t i = 0; i < 800; i++) {
    const auto point = test::random_point(random, 1 + (i % kDimensionsMax));
    const auto key = join_point_key(point.size(), point, "name").value();
    EXPECT_TRUE(check_point_key(point.size(), key));
    EXPECT_EQ(split_point_key(point.size(), key).point, point);
    EXPECT_EQ(split_point_key(point.size(), key).name, "name");
    EXPECT_EQ(parse_point(format_point(point)).value(), point);
  }
}

TEST(Space, bad_points_boxes_and_keys_are_refused) {
  for (const char* text : {"", "1,", ",1", "nan", "inf", "1e999", "1 2", "0x10", "+-1", "1,2,3,4,5,6,7,8,9"})
    EXPECT_FALSE(parse_point(text)) << text;
  for (const char* text : {"", "1:2", "1:2,3", "2:1,3:4", "nan:1,3:4", "1:2:3,3:4", "1:2,3:4,"})
    EXPECT_FALSE(Box::parse(2, text)) << text;
  for (const auto& key : {std::string(40, 'k'), point_code(Point{1}), point_code(Point{1, 2}) + "k",
                          point_code(Point{std::nan("")}) + "k", point_code(Point{HUGE_VAL}) + "k",
                          base::from_hex("f87fffffffffffffff61").value()})
    EXPECT_FALSE(check_point_key(1, key)) << base::to_hex(key);
  EXPECT_EQ(join_point_key(2, Point{1, 2}, std::string(463, 'k'))->size(), kKeyMax);
  EXPECT_EQ(join_point_key(2, Point{1, 2}, std::string(464, 'k')).error().code, base::Code::too_large);
}

TEST(Space, skipping_a_gap_loses_no_key_and_lands_in_the_box) {
  base::SeededRandom random(2);
  for (size_t round = 0; round < 400; round++) {
    const size_t n = 1 + (round % kDimensionsMax);
    const auto bounds = test::random_bounds(random, n);
    const auto box = Box::parse(n, bounds.text()).value();
    std::map<std::string, bool> keys;
    for (int i = 0; i < 40; i++) {
      const auto point = test::random_point(random, n);
      keys[point_code(point) + std::to_string(i)] = bounds.contains(point);
    }
    for (const auto& [key, inside] : keys) {
      ASSERT_EQ(box.contains(key), inside) << bounds.text();
      const auto cut =
          key.substr(0, random.chance(0.5) ? point_code_size(n) + random.below(3) : random.below(key.size()));
      const bool reverse = random.chance(0.5);
      const auto before = reverse ? Interval{"", cut} : Interval{cut, ""};
      auto after = before;
      const bool any = box.skip_gap(after, reverse);
      for (const auto& [other, wanted] : keys)
        ASSERT_EQ(wanted && before.contains(other), wanted && any && after.contains(other)) << bounds.text();
      if (!any) continue;
      auto edge = reverse ? after.end : after.begin;
      if (reverse && edge.size() <= point_code_size(n)) {
        edge.back()--;
        edge.resize(point_code_size(n), '\xff');
      }
      ASSERT_TRUE(box.contains(edge)) << bounds.text();
    }
  }
}

TEST(Space, spatial_tables_need_format_4) {
  EXPECT_EQ(test::BucketTable(1, {}, Keyspace::space3).map->format, 4U);
  EXPECT_EQ(test::BucketTable(1, {}, Keyspace::range).map->format, 1U);
}

}  // namespace
}  // namespace cantle::model
