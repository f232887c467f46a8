// Committer: advances a leader's commit LSN, and tells the followers that no new block has told.
//
// Invariants
//   * Blocks of earlier epochs commit only together with this epoch's first block (S14).
#pragma once

#include <algorithm>
#include <optional>

#include "cmd/partd/quorum/logic/leader/progress_tracker.h"
#include "cmd/partd/quorum/logic/leader/uncommitted_writes.h"
#include "cmd/partd/quorum/logic/leader/waiting_writes.h"

namespace cantle::proto::quorum {

constexpr base::Duration kNoticeAfter = std::chrono::milliseconds(2);  // if no block has carried the commit LSN
constexpr base::Duration kNoticeAgain = std::chrono::seconds(1);       // if no acknowledgement has confirmed it

class Committer {
 public:
  Committer(const LeaderContext& ctx, Log& log, ProgressTracker& peers, UncommittedWrites& writes,
            WaitingWrites& waiting)
      : ctx_(ctx), log_(log), peers_(peers), writes_(writes), waiting_(waiting) {}

  void epoch_started(model::Lsn first);
  void advance(Effects& out);
  void stream_started(PeerProgress& peer, Effects& out);
  void block_sent();  // to the joined followers, with the commit LSN
  void send_notices(Effects& out);

  bool serving() const { return serving_; }
  // A follower would report a gap if it were told of the commit of blocks that it has not been sent.
  bool lacks_notice(const PeerProgress& peer) const {
    return peer.streaming() && peer.commit < log_.commit() && peer.matched.lsn >= log_.commit();
  }
  base::Instant notice_due(const PeerProgress& peer) const {
    return std::max(peer.notice, block_sent_at_ + kNoticeAfter);
  }

 private:
  void plan_notices(Effects& out);

  const LeaderContext& ctx_;
  Log& log_;
  ProgressTracker& peers_;
  UncommittedWrites& writes_;
  WaitingWrites& waiting_;
  std::optional<model::Lsn> start_;  // of the epoch
  bool serving_ = false;
  base::Instant block_sent_at_{};
};

}  // namespace cantle::proto::quorum
