// Requests: latency histograms and error counts by method, and the slow-request log.
//
// record() allocates only for the first use of a method or error code, and for a log line.
// Threads: the loop's.
#pragma once

#include <set>

#include "lib/common/io/log_gate.h"
#include "lib/common/metrics/scrape.h"
#include "lib/common/model/ids.h"

namespace cantle::metrics {

struct Request {
  std::string_view method;  // from a fixed set, never a client's text
  base::Duration took;
  std::string_view error = {};  // from a fixed set; empty on success
  // For the log only.
  std::string_view table = {};
  model::PartitionId partition = {};
  std::string_view peer = {};
};

class Requests {
 public:
  // Only `slow_methods` can be logged as slow. Leave out methods that wait by design.
  explicit Requests(std::set<std::string_view> slow_methods) : slow_methods_(std::move(slow_methods)) {}
  Requests(const Requests&) = delete;
  Requests& operator=(const Requests&) = delete;

  void set_slow_ms(uint32_t ms) { slow_after_ = std::chrono::milliseconds(ms); }  // 0: off
  void record(const Request& request, base::Instant now);
  void collect(Scrape& scrape) const;

 private:
  struct Method {
    base::Histogram durations;
    std::map<std::string, uint64_t, std::less<>> errors;
    io::LogGate gate;  // per method, so that slow puts do not hide a slow scan
  };
  using Methods = std::map<std::string, Method, std::less<>>;

  std::set<std::string_view> slow_methods_;
  base::Duration slow_after_{};
  uint64_t slow_ = 0;
  Methods methods_;
  Methods::iterator last_ = methods_.end();  // consecutive requests mostly have the same method
};

}  // namespace cantle::metrics
