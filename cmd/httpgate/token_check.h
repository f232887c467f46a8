// TokenCheck: asks the partition servers whether a token is a secret of this cluster, which a web page cannot know.
//
// That a request succeeds does not show this: an open cluster accepts any token. So a server is greeted with the token
// and without it, and must know the caller only in the first case.
//
// Threads: the loop's. Ownership: no callback runs after destruction.
#pragma once

#include <functional>
#include <set>

#include "lib/common/coord/timers.h"
#include "lib/common/io/task.h"
#include "lib/gateway/sessions.h"

namespace cantle::httpgate {

class TokenCheck {
 public:
  using Done = std::function<void(const base::Result<bool>&)>;

  TokenCheck(io::Loop& loop, gateway::Discovery discovery) : loop_(loop), discovery_(std::move(discovery)) {}

  // May call `done` at once. unavailable: no server answered in time.
  void is_secret(const std::string& token, base::Duration timeout, const Done& done);

 private:
  io::Task<std::string_view> test_token(io::Address server, std::string token, base::Duration timeout);
  io::Task<bool> knows_caller(io::Address server, std::string token, base::Duration timeout);

  io::Loop& loop_;
  const gateway::Discovery discovery_;
  std::set<base::Sha256> secrets_;  // a revoked token may stay, because the servers check it with every request
  coord::LoopTimers timers_{loop_};
  io::Tasks tasks_;
};

}  // namespace cantle::httpgate
