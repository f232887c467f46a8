// A replica that catches up can log blocks faster than its index applies them. If it then became the leader, it would
// refuse reads for a time that grows with what it had missed. So while its memtable is full:
//
//   * A learner refuses its leader's stream. Blocks that are already in flight are still appended.
//   * A voter acknowledges with the LSN that it has applied as its commit LSN. Only the leader knows whether commits
//     depend on this voter; if they do not, it delays the catch-up (PeerSync).
#pragma once

#include <algorithm>

#include "cmd/partd/quorum/logic/quorum_replica.h"

namespace cantle::proto::quorum {

// Changes a follower's positive answer if its index lags. `visible` returns the LSN that reads would see.
template <class Visible>
void report_index_lag(const QuorumReplica& replica, const model::AssignmentId& self, const Visible& visible,
                      ReplicaEffect& effect) {
  constexpr const char* kReason = "its index is catching up with its log";
  const auto lags = [&] { return visible() < replica.log().commit(); };
  const auto is_learner = [&] {
    const auto* record = replica.election().government();
    return record != nullptr && model::find_voter(record->voters, self) == nullptr;
  };
  if (auto* ack = std::get_if<SendAck>(&effect); ack != nullptr && ack->error.empty() && lags()) {
    ack->commit = std::min(ack->commit, std::max(visible(), model::Lsn{1}));  // 0 would mean that it is not known
    if (is_learner()) ack->error = kReason;
  }
  if (auto* open = std::get_if<AnswerOpen>(&effect);
      open != nullptr && open->reply && open->reply->refused.value == 0 && lags() && is_learner())
    open->reply = base::fail(base::Code::overloaded, kReason);
}

}  // namespace cantle::proto::quorum
