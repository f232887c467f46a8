// What each step of a transaction does at the leader of one partition. See lib/design/transactions.md.
//
// Steps that append are evaluated at the end of the log, like plain writes (quorum_judge.h). A reply is valid once the
// step's records are committed; without records, once `after` is committed and if the leader has its lease.
//
// Deadlocks: a transaction that holds locks waits only for younger ones. If it meets an older one, it fails with
// conflict and is retried with its original start time, so it eventually becomes the oldest.
//
// A transaction that only writes queues instead: it also waits for older ones. So a holder of locks that waits for a
// younger transaction asks it to yield, that is, to follow the first rule for the rest of its attempt. The youngest
// member of any cycle is asked, and fails. If that message is lost, the waits end at their deadline.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_judge.h"
#include "lib/common/model/horizon.h"
#include "lib/common/model/messages/txn_peer_messages.h"

namespace cantle::proto::txn {

struct Evaluation {
  base::Result<model::TxnPartReply> reply{};
  std::vector<model::RecordView> records{};  // valid until the next call of the judge
  model::Lsn after{};
  bool repeat = false;                        // the reply is that of an earlier request, which may be uncommitted
  std::optional<quorum::Blocker> blocker{};   // evaluate again when this is gone
  std::optional<quorum::Blocker> conflict{};  // what the request had to give way to
  std::string damaged{};                      // the key whose record could not be read
  std::vector<model::RowVersion> expired{};   // read(): delete these and read again
};

struct Slot {
  quorum::Judge& judge;
  model::Epoch epoch;
  model::Lsn first;
};

// The client's identity of a transaction; zeros if it has none.
struct Sequence {
  uint64_t client = 0, series = 0, age_ms = 0;
};

// If the transaction has an outcome already, `result.repeat` is set or, if it was refused, this fails with
// condition_failed. The detail is then the `cause` that decide() recorded, if any.
Evaluation look_up(const Slot& slot, const Sequence& sequence);

// Evaluates the checks and gets, and locks the keys. Fails with conflict if `is_wanted` says that a lock would further
// delay a waiting request, which could otherwise wait forever.
Evaluation prepare(const Slot& slot, const model::TxnPartRequest& request,
                   const std::function<bool(std::string_view key, bool exclusive)>& is_wanted);

// At the home: evaluates the checks, and appends the writes and a decision that lists `request.locks`. Without
// `request.commit`, the transaction has failed: this only evaluates the checks and records the failure, with `cause`
// (lib/common/model/txn_failure.h) if they hold.
Evaluation decide(const Slot& slot, const model::TxnPartRequest& request, const Sequence& sequence, int64_t cause = 0);

// At a home that has been prepared: applies and removes its locks `own`, and appends a decision that lists
// `request.locks`.
Evaluation decide_prepared(const Slot& slot, const model::TxnPartRequest& request, const Sequence& sequence,
                           const std::vector<model::TxnKey>& own);

// Removes the locks that still have the given versions, and on commit applies their writes.
Evaluation resolve(const Slot& slot, const model::TxnPartRequest& request);

// Removes decisions whose locks are all resolved.
struct DecisionId {
  std::string key;
  model::AttemptId attempt;
};
Evaluation forget(const Slot& slot, const std::vector<DecisionId>& decisions);

// Evaluates checks and gets against what is committed. `now` is the time by which records expire.
Evaluation read(const quorum::Judge& judge, model::Epoch epoch, const model::TxnPartRequest& request, base::WallMs now);

// True if waiting for the lock could deadlock.
bool must_give_way(const model::TxnPartRequest& request, const model::TxnEntry& lock);
// True if the request waits for the lock, and the lock's holder might queue behind the request.
bool must_ask_to_yield(const model::TxnPartRequest& request, const model::TxnEntry& lock);
// What to wait for until reads find the key unlocked: a lock, or the commit of its removal.
std::optional<quorum::Blocker> until_unlocked(const quorum::Judge& judge, const std::string& key);

// Those of `locks` that are in `listed`, and the others.
std::pair<std::vector<model::TxnKey>, std::vector<model::TxnKey>> split_locks(const std::vector<model::TxnKey>& locks,
                                                                              const std::vector<model::TxnKey>& listed);

// At the home, under the lease: what became of an attempt. `decision` is the committed one, if any.
model::TxnPartReply status(const quorum::Judge& judge, const model::TxnPartRequest& request, bool running,
                           const model::TxnEntry* decision);

}  // namespace cantle::proto::txn
