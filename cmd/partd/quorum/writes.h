// Writes: client writes, from the request to the reply.
//
//   write()          the leader offers a log position; the write is evaluated there and encoded into a batch
//   flush()          once per loop turn, leaders close their batches unless GroupCommit or SyncRounds delays them
//   perform(Build)   the batch becomes a block of the local log, which Pipes sends to the followers
//   perform(Commit)  a majority has the block; the store makes it visible
//   perform(Reply)   the client is answered
//
// A write that gets no position at once is decoded again by admit_waiting(). Either way, writes are evaluated in log
// order (cmd/partd/quorum/logic/quorum_judge.h).
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "cmd/partd/quorum/cold_writes.h"
#include "cmd/partd/quorum/lock_waits.h"
#include "cmd/partd/quorum/log_writer.h"
#include "cmd/partd/quorum/logic/quorum_judge.h"
#include "cmd/partd/quorum/router.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partd::quorum {

constexpr size_t kQuorumRequestsMax = 65536;  // of clients, not answered yet

// A use of the log other than a client's write, such as a step of a transaction. It is never forwarded.
struct LogStep {
  struct Outcome {
    std::span<const model::RecordView> records;  // from Judge::append()
    model::Lsn after;                            // without records: what the result depends on
    bool repeat = false;                         // the result is that of a write up to `after`
  };
  size_t bytes = 0;
  base::Instant deadline{};
  std::function<Outcome(proto::quorum::Judge&, const proto::quorum::WriteSlot&)> evaluate{};
  // ok: the result is final. outcome_unknown: the records may still commit. Any other error: they never will.
  // Must not call Writes.
  std::function<void(base::Status)> done{};
  bool background = false;  // no client waits for it, so its block may wait for other writes
};

class Writes {
 public:
  Writes(io::Loop& loop, store::Engine& engine, const QuorumHooks& hooks, const proto::QuorumTables& tables,
         ReplicaSet& replicas, LogWriter& log, Router& router, LockWaits& waits)
      : loop_(loop),
        engine_(engine),
        hooks_(hooks),
        tables_(tables),
        replicas_(replicas),
        log_(log),
        router_(router),
        waits_(waits) {
    log_.on_synced([this] { close_batches(); });
    waits_.on_wait([this] { flush_delayed(); });
  }

  void write(wire::WriteRequest& request, std::string_view method, rpc::Responder responder, bool loaded = false);
  void retry(Held held);
  void submit(Replica& r, LogStep step);
  // While held, writes and steps wait outside the log. Those that have a position are appended first.
  void hold(Replica& r, bool held);
  // Up to date with what the store shows.
  proto::quorum::Judge& judge(const Replica& r);
  // Evaluates the queued writes for which the leader now has room.
  void admit_waiting(Replica& r, Out& out);
  // Called when a flush leaves a batch open. Its replica then needs a tick within kHoldMost.
  void on_batch_delayed(std::function<void()> fn) { on_batch_delayed_ = std::move(fn); }
  void forget(const Replica& r) { batching_[r].reset(); }
  bool idle() const { return requests_.empty() && cold_.empty(); }
  uint64_t expired() const { return expired_; }  // committed deletes of expired records

  void perform(Replica& r, proto::quorum::Build& e);
  void perform(Replica& r, proto::quorum::Commit& e);
  void perform(Replica& r, proto::quorum::Reply& e);

 private:
  struct Request {
    rpc::Responder responder;
    std::string_view method;
    model::TxnSeq txnseq;
    base::Duration timeout{};
    bool hop = false;
    std::string params;  // needed if the write is queued, or forwarded after a leader change
    const model::KeyMapping* mapping = nullptr;
    uint64_t ttl_ms = 0;
    // What it came to, once it was judged; the answer, when all that this rests on is committed.
    std::variant<std::monostate, model::WriteOutcome, base::Error> verdict;
    bool repeat = false;
    std::optional<base::WallMs> expires_ms;  // for the reply
    size_t operations = 0, expired = 0;
    base::Instant deadline{};
    std::optional<proto::quorum::Blocker> blocker;
    std::shared_ptr<LogStep> step;  // if set, `verdict` is an error or nothing, and the rest is unused
  };
  struct Batch {
    model::Epoch epoch;
    proto::quorum::BatchId id = 0;
    std::string payload;
  };
  struct Batching {
    explicit Batching(proto::quorum::CommittedState state) : judge(std::move(state)) {}
    std::vector<Batch> batches;  // not built yet, oldest first
    bool flush_planned = false, close_planned = false, held = false, delayed = false;
    proto::quorum::Judge judge;
  };

  Batching& batching(const Replica& r);
  void repair_and_retry(const Replica& r, const Request& request);
  bool waits_for_disk(const Replica& r, const wire::WriteRequest& request, std::string_view method,
                      const rpc::Responder& responder);
  void wait_for_lock(const Replica& r, Request& request);
  void update_throttle(Replica& r);
  proto::quorum::Judged gather_step(const Replica& r, const proto::quorum::WriteSlot& slot);
  proto::quorum::Judged add_to_batch(const Replica& r, const proto::quorum::WriteSlot& slot,
                                     std::span<const model::RecordView> records);
  proto::quorum::Judged gather(const Replica& r, const wire::WriteRequest& write, const proto::quorum::WriteSlot& slot);
  void flush_soon(Replica& r);
  void flush_delayed();
  void plan_flush();
  void flush();
  void close_batches();

  io::Loop& loop_;
  store::Engine& engine_;
  const QuorumHooks& hooks_;
  const proto::QuorumTables& tables_;
  ReplicaSet& replicas_;
  LogWriter& log_;
  Router& router_;
  LockWaits& waits_;
  ColdWrites cold_{engine_};
  proto::quorum::SlotMap<Request> requests_;
  PerReplica<Batching> batching_;
  // The work of the next flush().
  std::vector<model::PartitionId> to_wake_;
  std::vector<ReplicaHandle> to_admit_, to_close_;
  std::vector<ReplicaHandle> delayed_;  // with background steps in their open batches
  bool flush_planned_ = false;
  std::function<void()> on_batch_delayed_ = [] {};
  std::string answer_;
  uint64_t expired_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum
