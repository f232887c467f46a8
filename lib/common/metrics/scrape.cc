#include "lib/common/metrics/scrape.h"

#include <prometheus/text_serializer.h>

#include <limits>

#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"

namespace cantle::metrics {
namespace {

prometheus::MetricType exported_type(Type type) {
  if (type == Type::counter) return prometheus::MetricType::Counter;
  return type == Type::gauge ? prometheus::MetricType::Gauge : prometheus::MetricType::Histogram;
}

prometheus::ClientMetric::Histogram cumulative(const base::Histogram& histogram) {
  const auto& bounds = base::Histogram::kBounds;
  prometheus::ClientMetric::Histogram result;
  result.sample_sum = histogram.sum_seconds;
  for (size_t i = 0; i < histogram.counts.size(); i++) {
    const double bound =
        i < bounds.size() ? std::chrono::duration<double>(bounds[i]).count() : std::numeric_limits<double>::infinity();
    result.sample_count += histogram.counts[i];
    result.bucket.push_back({result.sample_count, bound});
  }
  return result;
}

}  // namespace

void Scrape::add(std::string_view name, const base::Histogram& histogram, const Labels& labels) {
  auto& total = sample(name, labels).histogram;
  for (size_t i = 0; i < total.counts.size(); i++) total.counts[i] += histogram.counts[i];
  total.sum_seconds += histogram.sum_seconds;
}

void Scrape::raise(std::string_view name, uint64_t value, const Labels& labels) {
  auto& highest = sample(name, labels).value;
  highest = std::max(highest, static_cast<double>(value));
}

Scrape::Sample& Scrape::sample(std::string_view name, const Labels& labels) {
  auto& series = metrics_[name];
  if (series.size() < kSeriesMax || series.contains(labels)) return series[labels];
  return series[Labels{kOverflowLabel, kOverflowLabel}];
}

std::string Scrape::text() const {
  const auto all = catalog();
  std::vector<prometheus::MetricFamily> families;
  for (const auto& entry : metrics_) {
    const auto metric = std::find_if(all.begin(), all.end(), [&](const Metric& m) { return m.name == entry.first; });
    if (metric == all.end()) {
      base::log(base::Level::error, "unknown-metric", {{"name", entry.first}});
      continue;
    }
    families.push_back({std::string(metric->name), std::string(metric->help), exported_type(metric->type), {}});
    for (const auto& [labels, values] : entry.second) {
      auto& series = families.back().metric.emplace_back();
      // Prometheus rejects the whole scrape if one label is not valid UTF-8.
      for (size_t i = 0; i < kLabelsMax && !metric->labels[i].empty(); i++)
        series.label.push_back({std::string(metric->labels[i]), base::printable(labels[i])});
      series.counter.value = series.gauge.value = values.value;
      if (metric->type == Type::histogram) series.histogram = cumulative(values.histogram);
    }
  }
  return prometheus::TextSerializer().Serialize(families);
}

}  // namespace cantle::metrics
