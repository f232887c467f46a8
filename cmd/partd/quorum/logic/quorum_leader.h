// Leader: what the leader of a quorum table's partition does in one epoch: takeover, pipeline, commit,
// resynchronisation of its replicas (design/replication.md).
//
// Use
//   Leader leader(self, epoch, voters, log, nullptr, pipeline);
//   leader.begin(now, out);                        // after the government was won: the epoch start
//   if (auto slot = leader.admit(now, request, bytes, deadline, out)) leader.place(*slot, judge(*slot), out);
//   while (auto slot = leader.admit_waiting(now, out)) leader.place(…);   // before flush() and tick()
//   leader.flush(now, out);                        // at the end of a turn, and after a Commit
//   leader.durable(now, out);                      // after log.durable(…)
//   leader.feed(now, replicas, out);               // who is fed without a vote: learners, and who was replaced
//   leader.reform(now, next, out);  …  leader.vote(now, voters, out);   // the voters change
//   leader.stop(error, out);                       // resigned or deposed: every request is answered
// It lives as long as the epoch; a renewal is a new Leader.
//
// A replica's pipe: opened; where its log parts from ours is found by epochs and checked by checksum; what lies behind
// is cut; what it misses is sent from the journal, block after block (trailing), until what it misses is among the
// blocks kept in memory: then it is joined, and gets each block as it is built. chain: the leader sends to the first
// joined replica, which passes it on; star: to each. One that misses its deadline is taken out, opened anew, and what
// the others have not acknowledged is sent to them again. Deadlines grow with the delays that PeerDelays knows of, and
// the chain is ordered by distance, with slow servers last.
//
// A long catch-up is relayed: the leader sends the first part after each open, a joined follower sends the committed
// blocks that follow, and the leader compares the last of them with its own log before it sends the rest. Every open
// therefore makes progress, even if no follower can help.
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

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "lib/base/backoff.h"
#include "cmd/partd/quorum/logic/peer_delays.h"
#include "cmd/partd/quorum/logic/catch_up_pacer.h"
#include "cmd/partd/quorum/logic/catch_up_rate.h"
#include "lib/proto/quorum/quorum_log.h"
#include "cmd/partd/quorum/logic/quorum_types.h"

