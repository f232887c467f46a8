// The requests of an election, for the C++ and C interfaces. The leader is the holder of a lock.
// Threads: the loop's.
#pragma once

#include "lib/api/cantle/election.h"
#include "lib/api/session.h"

namespace cantle::api {

constexpr Duration kElectionRetryPause{200};

// The errors after which an election goes on.
constexpr bool is_outage(ErrorCode code) {
  return code == ErrorCode::unavailable || code == ErrorCode::overloaded || code == ErrorCode::outcome_unknown;
}

// As Session::lock(), but observers can read the token, and an outage does not end the wait.
void campaign(Session& session, const std::shared_ptr<const std::atomic<bool>>& cancelled, uint64_t id,
              const std::string& table, const Key& key, const LockOptions& options, const Callback<Grant>& done);

// Returns a leader whose token is not `known`, or nothing after `wait`. It reports an outage only if `wait` is 0.
void next_leader(Session& session, std::string table, Key key, Version known, Duration wait,
                 Callback<std::optional<Leader>> done);

}  // namespace cantle::api
