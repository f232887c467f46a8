// BlockSender: sends a leader's new blocks to its joined followers, and keeps them until they are acknowledged.
//
// In a chain the leader sends to the first follower, which forwards the block; in a star it sends to each. A follower
// that misses its deadline is taken out and reopened, and those after it get their unacknowledged blocks again.
// Deadlines grow with the delays that PeerDelays knows of. The chain is ordered by distance, with slow servers last.
#pragma once

#include <string>

#include "cmd/partd/quorum/logic/leader/kept_blocks.h"
#include "cmd/partd/quorum/logic/leader/progress_tracker.h"
#include "cmd/partd/quorum/logic/peer_delays.h"

namespace cantle::proto::quorum {

constexpr base::Duration kHopDeadline = std::chrono::milliseconds(100);
constexpr base::Duration kDeadlineMost = std::chrono::seconds(2);
// If a follower takes longer than this to acknowledge, and twice as long as the fastest, the next one also syncs at
// once.
constexpr base::Duration kCountedOn = std::chrono::milliseconds(5);
constexpr size_t kPipePartBytes = size_t{64} << 10;  // of a large block on its way along the chain

class BlockSender {
 public:
  BlockSender(const LeaderContext& ctx, ProgressTracker& peers, Pipeline pipeline, KeptRoom* room)
      : ctx_(ctx), peers_(peers), pipeline_(pipeline), kept_(room) {}

  void use_delays(const PeerDelays* delays) { delays_ = delays; }
  void use(Pipeline pipeline, Effects& out);
  void send_new(const PlacedBlock& block, Effects& out);
  // Whether all the blocks that a trailing follower has not been sent are kept. join() sends them.
  bool can_join(const PeerProgress& peer) const { return kept_.covers(peer.matched.lsn.next(), ctx_.log.end().lsn); }
  void join(PeerProgress& peer, Effects& out);

  void gap_reported(PeerProgress& peer, Effects& out);
  void dropped_from_chain(size_t position, Effects& out);
  void take_out(PeerProgress& peer, std::string why, Effects& out);
  void take_out_late(Effects& out);  // at most one follower
  // Releases the blocks that no follower needs or that exceed the budget.
  void forget(Effects& out);
  void forget_all(Effects& out);

  base::Instant deadline_of(const PeerProgress& peer) const;  // of its oldest block in flight
  base::Duration commit_allowance(base::Instant now) const;
  void footprint(base::Footprint& f) const { f.add_tail(kept_.blocks()); }

 private:
  void send_along_chain(model::Lsn last, Effects& out);
  size_t urgent_count() const;
  void reorder();
  bool delayed(const PeerProgress& peer) const;
  void resend(PeerProgress& peer, Effects& out);
  void resend_from(size_t position, Effects& out);
  size_t bytes_for_joining() const;

  const LeaderContext& ctx_;
  ProgressTracker& peers_;
  Pipeline pipeline_;
  const PeerDelays* delays_ = nullptr;
  base::Instant reorder_at_{};
  model::Lsn reordered_after_;  // the last block that took the previous order
  KeptBlocks kept_;
};

}  // namespace cantle::proto::quorum
