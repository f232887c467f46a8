#include "lib/common/base/text.h"

#include <gtest/gtest.h>

#include "lib/common/base/integer.h"

namespace cantle::base::text_test {

using Parts = std::vector<std::string_view>;

TEST(Text, split_keeps_or_drops_empty_parts) {
  EXPECT_EQ(split("a,,b,", ','), (Parts{"a", "", "b", ""}));
  EXPECT_EQ(split("", ','), Parts{""});
  EXPECT_EQ(split_nonempty(",a,,b,", ','), (Parts{"a", "b"}));
  EXPECT_EQ(split_nonempty("", ','), Parts{});
}

TEST(Text, trim_blanks_keeps_inner_blanks) {
  EXPECT_EQ(trim_blanks(" \ta b\r"), "a b");
  EXPECT_EQ(trim_blanks(" \t\r"), "");
}

TEST(Integer, the_whole_text_must_be_digits_in_range) {
  EXPECT_EQ(parse_integer<uint16_t>("065535"), 65535);
  EXPECT_EQ(parse_integer<int64_t>("-9223372036854775808"), INT64_MIN);
  EXPECT_EQ(parse_integer<int>("fF", 16), 255);
  for (const char* text : {"", "65536", "-1", "+1", " 1", "1 ", "1x", "0x1", "1.0"})
    EXPECT_FALSE(parse_integer<uint16_t>(text)) << text;
}

TEST(Integer, a_prefix_is_consumed_only_on_success) {
  std::string_view text = "12-34";
  EXPECT_EQ(leading_integer<int>(text), 12);
  EXPECT_EQ(take_integer<int>(text), 12);
  EXPECT_FALSE(take_integer<unsigned>(text));
  EXPECT_EQ(text, "-34");
}

}  // namespace cantle::base::text_test
