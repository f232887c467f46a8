#include "cmd/partd/quorum/logic/leader/committer.h"

#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

void Committer::epoch_started(model::Lsn first) {
  CHECK(!start_);
  start_ = first;
}

void Committer::advance(Effects& out) {
  if (log_.commit() == log_.end().lsn || !start_) return;
  const auto lsn = peers_.durable_on_majority();
  if (lsn < *start_) return;
  if (!log_.commit(lsn)) return;
  out.emplace_back(Commit{lsn});
  if (!std::exchange(serving_, true)) out.emplace_back(Serving{ctx_.epoch});
  writes_.committed(lsn, out);
  plan_notices(out);
  // They are admitted later, because they are evaluated against the store, which has not seen this commit yet.
  waiting_.wake();
}

void Committer::stream_started(PeerProgress& peer, Effects& out) {
  peer.notice = ctx_.now + kNoticeAfter;
  peer.noticed = false;
  advance(out);
  waiting_.wake();  // a majority may be back
}

void Committer::block_sent() {
  for (auto* peer : peers_.chain())
    if (!std::exchange(peer->noticed, true)) peer->notice = ctx_.now + kNoticeAgain;
  block_sent_at_ = ctx_.now;
}

// The server delays the notices of all its partitions with one timer, which saves a tick for each commit. An open
// batch will usually carry the commit LSN instead.
void Committer::plan_notices(Effects& out) {
  for (auto& peer : peers_.all()) {
    peer.noticed = peer.joined() && !writes_.batch() && lacks_notice(peer);
    peer.notice = ctx_.now + (peer.noticed ? kNoticeAgain : kNoticeAfter);
    if (peer.noticed)
      out.emplace_back(
          SendCommit{peer.hop, ctx_.epoch, peers_.generation(), log_.commit(), peer.acked, true, log_.end().lsn});
  }
}

// The first notice asks for no reply, because the next block's acknowledgement confirms it. With thousands of
// partitions that each have an occasional block, the replies would be a quarter of all messages.
void Committer::send_notices(Effects& out) {
  for (auto& peer : peers_.all()) {
    if (!lacks_notice(peer) || ctx_.now < notice_due(peer)) continue;
    out.emplace_back(SendCommit{peer.hop, ctx_.epoch, peers_.generation(), log_.commit(), peer.acked, !peer.noticed});
    peer.notice = ctx_.now + kNoticeAgain;
    peer.noticed = true;
  }
}

}  // namespace cantle::proto::quorum