namespace cantle::proto::quorum {

constexpr base::Duration kHopDeadline = std::chrono::milliseconds(100);
constexpr base::Duration kDeadlineMost = std::chrono::seconds(2);
constexpr base::Duration kOpenTimeout = std::chrono::milliseconds(500);  // the shell's, for opens and cuts
constexpr base::Duration kReopenFirst = std::chrono::milliseconds(50), kReopenMost = std::chrono::seconds(1);
constexpr base::Duration kOutsideAgain = std::chrono::seconds(1);  // one that needs a snapshot is opened again
// A replica that takes longer than that to acknowledge, and twice as long as the quickest, is not counted on: those
// after it sync at once, too.
constexpr base::Duration kCountedOn = std::chrono::milliseconds(5);
constexpr base::Duration kNoticeAfter = std::chrono::milliseconds(2);     // of a commit that no block told
constexpr base::Duration kNoticeAgain = std::chrono::seconds(1);          // and that no acknowledgement has confirmed
constexpr base::Duration kTrailingTick = std::chrono::milliseconds(100);  // at most between two looks
constexpr base::Duration kLevelTick = std::chrono::seconds(1);            // and while nobody is sent old blocks
constexpr size_t kBlockGather = size_t{1} << 20;  // a block is closed when it has that many bytes
// While the own disk is busy with a block, the next one would wait for it: it gathers so long, and so much.
constexpr base::Duration kHoldMost = std::chrono::milliseconds(5);
constexpr size_t kHoldBytes = size_t{64} << 10;
constexpr size_t kUncommittedMax = size_t{16} << 20;
constexpr size_t kUncommittedBlocksMax = 1024;
constexpr size_t kKeptMax = size_t{32} << 20;        // blocks kept to be sent again
constexpr size_t kKeptForComing = size_t{64} << 10;  // of them, for who is being opened
constexpr size_t kKeptForJoined = size_t{4} << 20;   // of them at the least, for who is on its way with it
constexpr size_t kKeptTogether = size_t{128} << 20;  // by all leaders of a server
// Of the journal, read and sent to a trailing replica at a time; and how many such parts it has not acknowledged.
constexpr size_t kOldBytes = size_t{1} << 20;
constexpr size_t kOldParts = 16;
constexpr size_t kPipePartBytes = size_t{64} << 10;  // of a large block on its way along the chain
constexpr size_t kWaitingMax = 16384;  // writes that wait outside the log
constexpr size_t kWaitingBytesMax = size_t{64} << 20;
constexpr uint32_t kNoQuorumRetryMs = 100;

// A write that is in a block, and a block that is not built yet.
struct InBlock {
  RequestId id = 0;
  model::Lsn last;
  base::Instant deadline;
  bool may_happen = true;  // false: it put nothing into the log, and asks for nothing that is in it
};
struct Gathered {
  BatchId id = 0;
  model::Lsn first;
  uint32_t records = 0;
  size_t bytes = 0;
  std::vector<InBlock> requests;
  base::Instant since;  // of the first of them
  model::BlockKind kind = model::BlockKind::data;
  model::AttemptId attempt{};  // of a cut or an uncut
};

// What the leaders of one server keep of blocks that they may have to send again. Once it is more than `most`, each has
// an equal share, `least` or more: who trails further behind than that is sent it from the journal. A leader goes back
// to its share when something comes to it, so that all of it may be twice `most`.
struct KeptRoom {
  size_t most = kKeptTogether, least = kKeptForComing;
  size_t bytes = 0, leaders = 0;  // that keep something
  CatchUpRate catch_up{};         // also shared by the leaders
  size_t share() const { return bytes <= most ? SIZE_MAX : std::max(least, most / std::max<size_t>(leaders, 1)); }
};

class Leader {
 public:
  // `room`, if any, outlives it.
  Leader(model::Hop self, model::Epoch epoch, model::Voters voters, Log& log, Gatherer* gatherer, Pipeline pipeline,
         KeptRoom* room = nullptr);
  Leader(model::Hop self, model::Epoch epoch, model::Voters voters, Log& log, Gatherer& gatherer, Pipeline pipeline,
         KeptRoom* room = nullptr)
      : Leader(std::move(self), epoch, std::move(voters), log, &gatherer, pipeline, room) {}
  ~Leader();
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;

  void begin(base::Instant now, Effects& out);
  // `bytes`: about what it puts into the log. No slot: the write was queued for admit_waiting(), or refused.
  std::optional<WriteSlot> admit(base::Instant now, RequestId request, size_t bytes, base::Instant deadline,
                                 Effects& out);
  // Returns the slot of the oldest queued write, if the log has room. Call it until it returns nothing.
  std::optional<WriteSlot> admit_waiting(base::Instant now, Effects& out);
  void place(const WriteSlot& slot, const Judged& judged, Effects& out);
  // While on, writes wait outside the log because the store is overloaded. Update it before admitting writes.
  void throttle(bool on);
  // admit() and place() in one call. Requires a Gatherer.
  void write(base::Instant now, RequestId request, size_t bytes, base::Instant deadline, Effects& out);
  // Closes the open block, unless it may yet gather. With a Gatherer, admits queued writes first.
  void flush(base::Instant now, Effects& out) { flush(now, 0, out); }
  // Until the next flush, a batch of fewer than `min_records` also waits for earlier blocks to commit, if commits are
  // fast. It waits for at most kHoldMost.
  void flush(base::Instant now, uint32_t min_records, Effects& out);
  bool has_batch() const { return batch_.has_value(); }
  bool has_waiting() const { return !waiting_.empty() || take_waiting_; }  // admit_waiting() has work
  // What Build led to: where the block stands, or why there is none.
  struct Placed {
    model::Lsn first;
    model::LogPoint end;
    size_t bytes = 0;
  };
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
  bool has_joined(const model::ServerId& server) const;
  // The servers of the voters whose log is durable up to there, as far as is known; it is committed.
  std::vector<model::ServerId> holders(model::Lsn lsn) const;

