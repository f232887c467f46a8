// PeerSync: handles the followers' replies, and brings each from an opened stream to the joined state.
//
// The last common block is found by epochs and verified by checksum, and the follower truncates what comes after it.
// It then gets blocks from the journal until all that it lacks is kept in memory.
//
// A long catch-up is relayed: the leader sends the first part after each open, a joined follower sends the committed
// blocks that follow, and the leader compares the last of them with its own log before it sends the rest. Every open
// therefore makes progress, even if no follower can help.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cmd/partd/quorum/logic/catch_up_pacer.h"
#include "cmd/partd/quorum/logic/leader/block_sender.h"
#include "cmd/partd/quorum/logic/leader/committer.h"

namespace cantle::proto::quorum {

constexpr base::Duration kOpenTimeout = std::chrono::milliseconds(500);  // the caller's, for SendOpen and SendCut
constexpr base::Duration kOutsideAgain = std::chrono::seconds(1);        // between opens if a snapshot is needed
// The size of a catch-up part, and the limit of unacknowledged parts per follower.
constexpr size_t kOldBytes = size_t{1} << 20;
constexpr size_t kOldParts = 16;

class PeerSync {
 public:
  // `rate`, if any, is the server's.
  PeerSync(const LeaderContext& ctx, ProgressTracker& peers, BlockSender& sender, Committer& committer,
           const UncommittedWrites& writes, CatchUpRate* rate)
      : ctx_(ctx), peers_(peers), sender_(sender), committer_(committer), writes_(writes), rate_(rate) {}

  void prefer_snapshot(const model::AssignmentId& replica) { by_snapshot_ = replica; }
  void opened(const model::Hop& hop, uint64_t generation, const base::Result<model::PipeOpenReply>& reply,
              Effects& out);
  void point_found(const model::Hop& hop, uint64_t generation, const base::Result<model::LogPoint>& point,
                   Effects& out);
  void old_sent(const model::Hop& hop, uint64_t generation, const base::Result<std::vector<model::LogPoint>>& sent,
                Effects& out);
  void acked(const model::PipeAck& ack, Effects& out);
  void link_lost(const model::ServerId& server, Effects& out);
  void block_written(size_t record_bytes, size_t block_bytes);  // new writes slow catch-up down
  void reopen_due(Effects& out);
  void continue_all(Effects& out);

  uint64_t rate_limit(base::Instant now, const model::Hop& replica) const;

 private:
  void compare_at(PeerProgress& peer, model::Lsn lsn, Effects& out);
  void require_snapshot(PeerProgress& peer, const std::string& why, Effects& out);
  void start_sending(PeerProgress& peer, const model::LogPoint& from, Effects& out);
  void catch_up(PeerProgress& peer, Effects& out);
  void send_part(PeerProgress& peer, Effects& out);
  std::vector<model::Hop> sources_for(const PeerProgress& peer) const;
  std::optional<model::Hop> choose_source(PeerProgress& peer) const;

  const LeaderContext& ctx_;
  ProgressTracker& peers_;
  BlockSender& sender_;
  Committer& committer_;
  const UncommittedWrites& writes_;
  CatchUpRate* rate_;
  CatchUpPacer pacer_;
  model::AssignmentId by_snapshot_;
};

}  // namespace cantle::proto::quorum
