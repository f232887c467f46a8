// TokenProbe: finds out whether the cluster requires a token, and only then lets the gateway serve other local users.
//
// The servers see the gateway's user, not its caller's. In front of a cluster without credentials, the gateway must
// therefore refuse other users itself. The probe repeats until a server answers, and runs again whenever another user
// is refused, because a reload can turn roles on.
//
// Threads: the loop's. Ownership: at most one per process; no callback runs after destruction.
#pragma once

#include <optional>

#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"
#include "lib/gateway/sessions.h"

namespace cantle::gateway {

class TokenProbe {
 public:
  TokenProbe(io::Loop& loop, Discovery discovery);
  ~TokenProbe();
  TokenProbe(const TokenProbe&) = delete;
  TokenProbe& operator=(const TokenProbe&) = delete;

  // Runs the loop for one attempt. Returns whether a token is required, or nothing if no server answers in time.
  std::optional<bool> run_once();

 private:
  void start();
  io::Task<bool> greet_servers();
  void finish(const base::Result<bool>& requires_token);

  io::Loop& loop_;
  const Discovery discovery_;
  bool running_ = false;
  std::optional<bool> requires_token_;  // by the last attempt
  io::Timer retry_timer_{loop_, [this] { start(); }};
  io::Tasks attempt_;
};

}  // namespace cantle::gateway
