// ChangeBatcher: commits what many replicas of a table report, such as MARK_AVAILABLE, in few transactions.
//
// Every transaction makes all servers install a new map. So an operation waits up to kWait while more are expected,
// and one transaction per table is in flight. Nothing is retried: the caller reports again until the map shows it.
// At most one operation per replica is queued.
//
// Threads: the loop's. Ownership: `submit` must not call back after this is destroyed.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/common/io/timer.h"
#include "lib/common/model/map/operation.h"

namespace cantle::partd {

class ChangeBatcher {
 public:
  static constexpr base::Duration kWait = std::chrono::milliseconds(500);
  using Submit = std::function<void(const std::string& table, std::vector<model::Operation> operations,
                                    std::function<void()> done)>;

  ChangeBatcher(io::Loop& loop, Submit submit);
  void add(const std::string& table, const model::AssignmentId& replica, model::Operation operation, bool more);

 private:
  struct Batch {
    std::map<model::AssignmentId, model::Operation> queued;
    std::set<model::AssignmentId> in_flight;
    base::Instant due;
  };
  void submit_due();
  void submit(const std::string& table, Batch& batch);

  io::Loop& loop_;
  Submit submit_;
  std::map<std::string, Batch> batches_;
  io::Timer timer_;
};

}  // namespace cantle::partd
