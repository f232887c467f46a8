// Leader: what the leader of a quorum table's partition does in one epoch: takeover, pipeline, commit,
// resynchronisation of its replicas (design/replication.md).
//
// Use
//   Leader leader(self, epoch, voters, log, pipeline);
//   leader.begin(now, out);                        // after the government was won: the epoch start
//   if (auto slot = leader.admit(now, request, bytes, deadline, out)) leader.place(*slot, judge(*slot), out);
//   while (auto slot = leader.admit_waiting(now, out)) leader.place(…);   // before flush() and tick()
//   leader.flush(now, 0, out);                     // at the end of a turn, and after a Commit
//   leader.durable(now, out);                      // after log.durable(…)
//   leader.feed(now, replicas, out);               // who is fed without a vote: learners, and who was replaced
//   leader.reform(now, next, out);  …  leader.vote(now, voters, out);   // the voters change
//   leader.stop(error, out);                       // resigned or deposed: every request is answered
// It lives as long as the epoch; a renewal is a new Leader.
//
// Leader decides when writes are admitted and batches are closed. Its parts in leader/ do the rest; each uses only
// parts that are declared before it.
//
// Invariants
//   * Committed is what is durable on a majority of the voters, the leader among them, and not before the epoch start
//   is
//     (S14); an acknowledgement counts only with the checksum of the block that was sent.
//   * A write is gathered only when the Commit before it has been performed: what it is judged by is in the store, or
//     was gathered in this epoch.
//   * Every write ends with one Reply: ok only once committed; outcome_unknown once it is in a block; else it did not
//     happen. One that puts nothing into the log is answered when what it was judged by is committed (S24).
//   * A replica's error, silence or nonsense never fails a write that a majority has.
//   * No commit counts voters that are not in the government (`joined` is only who gets blocks at once). From reform()
//     until vote() says what came of it, it takes a majority of both sets (S61): either may be the government's.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "cmd/partd/quorum/logic/leader/peer_sync.h"

namespace cantle::proto::quorum {

constexpr base::Duration kTrailingTick = std::chrono::milliseconds(100);  // at most between two looks
constexpr base::Duration kLevelTick = std::chrono::seconds(1);            // and while nobody is sent old blocks

class Leader {
 public:
  // `room`, if any, outlives it.
  Leader(model::Hop self, model::Epoch epoch, model::Voters voters, Log& log, Pipeline pipeline,
         KeptRoom* room = nullptr);
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;

  void begin(base::Instant now, Effects& out);
  // `bytes`: about what it puts into the log. No slot: the write was queued for admit_waiting(), or refused.
  std::optional<WriteSlot> admit(base::Instant now, RequestId request, size_t bytes, base::Instant deadline,
                                 Effects& out);
  // Returns the slot of the oldest queued write, if the log has room. Call it until it returns nothing.
  std::optional<WriteSlot> admit_waiting(base::Instant now, Effects& out);
  void place(const WriteSlot& slot, const Judged& judged, Effects& out) { writes_.place(slot, judged, out); }
  // While on, writes wait outside the log because the store is overloaded. Update it before admitting writes.
  void throttle(bool on);
  // Closes the open block, unless it may yet gather.
  // Until the next flush, a batch of fewer than `min_records` also waits for earlier blocks to commit, if commits are
  // fast. It waits for at most kHoldMost.
  void flush(base::Instant now, uint32_t min_records, Effects& out);
  bool has_batch() const { return writes_.batch().has_value(); }
  bool has_waiting() const { return !waiting_.empty() || waiting_.awake(); }  // admit_waiting() has work
  // What Build led to: where the block stands, or why there is none.
  using Placed = PlacedBlock;
  void built(base::Instant now, BatchId batch, const base::Result<Placed>& placed, Effects& out);
  void next(base::Instant now, Effects& out);  // the own disk is free: what gathered meanwhile
  void durable(base::Instant now, Effects& out);
  void opened(base::Instant now, const model::Hop& peer, uint64_t generation,
              const base::Result<model::PipeOpenReply>& reply, Effects& out);
  void point_found(base::Instant now, const model::Hop& peer, uint64_t generation,
                   const base::Result<model::LogPoint>& point, Effects& out);
  // The ends of the blocks that were sent, in order.  not_found: the journal does not go back so far.
  void old_sent(base::Instant now, const model::Hop& peer, uint64_t generation,
                const base::Result<std::vector<model::LogPoint>>& sent, Effects& out);
  void acked(base::Instant now, const model::PipeAck& ack, Effects& out);
  void link_lost(base::Instant now, const model::ServerId& server, Effects& out);
  void tick(base::Instant now, Effects& out);
  void stop(const base::Error& why, Effects& out);
  // Appends the cut of a split or a merge, or takes it back with an uncut. From the call on it is parked: writes wait
  // outside the log until an uncut is in it. Not while another is being built.
  void cut(base::Instant now, model::BlockKind kind, const model::AttemptId& attempt, Effects& out);
  bool parked() const;
  bool cutting() const { return cutting_.has_value(); }
  bool has_joined(const model::ServerId& server) const { return peers_.has_joined(server); }
  // The servers of the voters whose log is durable up to there, as far as is known; it is committed.
  std::vector<model::ServerId> holders(model::Lsn lsn) const { return peers_.holders(lsn); }