  // The government was renewed: what is in blocks stays in the log, and is answered by the leader that comes next, once
  // its epoch start is committed. Before stop() of the one, before begin() of the other.
  std::deque<InBlock> release_requests() { return std::exchange(requests_, {}); }
  void adopt(std::deque<InBlock> requests) { requests_ = std::move(requests); }

  // Replicas that get every block, whether they vote or not; voters get them anyway.
  void feed(base::Instant now, std::vector<model::Hop> replicas, Effects& out);
  void prefer_snapshot(const model::AssignmentId& replica) { by_snapshot_ = replica; }
  void use_delays(const PeerDelays* delays) { delays_ = delays; }  // if any, it outlives the leader
  void use(base::Instant now, Pipeline pipeline, Effects& out);
  // The government may be swapped for one with these voters from now on.
  void reform(base::Instant now, model::Voters next, Effects& out);
  // These are the government's voters, and no swap for others is under way.
  void vote(base::Instant now, model::Voters voters, Effects& out);

  model::Epoch epoch() const { return epoch_; }
  const model::Hop& self() const { return self_; }
  // The epoch start is committed: it may answer.
  bool serving() const { return serving_; }
  bool stopped() const { return stopped_; }
  bool building() const { return !building_.empty(); }  // a Build is not answered yet
  // A majority of the voters can take a block now, the leader itself among them.
  bool has_majority() const { return reaches(voters_) && (!next_voters_ || reaches(*next_voters_)); }
  // It gets each block as it is built, and has everything that is committed.
  bool level(const model::Hop& replica) const;
  // The allowance for slow syncs and full links that even the fastest joined follower needs.
  base::Duration commit_allowance(base::Instant now) const;
  // The server's limit, in bytes per second, that applies to old blocks for this replica. 0: none.
  uint64_t catch_up_rate(base::Instant now, const model::Hop& replica) const;
  base::Instant next_tick() const;
  void footprint(base::Footprint& f) const;

  enum class PeerState : uint8_t { waiting, opening, finding, cutting, trailing, joined, outside, faulted };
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
  struct Flight {
    model::LogPoint end;
    base::Instant sent;
  };
  struct Peer {
    // What every block needs comes first, to share cache lines.
    model::Hop hop;
    PeerState state = PeerState::waiting;
    bool noticed = false;  // of the last commit
    bool takes_parts = false;                 // understands pipe.part
    bool takes_batches = false;               // understands pipe.batch
    uint64_t generation = 0;
    model::LogPoint matched;  // sent from behind here
    model::LogPoint acked;    // durable there
    model::Lsn commit;
    base::Duration took = std::chrono::milliseconds(1);
    base::Instant notice{};
    std::deque<Flight> flight;
    std::deque<model::Lsn> parts;  // where those of the journal end that are in flight
    base::Instant again{};  // to open it, or to read for it
    base::Instant paced_until{};
    base::Backoff backoff{kReopenFirst, kReopenMost};
    model::LogPoint end;      // as its open said
    bool reading = false;          // SendOld is not answered yet
    bool cut = false;              // was asked of it since it was opened
    // The follower that sends the old blocks now, and those that have failed since the peer last joined.
    std::optional<model::Hop> source;
    std::vector<model::Hop> failed_sources;
    std::optional<model::PipeAck> early_ack;  // overtook the source's reply
    uint64_t part_records = 0;                // in the last part; 0: none was sent yet
    bool relay_done = false;                  // the leader sends the rest
    base::Instant resent{};
    std::string why;
  };
  struct Kept {
    model::Lsn first;
    model::LogPoint end;
    size_t bytes = 0;
  };
  struct Waiting {
    RequestId id = 0;
    size_t bytes = 0;
    base::Instant deadline;
  };

