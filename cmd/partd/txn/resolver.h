// Resolver: finishes the committed transactions whose home this server leads. It resolves the locks that a decision
// lists, and deletes the decision once every participant has confirmed.
#pragma once

#include <map>
#include <vector>

#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/txn/peer_calls.h"

namespace cantle::partd::txn {

class Resolver {
 public:
  Resolver(io::Loop& loop, const store::TxnEntries& entries, const QuorumRequests& quorum, Participant& participant,
           PeerCalls& calls)
      : loop_(loop), entries_(entries), quorum_(quorum), participant_(participant), calls_(calls) {}

  // For a decision that has just been committed.
  void begin(const model::AttemptId& attempt, std::vector<model::TxnKey> locks);
  bool is_busy(const model::AttemptId& attempt) const {
    const auto found = work_.find(attempt);
    return found != work_.end() && found->second.busy;
  }
  // Takes over the decisions of earlier leaders, retries, and deletes finished decisions in batches.
  void tick();

 private:
  struct Work {
    std::vector<model::TxnKey> left;  // neither confirmed nor being resolved
    bool busy = false;                // a resolve or forget is in progress
    uint64_t seen = 0;                // the last tick that found its decision
  };
  void resolve(const model::AttemptId& attempt, Work& work);
  void forget(const quorum::Replica& r, std::vector<proto::txn::DecisionId> decisions);

  io::Loop& loop_;
  const store::TxnEntries& entries_;
  QuorumRequests quorum_;
  Participant& participant_;
  PeerCalls& calls_;
  std::map<model::AttemptId, Work> work_;
  uint64_t ticks_ = 0;
};

}  // namespace cantle::partd::txn
