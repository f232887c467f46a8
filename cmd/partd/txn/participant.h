// Participant: runs the steps of transactions (cmd/partd/txn/logic/evaluate.h) on the partitions that this server
// leads.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "cmd/partd/quorum.h"
#include "cmd/partd/quorum/logic/claims.h"
#include "cmd/partd/txn/lock_reports.h"
#include "cmd/partd/txn/logic/evaluate.h"
#include "cmd/partd/txn/logic/waiting_marks.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::partd::txn {

constexpr base::Duration kLockWaitMost = std::chrono::seconds(1);  // on fast disks and links
constexpr uint64_t kTxnEntryBytesMax = uint64_t{64} << 20;         // of all replicas on a server
constexpr const char* kPausedForMark = "paused";                   // the detail of UNAVAILABLE after refuse_prepares()

using PartDone = std::function<void(base::Result<model::TxnPartReply>)>;

enum class Action : uint8_t { look_up, prepare, decide, resolve, forget, read };

struct Job {
  Action action = Action::read;
  model::AssignmentId replica{};
  std::optional<model::Epoch> epoch{};  // fail unless the replica still leads in this epoch
  model::TxnPartRequest request{};
  proto::txn::Sequence sequence{};
  proto::quorum::Claim claim{};
  int64_t cause = 0;                                // decide
  std::vector<model::TxnKey> home_locks{};          // decide, if the home was prepared
  std::vector<proto::txn::DecisionId> decisions{};  // forget
  base::Instant deadline{};
  PartDone done{};                      // may be called from inside the write path
  ValueBudget::Hold* values = nullptr;  // set if `done` keeps the reply; `done` must keep this alive
};

// Of its gets, and of the record that failed a check.
size_t value_bytes(const model::TxnPartReply& reply);

// When a step stops waiting for locks. Its attempt then releases the locks that it holds elsewhere. `r` may be null.
base::Instant lock_wait_deadline(const Job& job, const quorum::Replica* r, base::Instant now);

class Participant {
 public:
  using AskToYield = std::function<void(const model::TxnEntry& lock)>;
  using IsWatched = std::function<bool(const model::PartitionId&, std::string_view routing_key)>;
  // Without `large_locks`, only this server's own locks limit large transactions.
  Participant(io::Loop& loop, store::Engine& engine, const QuorumRequests& quorum, AskToYield ask_to_yield,
              const LockReports* large_locks = nullptr)
      : loop_(loop),
        engine_(engine),
        quorum_(quorum),
        own_locks_(loop, engine.txn_entries(), quorum.router.self()),
        large_locks_(large_locks != nullptr ? *large_locks : own_locks_),
        ask_to_yield_(std::move(ask_to_yield)) {}

  // Lowers the limit on the locks and decisions of ordinary transactions.
  void limit_locks(uint64_t bytes) { entry_bytes_max_ = std::min(entry_bytes_max_, bytes); }
  // While this is on, a lack of memory may be another large transaction's doing.
  void set_competing_uploads(bool on) { competing_uploads_ = on; }
  // A watcher sees a transaction's write when its key is unlocked, so such an unlock does not wait for other writes.
  void set_is_watched(IsWatched fn) { is_watched_ = std::move(fn); }
  bool large_locks_exceed(uint64_t bytes) const;  // on this server
  void run(Job&& job);
  // Makes a step wait, or fails it at once if it must give way. It also fails on a stuck lock: while it waited, its own
  // locks would block requests that do not need that key.
  void wait_or_fail(const model::TxnPartRequest& request, const model::PartitionId& partition, quorum::LockWait wait,
                    bool gives_way);
  // The attempt's steps give way to older transactions from now on, including a step that is still on its way here.
  void stop_queueing(const model::PartitionId& partition, const model::AttemptId& attempt);

  // Committed ones in `keys`, or any uncommitted one.
  bool has_write_locks(const model::PartitionId& partition, const model::Interval& keys) const;
  bool has_large_locks(const model::PartitionId& partition, const model::Interval& keys) const;
  proto::txn::WaitingMarks& waiting_marks() { return waiting_marks_; }
  void refuse_prepares(const model::PartitionId& partition, base::Instant until);
  // Adds no lock or decision to the table for model::kTxnDrainTime.
  void drain(const model::TableUuid& table);

 private:
  struct Running;
  using RunningPtr = std::shared_ptr<Running>;
  void step(const RunningPtr& running);
  base::Status admit(const quorum::Replica& r, const Job& job) const;
  base::Status check_lock_space(const quorum::Replica& r, const std::string& key) const;
  base::Status admit_large(const model::TxnPartRequest& prepare) const;
  // Charges the values that a step returns to the memory budget, or fails it without any effect.
  proto::txn::Evaluation within_memory(Running& running, const auto& evaluate) const;
  proto::txn::Evaluation resolve(const Running& running, const proto::txn::Slot& slot) const;
  bool refuses_prepares(const model::PartitionId& partition) const;
  bool is_drained(const model::TableUuid& table) const;
  proto::txn::Evaluation evaluate(const Running& running, const proto::txn::Slot& slot) const;
  void reserve_keys(const RunningPtr& running);
  RunningPtr older_waiter(const Running& asking, std::string_view key, bool exclusive) const;
  std::optional<proto::quorum::Blocker> queue_behind(const Running& asking, const proto::quorum::Judge& judge) const;
  std::optional<proto::quorum::Blocker> older_reservation(const Running& running) const;
  std::optional<proto::quorum::Blocker> take_reservation(const Running& running, const quorum::Replica& r);
  void read(const RunningPtr& running, const quorum::Replica& r);
  void evaluated(const RunningPtr& running);

  io::Loop& loop_;
  store::Engine& engine_;
  QuorumRequests quorum_;
  const LockLimit own_locks_;  // the default for large_locks_
  const LockLimit& large_locks_;
  AskToYield ask_to_yield_;
  IsWatched is_watched_ = [](const model::PartitionId&, std::string_view) { return false; };
  uint64_t entry_bytes_max_ = kTxnEntryBytesMax;
  std::set<model::AttemptId> yielding_;
  std::deque<model::AttemptId> yielding_order_;
  std::unordered_map<model::PartitionId, base::Instant> quiet_until_;
  std::map<model::TableUuid, base::Instant> drained_until_;
  std::unordered_map<model::PartitionId, std::vector<std::weak_ptr<Running>>> reservers_;
  proto::txn::WaitingMarks waiting_marks_;
  bool competing_uploads_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::txn
