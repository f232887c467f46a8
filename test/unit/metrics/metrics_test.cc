#include <gtest/gtest.h>

#include <sstream>
#include <vector>

#include "lib/common/base/log_observer.h"
#include "lib/common/metrics/requests.h"

namespace cantle::metrics {
namespace {

using namespace std::chrono_literals;

std::map<std::string, double> samples(const Scrape& scrape) {
  std::map<std::string, double> all;
  std::istringstream text(scrape.text());
  for (std::string line; std::getline(text, line);)
    if (!line.starts_with('#')) all[line.substr(0, line.rfind(' '))] = std::stod(line.substr(line.rfind(' ')));
  return all;
}

TEST(Scrape, histogram_buckets_are_cumulative_and_include_their_bound) {
  base::Histogram histogram;
  for (const auto duration : {0ms, 1000ms, 1001ms, 60000ms}) histogram.add(duration);
  Scrape scrape;
  scrape.add("cantle_journal_sync_duration_seconds", histogram);
  const auto value = [&](const std::string& end) {
    return samples(scrape).at("cantle_journal_sync_duration_seconds" + end);
  };
  EXPECT_EQ(value(R"(_bucket{le="0.5"})"), 1);
  EXPECT_EQ(value(R"(_bucket{le="1"})"), 2);
  EXPECT_EQ(value(R"(_bucket{le="10"})"), 3);
  EXPECT_EQ(value(R"(_bucket{le="+Inf"})"), 4);
  EXPECT_EQ(value("_count"), 4);
  EXPECT_NEAR(value("_sum"), 62.001, 1e-9);
}

TEST(Scrape, series_beyond_the_limit_are_combined) {
  Scrape scrape;
  for (size_t i = 0; i < kSeriesMax + 50; i++) {
    scrape.add("cantle_leaders", 2, {std::to_string(i)});
    scrape.raise("cantle_replication_lag_entries", i % 10, {std::to_string(i)});
  }
  scrape.add("cantle_leaders", 1, {"0"});
  const auto all = samples(scrape);
  EXPECT_EQ(all.size(), 2 * (kSeriesMax + 1));
  EXPECT_EQ(all.at("cantle_leaders{table=\"0\"}"), 3);
  EXPECT_EQ(all.at("cantle_leaders{table=\"(other)\"}"), 100);
  EXPECT_EQ(all.at("cantle_replication_lag_entries{table=\"(other)\"}"), 9);
}

TEST(Scrape, labels_are_escaped_and_large_values_are_exact) {
  Scrape scrape;
  scrape.add("cantle_leaders", 123456789012345, {"a\"\\\n\xff"});
  EXPECT_EQ(samples(scrape).at(R"(cantle_leaders{table="a\"\\%0a%ff"})"), 123456789012345.0);
}

class SlowLog : public testing::Test {
 protected:
  SlowLog() {
    lines.clear();
    base::set_log_observer([](std::string_view, std::initializer_list<base::Field> fields) {
      auto& line = lines.emplace_back();
      for (const auto& field : fields) line[std::string(field.key)] = field.value;
    });
    requests.set_slow_ms(100);
  }
  ~SlowLog() override { base::set_log_observer(nullptr); }
  double value(const std::string& series) const {
    Scrape scrape;
    requests.collect(scrape);
    return samples(scrape).at(series);
  }

  static inline std::vector<std::map<std::string, std::string>> lines;
  Requests requests{std::set<std::string_view>{"put", "scan"}};
};

TEST_F(SlowLog, logs_one_line_per_method_and_second_and_counts_the_rest) {
  for (int i = 0; i <= 1000; i++) requests.record({"put", 100ms}, {i * 1ms});
  requests.record({"scan", 2s, "NO_QUORUM", "orders"}, {1s});
  ASSERT_EQ(lines.size(), 3U);
  EXPECT_EQ(lines[1]["missed"], "999");
  EXPECT_EQ(lines[2]["ms"], "2000");
  EXPECT_EQ(lines[2]["result"], "NO_QUORUM");
  EXPECT_EQ(lines[2]["table"], "orders");
  EXPECT_EQ(value("cantle_slow_requests_total"), 1002);
}

TEST_F(SlowLog, ignores_fast_requests_and_long_polls_and_can_be_turned_off) {
  requests.record({"put", 99ms}, {});
  requests.record({"watch", 30s}, {});
  requests.set_slow_ms(0);
  requests.record({"put", 30s}, {});
  EXPECT_TRUE(lines.empty());
  EXPECT_EQ(value("cantle_slow_requests_total"), 0);
  EXPECT_EQ(value(R"(cantle_request_duration_seconds_count{method="put"})"), 2);
  EXPECT_EQ(value(R"(cantle_request_duration_seconds_count{method="scan"})"), 0);
}

}  // namespace
}  // namespace cantle::metrics
