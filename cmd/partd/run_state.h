// RunState: whether the server is ready, draining, fit or has failed.
#pragma once

#include <functional>
#include <utility>

#include "cmd/partd/health/logic/monitor.h"
#include "lib/common/base/log.h"
#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::partd {

class RunState {
 public:
  RunState(base::Instant began, uint64_t id) : began_(began), id_(id) {}

  uint64_t id() const { return id_; }  // random; see coord::DirRun
  base::Instant began() const { return began_; }
  bool ready() const { return ready_; }
  void set_ready() { ready_ = true; }
  bool draining() const { return draining_; }
  void set_draining(bool on) { draining_ = on; }

  // The verdict as last published. Only Health sets it and feeds the monitor.
  const model::ServerVerdict& verdict() const { return verdict_; }
  void set_verdict(const model::ServerVerdict& verdict) { verdict_ = verdict; }
  proto::health::Monitor& health() { return health_; }
  const proto::health::Monitor& health() const { return health_; }
  const proto::health::ClusterClock& clock() const { return health_.clock(); }

  bool failed() const { return failed_; }
  void on_fail(std::function<void(base::Error)> fn) { on_fail_ = std::move(fn); }
  // Ends the process. Only the first error is reported.
  void fail(base::Error error) {
    if (std::exchange(failed_, true)) return;
    base::log(base::Level::fatal, "partd", {{"error", to_string(error)}});
    if (on_fail_) on_fail_(std::move(error));
  }

 private:
  base::Instant began_;
  uint64_t id_;
  std::function<void(base::Error)> on_fail_;
  proto::health::Monitor health_;
  model::ServerVerdict verdict_{model::ClockState::unconfirmed};
  bool ready_ = false, draining_ = false, failed_ = false;
};

}  // namespace cantle::partd
