#include "lib/common/metrics/requests.h"

#include "lib/common/base/log.h"

namespace cantle::metrics {
namespace {

template <class Map>
auto find_or_insert(Map& map, std::string_view key) {
  const auto found = map.find(key);
  return found != map.end() ? found : map.try_emplace(std::string(key)).first;
}

}  // namespace

void Requests::record(const Request& request, base::Instant now) {
  if (last_ == methods_.end() || last_->first != request.method) last_ = find_or_insert(methods_, request.method);
  auto& method = last_->second;
  method.durations.add(request.took);
  if (!request.error.empty()) find_or_insert(method.errors, request.error)->second++;
  if (request.took < slow_after_ || slow_after_.count() == 0 || !slow_methods_.contains(request.method)) return;
  slow_++;
  if (!method.gate.open(now)) return;
  base::log(base::Level::notice, "slow-request",
            {{"method", request.method},
             {"ms", base::to_ms(request.took)},
             {"result", request.error.empty() ? "OK" : request.error},
             {"table", request.table},
             {"partition", request.partition.none() ? "" : to_string(request.partition)},
             {"peer", request.peer},
             {"missed", method.gate.take_missed()}});
}

void Requests::collect(Scrape& scrape) const {
  // Export the main methods before their first request: rate() cannot see the increase that creates a series.
  for (const auto name : slow_methods_)
    scrape.add("cantle_request_duration_seconds", base::Histogram{}, {std::string(name)});
  for (const auto& [name, method] : methods_) {
    scrape.add("cantle_request_duration_seconds", method.durations, {name});
    for (const auto& [code, count] : method.errors) scrape.add("cantle_request_errors_total", count, {name, code});
  }
  if (!slow_methods_.empty()) scrape.add("cantle_slow_requests_total", slow_);
}

}  // namespace cantle::metrics
