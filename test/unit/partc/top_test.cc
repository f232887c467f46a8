#include <gtest/gtest.h>

#include <sstream>

#include "cmd/partc/top/layout.h"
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

TopList long_top_list(const std::string& sort) {
  TopList list{.summary = "active partitions: 30", .sort = sort, .warnings = {"cannot read the load of p2\033[2J"}};
  list.rows.assign(30, {"0123abcd", std::string(60, 't'), 7, "p1", 12.5, 100.0, 200.0, 987654, 0.25,
                        "\xe6\x97\xa5" + std::string(90, 'k')});
  return list;
}

TEST(Top, a_list_fits_every_size) {
  const auto list = long_top_list("requests");
  for (size_t width = 1; width < 260; width += 7)
    for (const size_t height : {0, 1, 2, 3, 23, 40}) {
      std::istringstream text(fit_list(list, width, height));
      size_t lines = 0;
      for (std::string line; std::getline(text, line); lines++) {
        EXPECT_LE(line.size(), width);
        EXPECT_TRUE(std::ranges::all_of(line, [](char c) { return c >= ' ' && c <= '~'; })) << line;
      }
      EXPECT_EQ(lines, std::min<size_t>(height, 33));
    }
}

TEST(Top, a_small_list_keeps_the_sort_column_and_the_warnings) {
  const auto list = fit_list(long_top_list("bytes"), 40, 7);
  EXPECT_NE(list.find("partition  table             bytes/s\n0123abcd   ttttttttttttt...   987654\n"),
            std::string::npos)
      << list;
  EXPECT_NE(list.find("cannot read the load of p2"), std::string::npos) << list;
}

}  // namespace
}  // namespace cantle::partc
