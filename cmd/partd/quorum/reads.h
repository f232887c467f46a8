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
#include "lib/base/lifetime.h"
#include "lib/wire/client_request.h"

namespace cantle::partd::quorum {

// Where a scan may read now. `may_answer`, where it is set, says whether what was read may be answered.
struct ScanPlace {
  model::PartitionId log;
  model::Interval interval;
  model::TxnSeq txnseq;
  std::function<base::Status()> may_answer;
  std::optional<uint64_t> lag_ms;
};

class Reads {
 public:
  Reads(io::Loop& loop, store::Engine& engine, const QuorumHooks& hooks, const proto::QuorumTables& tables,
        const ReplicaSet& replicas, Router& router, LockWaits& waits)
      : loop_(loop),
        engine_(engine),
        hooks_(hooks),
        tables_(tables),
        replicas_(replicas),
        router_(router),
        waits_(waits) {}

  // `as_of` is the time by which records expire, if not the current one.
  void get(wire::GetView request, std::string_view params, rpc::Responder responder, base::WallMs as_of = 0);
  // The write locks that a scan page found on arrival. It does not wait for later ones.
  struct ScanWait {
    model::PartitionId partition;
    std::vector<proto::quorum::Blocker> locks;
    base::Instant deadline;
  };
  void scan(const model::ScanRequest& request, const model::ScanStart& start, std::string_view params,
            rpc::Responder responder, const std::function<void(const ScanPlace&, rpc::Responder)>& here,
            std::optional<ScanWait> wait = std::nullopt);
  base::Status may_read(const Replica& r, base::Instant now) const;
  // What is seen here, as the children of a split will count it, too.
  model::Lsn visible(const Replica& r) const;

 private:
  void refuse_read(const Replica& r, const base::Error& error, const ClientCall& call, const rpc::Responder& responder);
  bool waits_for_lock(const Replica& r, const wire::GetView& request, std::string_view params,
                      const rpc::Responder& responder, base::WallMs as_of);
  ScanWait locks_in_range(const Replica& r, const model::ScanRequest& request, const model::ScanStart& start,
                          base::Instant deadline) const;
  // May this replica answer at that level? A lag: it is not the leader that says so.
  base::Result<std::optional<uint64_t>> may_answer(const Replica& r, model::Level level, uint64_t session);
  struct Answering {
    model::AssignmentId replica;
    bool linearizable = false;
    model::Lsn lsn;  // seen before it was read
    std::optional<uint64_t> lag_ms;
    rpc::Responder responder;
    base::WallMs as_of = 0;
  };
  static void answer_absent(const Answering& a);
  void answer_expired(const Answering& a, const std::string& table, const model::RowVersion& row,
                      std::string_view params, base::WallMs as_of);
  template <class Record>  // as one of the store's reads gives it
  void answer_get(const Answering& a, std::string_view key, std::string_view params,
                  const base::Result<std::optional<Record>>& found);

  io::Loop& loop_;
  store::Engine& engine_;
  const QuorumHooks& hooks_;
  const proto::QuorumTables& tables_;
  const ReplicaSet& replicas_;
  Router& router_;
  LockWaits& waits_;
  std::string answer_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum
