// CatchUp: sends and fetches what a replica lacks: journal blocks for a lagging follower, snapshots, replacements for
// damaged blocks, and the end of a longer log during an election.
#pragma once

#include <functional>

#include "cmd/partd/quorum/log_writer.h"
#include "cmd/partd/quorum/old_blocks.h"
#include "cmd/partd/quorum/snapshot_pulls.h"
#include "cmd/partd/quorum/snapshot_queue.h"
#include "cmd/partd/quorum/transport.h"

namespace cantle::partd::quorum {

class CatchUp {
 public:
  CatchUp(io::Loop& loop, store::Engine& engine, const proto::QuorumTables& tables, ReplicaSet& replicas,
          Transport& transport, LogWriter& log, DelayReports& reports)
      : loop_(loop),
        engine_(engine),
        tables_(tables),
        replicas_(replicas),
        transport_(transport),
        log_(log),
        reports_(reports) {}

  void add_handlers(rpc::Server& server);
  // Lowers the size of a snapshot part and of a quorum.lend answer.
  void limit_transfers(uint32_t bytes) { transfer_bytes_ = bytes; }

  // Sender.
  void perform(Replica& r, proto::quorum::FindPoint& e);
  void perform(Replica& r, proto::quorum::SendOld& e);
  void perform(Replica& r, proto::quorum::SendOutside& e);
  // Receiver.
  void perform(Replica& r, proto::quorum::PullSnapshot& e);
  void perform(Replica& r, proto::quorum::InstallSnapshot& e);
  void perform(Replica& r, proto::quorum::FetchBlocks& e);
  void perform(Replica& r, proto::quorum::BorrowBlocks& e);
  void perform(Replica& r, proto::quorum::MarkWhole& e);

 private:
  uint64_t copy_rate(const Replica& r, const model::AssignmentId& to) const;
  void serve_snapshot(const Replica& r, const model::QuorumSnapshot& message, const rpc::Responder& responder);
  void serve_blocks(const Replica& r, const model::QuorumBlocks& message, const rpc::Responder& responder);
  void serve_lend(const Replica& r, const model::QuorumLend& message, const rpc::Responder& responder);

  io::Loop& loop_;
  store::Engine& engine_;
  const proto::QuorumTables& tables_;
  ReplicaSet& replicas_;
  Transport& transport_;
  LogWriter& log_;
  DelayReports& reports_;
  uint32_t transfer_bytes_ = UINT32_MAX;
  proto::CopyThrottle throttle_;
  SnapshotQueue snapshots_{loop_, engine_.snapshots(), throttle_};
  SnapshotPulls pulls_{loop_, transport_};
  OldBlocks old_{loop_,
                 engine_.log_reader(),
                 replicas_,
                 transport_,
                 reports_,
                 throttle_,
                 std::bind_front(&CatchUp::copy_rate, this)};
};

}  // namespace cantle::partd::quorum
