// What the reads of one instant have in common: which reads they are, and their time limit. Internal to lib/client.
#pragma once

#include <algorithm>
#include <string>

#include "lib/client/client.h"
#include "lib/client/scan/logic/instant_plan.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/task.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::client {

// The time limit of a read that takes several steps.
class ReadDeadline {
 public:
  // A timeout of 0 selects the client's default. The read waits for its turn to take snapshots for `patience` timeouts.
  ReadDeadline(Client& client, base::Duration timeout, int patience = 1)
      : loop_(&client.loop()),
        timeout_(timeout.count() > 0 ? timeout : client.default_timeout()),
        end_(loop_->refresh_now() + timeout_),
        queue_end_(loop_->now() + timeout_ * patience) {}

  base::Duration timeout() const { return timeout_; }
  bool passed() const { return loop_->now() >= end_; }
  bool may_queue() const { return loop_->now() < queue_end_; }
  // Whether a read that has delivered nothing starts again after this error.
  bool allows_restart(const base::Error& error) const {
    return error.code == base::Code::snapshot_too_old && !passed();
  }
  // A late step still gets enough time to succeed.
  base::Duration left() const { return std::max(end_ - loop_->now(), timeout_ / 4); }

 private:
  io::Loop* loop_;
  base::Duration timeout_;
  base::Instant end_, queue_end_;
};

bool reads_one_instant(const model::Metadata& map, model::Level level);

// Returns the table's map, at once if it is cached. It retries, because without a map nobody knows whether a read needs
// one instant.
io::Task<MapPtr> table_map(Client& client, std::string table, ReadDeadline deadline);

// Continues from the loop. A task awaits it before it returns a result that needed no request, so that `done` is not
// called from inside the call.
inline auto return_to_loop(Client& client) {
  return io::wait([&client](const io::Wake& wake) { client.defer(wake); });
}

// The client's current map if the table has been created again with another kind of replication; otherwise null. A read
// that was planned by `map` must then start again.
MapPtr map_with_other_replication(const Client& client, const model::Metadata& map);

// `reply` is that of a transaction of checks.
inline InstantPlan::Verdict validation_verdict(const base::Result<model::TxnReply>& reply) {
  if (!reply) return InstantPlan::Verdict::unknown;
  return reply->committed ? InstantPlan::Verdict::unchanged : InstantPlan::Verdict::changed;
}

}  // namespace cantle::client
