// Lifecycle: creates, starts, splits, merges, stops and drops replicas as proto::QuorumTables directs.
#pragma once

#include <functional>

#include "cmd/partd/election/elections.h"
#include "cmd/partd/quorum/writes.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd::quorum {

class Lifecycle {
 public:
  Lifecycle(io::Loop& loop, store::Engine& engine, const QuorumHooks& hooks, proto::QuorumTables& tables,
            ReplicaSet& replicas, Elections& elections, LogWriter& log, Writes& writes, model::ServerId self,
            model::Incarnation incarnation, proto::quorum::KeptRoom& kept_room, const proto::PeerDelays& delays,
            std::function<void()> changed, StepDone stopped)
      : loop_(loop),
        engine_(engine),
        hooks_(hooks),
        tables_(tables),
        replicas_(replicas),
        elections_(elections),
        log_(log),
        writes_(writes),
        self_(std::move(self)),
        incarnation_(incarnation),
        kept_room_(kept_room),
        delays_(delays),
        changed_(std::move(changed)),
        stopped_(std::move(stopped)) {}

  void perform(proto::quorum_tables::Effects effects);
  void tick();

  void perform(Replica& r, proto::quorum::ReadReshape& e);
  void perform(Replica& r, proto::quorum::AskAbort& e);
  void perform(Replica& r, proto::quorum::Faulted& e);
  void perform(Replica& r, proto::quorum::Say& e);

 private:
  void perform(proto::quorum_tables::Create& e);
  void perform(proto::quorum_tables::Begin& e);
  void perform(proto::quorum_tables::Tell& e);
  void perform(proto::quorum_tables::ShowReshape& e);
  void perform(proto::quorum_tables::End& e);
  void perform(proto::quorum_tables::Divide& e);
  void perform(proto::quorum_tables::Merge& e);
  void perform(proto::quorum_tables::SetAside& e);
  void perform(proto::quorum_tables::Drop& e);
  void perform(proto::quorum_tables::Settle& e);
  void perform(proto::quorum_tables::PublishObserved& e);
  void perform(proto::quorum_tables::Remember& e);
  void perform(proto::quorum_tables::Say& e);
  void perform(proto::quorum_tables::Exit& e);
  void publish_timelines();

  io::Loop& loop_;
  store::Engine& engine_;
  const QuorumHooks& hooks_;
  proto::QuorumTables& tables_;
  ReplicaSet& replicas_;
  Elections& elections_;
  LogWriter& log_;
  Writes& writes_;
  model::ServerId self_;
  model::Incarnation incarnation_;
  proto::quorum::KeptRoom& kept_room_;
  const proto::PeerDelays& delays_;
  std::function<void()> changed_;
  StepDone stopped_;
  base::Instant publish_at_{};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum
