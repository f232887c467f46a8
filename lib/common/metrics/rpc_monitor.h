// RpcMonitor: records every request that an rpc::Server answers.
//
// Ownership: destroy it before the server. Threads: the loop's.
#pragma once

#include "lib/common/metrics/requests.h"
#include "lib/common/rpc/server.h"

namespace cantle::metrics {

std::set<std::string_view> slow_log_methods();  // reads and writes of records, and those declared with slow_log

class RpcMonitor {
 public:
  // Accounts for a request that a local replica served, and returns the name of its table.
  using PartitionHook = std::function<std::string_view(const rpc::Answered&, base::Duration took)>;

  explicit RpcMonitor(rpc::Server& server, std::set<std::string_view> slow_methods = {}, PartitionHook hook = {});
  ~RpcMonitor();

  void set_slow_ms(uint32_t ms) { requests_.set_slow_ms(ms); }
  void collect(Scrape& scrape) const;

 private:
  void record(const rpc::Answered& answered);

  rpc::Server& server_;
  Requests requests_;
  PartitionHook hook_;
  // The loop's cached time is too coarse, and refreshing it would change the time in the middle of a caller's step.
  base::SystemClock clock_;
};

}  // namespace cantle::metrics
