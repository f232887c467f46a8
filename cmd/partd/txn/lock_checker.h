// LockChecker: asks the home about each lock that has been held for a while on a partition that this server leads, and
// resolves the lock if its transaction has ended. So no lock outlives its transaction, whoever crashes.
//
// Transactions are slow when servers are overloaded, and the questions must not add to that. So they become rarer while
// the answer is "pending", both for each transaction and for each coordinating server.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/txn/logic/status_pacer.h"
#include "cmd/partd/txn/peer_calls.h"
#include "lib/common/base/backoff.h"

namespace cantle::partd::txn {

constexpr base::Duration kLockCheckAfter = std::chrono::milliseconds(200);
constexpr base::Duration kLockCheckDelayMax = std::chrono::seconds(1);
constexpr base::Duration kLockOld = std::chrono::seconds(35);  // no attempt runs that long; status reports it

class LockChecker {
 public:
  LockChecker(io::Loop& loop, const store::TxnEntries& entries, const QuorumRequests& quorum, PeerCalls& calls)
      : loop_(loop), entries_(entries), quorum_(quorum), calls_(calls) {}

  void tick();
  void report(model::StatusReply& reply) const;

 private:
  // The locks of one attempt on one partition. Those of a large transaction are all under the zero ID.
  using Id = std::pair<model::PartitionId, model::AttemptId>;
  struct Watched {
    base::Instant since{}, check_at{};
    std::string table{};
    model::TxnKey home{};
    model::PartitionId partition{};
    bool busy = false;
    bool releasing = false;   // its spans
    bool unanswered = false;  // the last status request failed
    uint64_t seen = 0;        // the last tick that found it
    base::Backoff delay{2 * kLockCheckAfter, kLockCheckDelayMax};
  };
  struct Due {
    void add(const quorum::Replica& r, const std::string& key, const model::TxnEntry& lock);

    std::vector<model::TxnKey> locks;
    size_t count = 0;
    model::PartitionId partition;  // of the last lock
  };
  std::map<Id, Due> find_due();
  model::ServerId coordinator_of(const model::TxnKey& home) const;  // empty if it is this server, or unknown
  void check(const Id& id, const Due& due, const model::ServerId& coordinator);

  io::Loop& loop_;
  const store::TxnEntries& entries_;
  QuorumRequests quorum_;
  PeerCalls& calls_;
  std::map<Id, Watched> watched_;
  StatusPacer pacer_{kLockCheckAfter};
  uint64_t ticks_ = 0, checks_ = 0;
  base::Instant search_at_{};
};

}  // namespace cantle::partd::txn
