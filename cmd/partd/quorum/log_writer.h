// LogWriter: appends to, truncates and commits the replicas' logs in the store.
//
// It owns the blocks in memory: those that a leader may have to resend, and those received but not yet appended.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cmd/partd/engine/engine.h"
#include "cmd/partd/quorum/logic/group_commit.h"
#include "cmd/partd/quorum/replica_set.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/loop.h"

namespace cantle::partd::quorum {

struct Built {
  model::BlockHeader header;
  std::string payload;
};
struct Block {
  model::PipeBlock message;  // its `block` is left empty
  model::BlockHeader header;
  std::string payload;
};

class LogWriter {
 public:
  LogWriter(io::Loop& loop, store::Engine& engine, ReplicaSet& replicas)
      : loop_(loop), engine_(engine), replicas_(replicas) {}

  // Appends a leader's block and keeps it until ForgetBlocks.
  base::Result<proto::quorum::Leader::Placed> build(const Replica& r, const proto::quorum::Build& e,
                                                    std::string payload);
  const Built& kept(const Replica& r, model::Lsn last) const { return kept_.at(r).at(last); }
  void on_built(std::function<void(const Replica&, const Built&)> fn) { on_built_ = std::move(fn); }
  // Called after each block of build() has been synced, before the journal starts its next write if it is idle.
  void on_synced(std::function<void()> fn) { on_synced_ = std::move(fn); }
  proto::quorum::GroupCommit& group_commit() { return group_commit_; }
  void commit(const Replica& r, model::Lsn lsn);
  void forget(const Replica& r) { kept_[r].reset(); }

  // Holds a peer's block until Take or Release.
  proto::quorum::LentBlock receive(Block&& block);
  const Block& received(proto::quorum::CallId call) const { return *blocks_.find(call); }
  // While received blocks await a sync: when the journal last made progress with them.
  std::optional<base::Instant> syncing_since() const;

  void perform(Replica& r, proto::quorum::Take& e);
  void perform(Replica& r, proto::quorum::Release& e);
  void perform(Replica& r, proto::quorum::Truncate& e);
  void perform(Replica& r, proto::quorum::ForgetBlocks& e);

 private:
  void durable(ReplicaHandle id, const model::LogPoint& point);

  io::Loop& loop_;
  store::Engine& engine_;
  ReplicaSet& replicas_;
  PerReplica<std::map<model::Lsn, Built>> kept_;  // by last LSN
  proto::quorum::SlotMap<Block> blocks_;
  proto::quorum::GroupCommit group_commit_;
  std::vector<ReplicaHandle> synced_;  // leaders that await QuorumReplica::durable()
  std::function<void()> on_synced_;
  std::shared_ptr<base::Instant> syncing_ = std::make_shared<base::Instant>();  // shared with each pending append
  std::function<void(const Replica&, const Built&)> on_built_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum
