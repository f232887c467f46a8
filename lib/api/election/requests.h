// The requests of an election, for the C++ and C interfaces. The leader is the holder of a lock.
// Threads: the loop's.
#pragma once

#include "lib/api/cantle/election.h"
#include "lib/api/session.h"
#include "lib/common/io/task.h"

namespace cantle::api {

constexpr Duration kElectionRetryPause{200};

// The errors after which an election goes on.
constexpr bool is_outage(ErrorCode code) {
  return code == ErrorCode::unavailable || code == ErrorCode::overloaded || code == ErrorCode::outcome_unknown;
}

// As Session::lock(), but observers can read the token, and an outage does not end the wait.
io::Task<Result<Grant>> campaign(Session& session, std::shared_ptr<const std::atomic<bool>> cancelled, uint64_t id,
                                 std::string table, Key key, LockOptions options);

using NextLeader = Result<std::optional<Leader>>;

// Returns a leader whose token is not `known`, or nothing after `wait`. It reports an outage only if `wait` is 0.
io::Task<NextLeader> next_leader(Session& session, std::string table, Key key, Version known, Duration wait);

}  // namespace cantle::api
