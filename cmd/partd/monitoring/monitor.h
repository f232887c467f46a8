// Monitor: partd's metrics, slow-request log, job reports and partition.load method. It only observes the service.
//
// Ownership: destroy it before the service.
#pragma once

#include "cmd/partd/monitoring/job_reports.h"
#include "cmd/partd/monitoring/load_tracker.h"
#include "lib/common/io/timer.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/common/metrics/rpc_monitor.h"

namespace cantle::partd {

class Service;

class Monitor {
 public:
  Monitor(io::Loop& loop, Service& service);

  base::Status start(const metrics::Flags& flags);
  void set_slow_ms(uint32_t ms) { rpc_.set_slow_ms(ms); }

 private:
  std::optional<model::PartitionLoad> describe(const model::PartitionId& partition) const;
  void serve_load(const rpc::Responder& responder);
  void collect(metrics::Scrape& scrape);

  io::Loop& loop_;
  Service& service_;
  LoadTracker load_{std::bind_front(&Monitor::describe, this)};
  io::Timer prune_timer_{loop_, [this] { load_.prune(); }};
  metrics::RpcMonitor rpc_;
  std::optional<JobReports> jobs_;
  metrics::Endpoint endpoint_{loop_, "partd", std::bind_front(&Monitor::collect, this)};
};

}  // namespace cantle::partd
