// QuorumObserver: watches one run of a production partd in QuorumWorld. It checks each effect of each replica against
// the safety rules, reports blocks and commits to the ledger, and gives scenarios access to the server's state.
#pragma once

#include "cmd/partd/quorum/replica_set.h"
#include "lib/common/model/recovery.h"
#include "lib/control/coord/governments.h"
#include "test/sim/quorum/quorum_world.h"

namespace cantle::sim {

class QuorumObserver {
 public:
  // The host's store must be open.
  QuorumObserver(QuorumWorld& world, QuorumHost& host);
  // Call after every event: attaches to the server once it has joined the cluster.
  void attach();

  const proto::QuorumReplica* replica(const model::PartitionId& partition) const;
  // By number: of a table that has one partition.
  const proto::QuorumReplica* replica(size_t partition) const { return replica(world_.partition_id(partition)); }
  template <class Fn>
  void each_replica(Fn fn) const {
    if (replicas_ == nullptr) return;
    for (const auto& [id, r] : replicas_->all()) fn(id, *r->machine);
  }
  // It has no log of that partition, and has not been filled yet.
  bool lags(const model::PartitionId& partition) const;
  store::Engine& engine() { return engine_; }
  // As an operator who has lost its majority asks for it (quorum.report). Nothing: no replica of it takes part here.
  std::optional<model::CopyReport> report(const model::PartitionId& partition);
  void resign(const model::PartitionId& partition, const model::AssignmentId& successor);
  void resign(size_t partition, const model::AssignmentId& successor) {
    resign(world_.partition_id(partition), successor);
  }

  void logged(std::string_view event, Process::LogFields fields);

 private:
  using Replica = partd::quorum::Replica;
  Replica* find(const model::PartitionId& id) const { return replicas_ == nullptr ? nullptr : replicas_->find(id); }
  size_t table_of(const Replica& r) const { return world_.find(r.table).value(); }
  void check_durable(const Replica& r, const model::LogPoint& point);
  void check_installed(const Replica& r);

  template <class Effect>
  void see(const Replica&, Effect&) {}
  void see(const Replica& r, proto::election::SwapGovernment& e);
  void see(const Replica& r, proto::quorum::Build& e);
  void see(const Replica& r, proto::quorum::Commit& e);
  void see(const Replica& r, proto::quorum::SendBlock& e);
  void see(const Replica& r, proto::quorum::SendOld& e);
  void see(const Replica& r, proto::quorum::SendOutside& e);
  void see(const Replica& r, proto::quorum::AnswerOpen& e);
  void see(const Replica& r, proto::quorum::SendAck& e);
  void see(const Replica& r, proto::quorum::InstallSnapshot& e);
  void see(const Replica& r, proto::quorum::Reply& e);
  void see(const Replica& r, proto::quorum::Say& e);

  QuorumWorld& world_;
  QuorumHost& host_;
  store::Engine& engine_;
  partd::quorum::ReplicaSet* replicas_ = nullptr;
  struct Progress {
    model::LogPoint durable;
    model::Lsn commit;
  };
  std::map<model::AssignmentId, Progress> before_install_;
  bool read_only_for_space_ = false;
};

}  // namespace cantle::sim
