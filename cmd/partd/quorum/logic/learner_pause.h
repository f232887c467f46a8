// A new replica can log blocks faster than its index applies them. If it then became the leader, it would refuse reads
// for a time that grows with the partition. So it turns its leader away whenever its memtable is full.
//
// Blocks that are already in flight are still appended. Voters never pause, because commits may depend on them.
#pragma once

#include <utility>

#include "cmd/partd/quorum/logic/quorum_replica.h"

namespace cantle::proto::quorum {

// Turns a learner's positive answer into a refusal. `visible` returns the LSN that reads would see.
template <class Visible>
void pause_lagging_learner(const QuorumReplica& replica, const model::AssignmentId& self, const Visible& visible,
                           ReplicaEffect& effect) {
  constexpr const char* kReason = "its index is catching up with its log";
  const auto lags = [&] {
    const auto* record = replica.election().government();
    return record != nullptr && model::find_voter(record->voters, self) == nullptr &&
           visible() < replica.log().commit();
  };
  if (auto* ack = std::get_if<SendAck>(&effect); ack != nullptr && ack->error.empty() && lags()) ack->error = kReason;
  if (auto* open = std::get_if<AnswerOpen>(&effect);
      open != nullptr && open->reply && open->reply->refused.value == 0 && lags())
    open->reply = base::fail(base::Code::overloaded, kReason);
}

}  // namespace cantle::proto::quorum