  // The government was renewed: what is in blocks stays in the log, and is answered by the leader that comes next, once
  // its epoch start is committed. Before stop() of the one, before begin() of the other.
  std::deque<InBlock> release_requests() { return writes_.release(); }
  void adopt(std::deque<InBlock> requests) { writes_.adopt(std::move(requests)); }

  // Replicas that get every block, whether they vote or not; voters get them anyway.
  void feed(base::Instant now, std::vector<model::Hop> replicas, Effects& out);
  void prefer_snapshot(const model::AssignmentId& replica) { sync_.prefer_snapshot(replica); }
  void use_delays(const PeerDelays* delays) { sender_.use_delays(delays); }  // if any, it outlives the leader
  void use(base::Instant now, Pipeline pipeline, Effects& out);
  // The government may be swapped for one with these voters from now on.
  void reform(base::Instant now, model::Voters next, Effects& out);
  // These are the government's voters, and no swap for others is under way.
  void vote(base::Instant now, model::Voters voters, Effects& out);

  model::Epoch epoch() const { return ctx_.epoch; }
  const model::Hop& self() const { return ctx_.self; }
  // The epoch start is committed: it may answer.
  bool serving() const { return committer_.serving(); }
  bool stopped() const { return stopped_; }
  bool building() const { return writes_.building(); }  // a Build is not answered yet
  // A majority of the voters can take a block now, the leader itself among them.
  bool has_majority() const { return peers_.has_majority(); }
  // It gets each block as it is built, and has everything that is committed.
  bool level(const model::Hop& replica) const { return peers_.caught_up(replica); }
  // The allowance for slow syncs and full links that even the fastest joined follower needs.
  base::Duration commit_allowance(base::Instant now) const { return sender_.commit_allowance(now); }
  // The server's limit, in bytes per second, that applies to old blocks for this replica. 0: none.
  uint64_t catch_up_rate(base::Instant now, const model::Hop& replica) const { return sync_.rate_limit(now, replica); }
  base::Instant next_tick() const;
  void footprint(base::Footprint& f) const;

  using PeerState = PeerProgress::State;
  struct PeerStatus {
    model::Hop hop;
    PeerState state = PeerState::waiting;
    model::LogPoint acked;
    std::string why;
    bool votes = true;
  };
  std::vector<PeerStatus> peers() const;
  static std::string_view word(PeerState state);

 private:
  // Notes the time of an input. False: the leader has stopped and ignores it.
  bool accept(base::Instant now) {
    ctx_.now = now;
    return !stopped_;
  }
  bool takes_writes() const;
  bool holds(const Gathered& batch) const;
  void close_batch_if_due(Effects& out);
  void arrange_peers(Effects& out);
  void expire(Effects& out);

  LeaderContext ctx_;
  Log& log_;
  WaitingWrites waiting_;
  UncommittedWrites writes_{ctx_};
  ProgressTracker peers_;
  BlockSender sender_;
  Committer committer_{ctx_, log_, peers_, writes_, waiting_};
  PeerSync sync_;

  bool begun_ = false, stopped_ = false, throttled_ = false;
  uint32_t min_records_ = 0;
  model::Lsn uncut_;                // its last one: what waits is judged by a store that shows all before it
  std::optional<BatchId> cutting_;  // the batch of a cut or an uncut that is being built
  base::Instant expire_at_{};
};

}  // namespace cantle::proto::quorum