  Peer* find(const model::Hop& hop);
  const Peer* find(const model::Hop& hop) const { return const_cast<Leader*>(this)->find(hop); }
  void arrange_peers(Effects& out);
  bool reaches(const model::Voters& voters) const;
  model::Lsn agreed(const model::Voters& voters) const;
  bool takes_writes() const;
  WriteSlot slot_for(const Waiting& w, Effects& out);
  void gather(const WriteSlot& slot, Effects& out);
  void answer_later(const InBlock& request, Effects& out);
  bool holds(base::Instant now) const;
  void close_batch(Effects& out);
  void take_waiting(Effects& out);
  void open(Peer& peer, Effects& out);
  void reopen(base::Instant now, Peer& peer, std::string why);
  void outside(base::Instant now, Peer& peer, const std::string& why, Effects& out);
  void start_sending(base::Instant now, Peer& peer, const model::LogPoint& from, Effects& out);
  void go_on(base::Instant now, Peer& peer, Effects& out);
  void compare_at(base::Instant now, Peer& peer, model::Lsn lsn, Effects& out);
  std::vector<model::Hop> sources_for(const Peer& peer) const;
  std::optional<model::Hop> choose_source(Peer& peer) const;
  bool is_spare_voter(const Peer& peer) const;
  bool kept_from(const model::Lsn& first) const;
  void send_kept(base::Instant now, Peer& peer, const model::Lsn& from, Effects& out);
  void send_new(base::Instant now, const Kept& block, Effects& out);
  void reorder(base::Instant now);
  bool delayed(const Peer& peer) const;
  size_t urgent() const;
  void resend(base::Instant now, Peer& peer, Effects& out);
  void take_out(base::Instant now, Peer& peer, std::string why, Effects& out);
  base::Duration deadline_of(const Peer& peer) const;
  model::Lsn next_lsn() const;
  void commit(base::Instant now, Effects& out);
  void expire(base::Instant now, Effects& out);
  bool lacks_notice(const Peer& peer) const;
  void plan_notices(base::Instant now, Effects& out);
  void notices(base::Instant now, Effects& out);
  void forget(Effects& out);
  void set_kept_bytes(size_t bytes);

  model::Hop self_;
  model::Epoch epoch_;
  model::Voters voters_;
  std::optional<model::Voters> next_voters_;  // of a swap whose outcome is not known
  std::vector<model::Hop> fed_;
  model::AssignmentId by_snapshot_;
  Log& log_;
  Gatherer* gatherer_;
  Pipeline pipeline_;
  KeptRoom* room_;
  const PeerDelays* delays_ = nullptr;
  base::Instant reorder_at_{};
  model::Lsn reordered_after_;  // the last block that took the previous order
  CatchUpPacer pacer_;
  std::vector<Peer> peers_;    // the other voters, and who is fed
  std::vector<size_t> order_;  // joined ones, in the order of the chain
  uint64_t generation_ = 0;
  std::optional<model::Lsn> start_;  // LSN of the epoch start
  bool serving_ = false, stopped_ = false, throttled_ = false;
  model::Lsn uncut_;           // its last one: what waits is judged by a store that shows all before it
  bool take_waiting_ = false;  // there may be room for what waits outside the log
  bool took_waiting_ = false;  // the previous admit_waiting() returned a slot
  BatchId last_batch_ = 0;
  std::optional<BatchId> starting_;  // the epoch start's batch
  std::optional<BatchId> cutting_;   // the batch of a cut or an uncut that is being built
  std::optional<Gathered> batch_;
  uint32_t min_records_ = 0;
  std::vector<Gathered> building_;       // by LSN
  std::vector<InBlock> spare_requests_;  // empty; its capacity is for the next batch
  std::deque<Kept> kept_;
  size_t kept_bytes_ = 0, uncommitted_bytes_ = 0;
  std::deque<Kept> uncommitted_;
  std::deque<InBlock> requests_;  // in blocks, by LSN
  std::deque<Waiting> waiting_;   // outside the log
  size_t waiting_bytes_ = 0;
  base::Instant told_at_{};  // when a block last told the commit
  base::Instant now_{}, expire_at_{};
};

}  // namespace cantle::proto::quorum
