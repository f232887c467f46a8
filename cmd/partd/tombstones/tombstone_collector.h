// TombstoneCollector: runs a proto::tombstones::Collection for each local replica that needs one.
// All replicas share one paced queue of index pages.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/repair/repair.h"
#include "cmd/partd/tables.h"
#include "cmd/partd/tombstones/logic/collection.h"
#include "cmd/partd/tombstones/logic/stamp_holds.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class TombstoneCollector {
 public:
  TombstoneCollector(io::Loop& loop, const Storage& storage, Links& links, const Tables& tables, PushHost& push,
                     Repair& repair)
      : loop_(loop), links_(links), tables_(tables), push_(push), repair_(repair), engine_(storage.engine()) {}

  // Without `early_grace`, tombstones always last for their table's grace period.
  void start(rpc::Server& server, std::function<base::Duration()> page_pause,
             std::optional<base::Duration> early_grace = {});
  // A read of the partition's current state is about to return a stamp, which should stay valid for `time`.
  void hold_for_stamp(const model::PartitionId& partition, base::Duration time);
  void stop() { stopped_ = true; }
  void report(model::StatusReply& reply) const;

 private:
  struct Replica {
    model::PartitionId partition;
    model::TxnSeq txnseq;  // of its entry in the partition map
    model::Interval keys;
    bool quorum = false;
    std::vector<model::ServerId> peers;
    base::Duration grace{};
    bool may_collect_early = false;
    bool operator==(const Replica&) const = default;
  };
  struct Job {
    Replica replica;
    proto::tombstones::Collection collection;
  };
  using JobPtr = std::shared_ptr<Job>;

  // Nothing: the replica may not collect now.
  std::optional<Replica> eligible(const model::PartitionId& partition) const;
  JobPtr job_for(const model::PartitionId& partition);
  proto::tombstones::View view_of(const Replica& replica) const;
  bool lacks_space() const;
  void tick();
  void step(const JobPtr& job, const proto::tombstones::Input& input);
  void answer(const JobPtr& job, const proto::tombstones::Input& input);
  void perform(const JobPtr& job, const proto::tombstones::StoreFloor& e);
  void perform(const JobPtr& job, const proto::tombstones::StoreHorizon& e);
  void perform(const JobPtr& job, const proto::tombstones::StoreMark& e);
  void perform(const JobPtr& job, const proto::tombstones::Scan& e);
  void perform(const JobPtr& job, const proto::tombstones::Sync& e);
  void save(const JobPtr& job, store::Sweeper::TombstoneChange change);
  void scan_next();
  base::Result<model::HorizonSyncReply> serve_sync(std::string_view params);

  io::Loop& loop_;
  Links& links_;
  const Tables& tables_;
  PushHost& push_;
  Repair& repair_;
  std::function<base::Duration()> page_pause_;
  std::optional<base::Duration> early_grace_;
  store::Engine& engine_;
  std::vector<model::PartitionId> with_tombstones_, with_many_;  // sorted
  std::map<model::PartitionId, JobPtr> jobs_;
  std::deque<std::pair<JobPtr, proto::tombstones::Scan>> scans_;  // one per job at most; the first is in progress
  proto::tombstones::StampHolds holds_;
  bool honors_holds_ = true;
  uint64_t collected_ = 0;
  bool stopped_ = false;
  io::Timer tick_timer_{loop_, [this] { tick(); }};
  io::Timer scan_timer_{loop_, [this] { scan_next(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
