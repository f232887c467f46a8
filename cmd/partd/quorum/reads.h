// Reads: client gets and scans at each consistency level.
//
// A linearizable read is answered only if the lease still holds after it was read, by the clock then (S7).
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "cmd/partd/engine/engine.h"
#include "cmd/partd/quorum/lock_waits.h"
#include "cmd/partd/quorum/router.h"
#include "cmd/partd/quorum/writes.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partd::quorum {

// Where a scan may read now. `may_answer`, where it is set, says whether what was read may be answered.
struct ScanPlace {
  model::PartitionId log;
  model::Interval interval;  // the partition's, up to a stuck lock
  model::TxnSeq txnseq;
  std::function<base::Status()> may_answer;
  std::optional<uint64_t> lag_ms;
  model::Epoch epoch{};  // if this server leads
  // For a brief scan: an LSN at which its range has no write lock.
  std::optional<model::Lsn> unlocked_at{};
};

class Reads {
 public:
  Reads(io::Loop& loop, store::Engine& engine, const QuorumHooks& hooks, const proto::QuorumTables& tables,
        const ReplicaSet& replicas, Router& router, LockWaits& waits, Writes& writes)
      : loop_(loop),
        engine_(engine),
        hooks_(hooks),
        tables_(tables),
        replicas_(replicas),
        router_(router),
        waits_(waits),
        writes_(writes) {}

  // `as_of` is the time by which records expire, if not the current one.
  void get(wire::GetView request, std::string_view params, rpc::Responder responder, base::WallMs as_of = 0);
  // What a scan page has already done at a partition, before it had to wait.
  struct ScanWait {
    model::PartitionId partition;
    base::Instant deadline;
    base::Instant cut_at{};  // from then on, the page ends before its first lock
    std::optional<proto::quorum::Priority> priority{};
    bool reserved = false;
    std::optional<std::vector<proto::quorum::Blocker>> locks{};  // found on arrival; it does not wait for later ones
    bool has_all_locks = true;
  };
  // `range` is what is left of the scan.
  void scan(const model::ScanRequest& request, const proto::quorum::KeyRange& range, std::string_view params,
            rpc::Responder responder, const std::function<void(const ScanPlace&, rpc::Responder)>& here,
            std::optional<ScanWait> wait = std::nullopt);
  // The committed write locks in the range, in key order, up to the first of a large transaction.
  std::vector<proto::quorum::Blocker> write_locks(const model::PartitionId& partition,
                                                  const proto::quorum::KeyRange& range) const;
  base::Status may_read(const Replica& r, base::Instant now) const;
  // overloaded: the replica is a standby's, and its mirror has applied only part of the primary's changes.
  base::Status require_instant(const Replica& r) const;
  // What is seen here, as the children of a split will count it, too.
  model::Lsn visible(const Replica& r) const;

 private:
  void refuse_read(const Replica& r, const base::Error& error, const ClientCall& call, const rpc::Responder& responder);
  bool waits_for_lock(const Replica& r, const wire::GetView& request, std::string_view params,
                      const rpc::Responder& responder, base::WallMs as_of);
  std::optional<LockWait> reserve(const Replica& r, const model::Reservation& reservation,
                                  const proto::quorum::KeyRange& range, ScanWait& wait);
  std::optional<LockWait> lock_in_page(const model::ScanRequest& request, const proto::quorum::KeyRange& range,
                                       ScanWait& wait, model::Interval& page) const;
  // May this replica answer at that level? A lag: it is not the leader that says so.
  base::Result<std::optional<uint64_t>> may_answer(const Replica& r, model::Level level, uint64_t session);
  struct Answering {
    model::AssignmentId replica;
    bool linearizable = false;
    model::Lsn lsn;  // seen before it was read
    std::optional<uint64_t> lag_ms;
    rpc::Responder responder;
    base::WallMs as_of = 0;
    bool flush = false;  // so that the client can continue while the rest of a batch is answered
  };
  void get_from_disk(Answering&& a, const model::PartitionId& partition, std::string_view key, std::string_view params);
  static void answer_absent(const Answering& a);
  void answer_expired(const Answering& a, const std::string& table, const model::RowVersion& row,
                      std::string_view params, base::WallMs as_of);
  template <class Record>  // as one of the store's reads gives it
  void answer_get(const Answering& a, const Replica* r, std::string_view key, std::string_view params,
                  const base::Result<std::optional<Record>>& found);

  io::Loop& loop_;
  store::Engine& engine_;
  const QuorumHooks& hooks_;
  const proto::QuorumTables& tables_;
  const ReplicaSet& replicas_;
  Router& router_;
  LockWaits& waits_;
  Writes& writes_;
  std::string answer_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum
