// Scrape: collects the samples of one scrape and formats them with prometheus-cpp.
//
//   scrape.add("cantle_replicas", 1, {table, state});  // label values in the catalog's order
//
// Daemons keep plain counters and copy them here when scraped, so requests never touch the library's locks.
// A metric has at most kSeriesMax series, plus one labelled kOverflowLabel that combines the rest.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "lib/common/base/histogram.h"
#include "lib/common/metrics/catalog.h"

namespace cantle::metrics {

constexpr size_t kSeriesMax = 1000;
constexpr const char* kOverflowLabel = "(other)";

class Scrape {
 public:
  using Labels = std::array<std::string, kLabelsMax>;

  // Repeated calls for one series are summed. `name` must be a string literal.
  template <class Number>
  void add(std::string_view name, Number value, const Labels& labels = {}) {
    sample(name, labels).value += static_cast<double>(value);
  }
  void add(std::string_view name, const base::Histogram& histogram, const Labels& labels = {});
  // Repeated calls for one series keep the maximum.
  void raise(std::string_view name, uint64_t value, const Labels& labels = {});

  // The Prometheus text format. A metric that is not in the catalog is logged and left out.
  std::string text() const;

 private:
  struct Sample {
    double value = 0;
    base::Histogram histogram;
  };
  Sample& sample(std::string_view name, const Labels& labels);

  std::map<std::string_view, std::map<Labels, Sample>> metrics_;
};

}  // namespace cantle::metrics
