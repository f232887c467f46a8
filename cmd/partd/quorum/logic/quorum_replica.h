// QuorumReplica: one replica of a quorum table's partition: its election, its log, and what it is in the pipe
// (design/replication.md). It joins Election with Follower and Leader, so that both see one order of things.
//
// Use
//   QuorumReplica replica(self, beacons);      // after recovery; `beacons` outlives it
//   replica.tick(now, out);                    // at next_tick()
//   replica.elect(now, input, out);            // answers to what the election asked for
//   replica.open(now, call, message, out) …    // messages, decoded, of peers
//   replica.admit_write(…), admit_waiting(…), place(…), flush(…)   // as in quorum_leader.h
//   if (auto may = replica.may_read(now); !may) refuse…;   read;   may_read(now) again, then answer (S7)
// Effects are performed in the order in which they come; what reaches the store reaches it in that order.
//
// It routes each input to its parts in replica/; each uses only parts that are declared before it.
//
// Invariants
//   * Whoever seals or leads follows nobody; whoever obeys a leader of a higher epoch leads no more: all within one
//   call.
//   * No message below the floor of the election changes anything; it is answered with the floor.
//   * A read is allowed only while the lease holds and the epoch start is committed.
//   * A leader whose epoch is before the table's timeline takes no writes, and renews its epoch.
//   * A replica with a hole in its log votes, and takes no other part before the missing blocks have come from another
//     one, or a snapshot has taken the log's place. One that was not whole is so again only when it has, by the word of
//     a leader of its own new promise or a later one, all that was committed before that epoch: whatever it confirmed
//     in an earlier life is among that, or counts no more (R16).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_cut.h"
#include "cmd/partd/quorum/logic/replica/client_gate.h"

namespace cantle::proto {

namespace quorum {

struct ReplicaStatus {
  std::string_view role;   // leader, follower, voter (no leader is known), learner (no voter), faulted
  std::string_view doing;  // the election's
  model::Epoch epoch;      // of the government, as far as is known
  model::ServerId leader;
  model::LogPoint end, durable;
  model::Lsn commit;
  bool serving = false;
  std::optional<model::CutMark> cut{};    // it ends in one
  base::Instant since;                    // a leader's: of its first epoch in a row
  std::vector<Leader::PeerStatus> peers;  // a leader's
  bool rebuild = false;                   // a snapshot is to take the copy's place
};

}  // namespace quorum

class QuorumReplica {
 public:
  QuorumReplica(const quorum::ReplicaSelf& self, Beacons& beacons);
  ~QuorumReplica();
  QuorumReplica(const QuorumReplica&) = delete;
  QuorumReplica& operator=(const QuorumReplica&) = delete;

  using Out = quorum::ReplicaEffects;
  void tick(base::Instant now, Out& out);
  void elect(base::Instant now, const election::Input& input, Out& out);
  model::QuorumSuspectReply suspect(base::Instant now, const model::QuorumSuspect& question);

  // --- messages
  void open(base::Instant now, quorum::CallId call, const model::PipeOpen& message, Out& out);
  void cut(base::Instant now, quorum::CallId call, const model::PipeCut& message, Out& out);
  // `attempt`: of a cut and an uncut (model::attempt_of_cut).
  void block(base::Instant now, quorum::CallId call, const model::BlockHeader& header, const model::PipeBlock& message,
             Out& out, model::AttemptId attempt = {});
  void commit(base::Instant now, const model::PipeCommit& message, Out& out);
  void ack(base::Instant now, const model::PipeAck& message, Out& out);
  void outside(base::Instant now, const model::QuorumOutside& message, Out& out);
  void link_lost(base::Instant now, const model::ServerId& server, Out& out);

  // --- answers
  void built(base::Instant now, quorum::BatchId batch, model::Epoch epoch,
             const base::Result<quorum::Leader::Placed>& placed, Out& out) {
    role_.built(now, batch, epoch, placed, out);
  }
  void take_failed(base::Instant now, const model::LogPoint& end, const base::Error& error, Out& out);
  // The log is durable through there: what a leader gathered meanwhile goes to the disk. Then, in the same turn,
  // durable(): what that means to anybody else.
  void synced(base::Instant now, const model::LogPoint& point, Out& out) { role_.synced(now, point, out); }
  void durable(base::Instant now, Out& out);
  void truncated(base::Instant now, const base::Status& status, Out& out);
  void opened(base::Instant now, const model::Hop& peer, model::Epoch epoch, uint64_t generation,
              const base::Result<model::PipeOpenReply>& reply, Out& out);
  void point_found(base::Instant now, const model::Hop& peer, model::Epoch epoch, uint64_t generation,
                   const base::Result<model::LogPoint>& point, Out& out);
  void old_sent(base::Instant now, const model::Hop& peer, model::Epoch epoch, uint64_t generation,
                const base::Result<std::vector<model::LogPoint>>& sent, Out& out);
  void snapshot_pulled(base::Instant now, uint64_t number, const base::Result<model::SnapshotPlace>& place, Out& out);
  // The log as it is then, or why it is as it was.
  using Rebuilt = quorum::RebuiltLog;
  void snapshot_installed(base::Instant now, base::Result<Rebuilt> log, Out& out);
  void marked_whole(base::Instant now, const base::Status& status, Out& out);
  // What is missing next, and the log as it is then; or why the blocks did not come.
  using Mended = quorum::MendedLog;
  void mended(base::Instant now, uint64_t number, base::Result<Mended> log, Out& out);
  void lent(base::Instant now, uint64_t number, const base::Result<quorum::Lent>& lent, Out& out);

  // --- a split or a merge (quorum_cut.h)
  // Its state in the installed map, each time that one is; and as an answer to ReadReshape.
  void reshape_seen(base::Instant now, const quorum::ReshapeSeen& seen, Out& out);
  void reshape_read(base::Instant now, uint64_t number, const base::Result<quorum::ReshapeSeen>& seen, Out& out);
  // The server in the leader record, if it has stopped answering this server's heartbeats; otherwise empty.
  model::ServerId unreachable_leader(base::Instant now) const;
  // The log ends in a cut that is committed: it answers no linearizable reads, and others only up to there.
  std::optional<model::CutMark> cut() const { return log_.committed_cut(); }
  bool parked() const { return role_.leader() && role_.leader()->parked(); }

  // What is behind that LSN is what the other one lacks. unavailable: no election with that promise is under way here,
  // so that the log may change.
  base::Result<model::Lsn> may_lend(const model::QuorumLend& message) const {
    return repair_.may_lend(message, role_.leader() != nullptr);
  }

  // The last LSN that this replica may send on the leader's behalf: committed here, and verified by that leader.
  base::Result<model::Lsn> may_relay(const model::PipeRelay& message) const { return repair_.may_relay(message); }

  // --- clients
  // not_leader (detail: the leader's server, if one is known): it did not happen.
  base::Status may_write() const { return gate_.may_write(); }
  std::optional<quorum::WriteSlot> admit_write(base::Instant now, quorum::RequestId request, size_t bytes,
                                               base::Instant deadline, Out& out);
  std::optional<quorum::WriteSlot> admit_waiting(base::Instant now, Out& out);
  void place(base::Instant now, const quorum::WriteSlot& slot, const quorum::Judged& judged, Out& out);
  void throttle(bool on) {
    if (auto* leader = role_.leader()) leader->throttle(on);
  }
  void flush(base::Instant now, Out& out) { flush(now, 0, out); }
  void flush(base::Instant now, uint32_t min_records, Out& out);
  bool has_batch() const { return role_.leader() && role_.leader()->has_batch(); }
  bool has_waiting() const { return role_.leader() && role_.leader()->has_waiting(); }
  // ok: what is committed here now is all there is.
  base::Status may_read(base::Instant now) const { return gate_.may_read(now); }
  model::AssignmentId successor() const { return planner_.successor(role_.leader()); }  // see successor_of()
  // Hands over to this voter, or to whoever is elected.
  void resign(base::Instant now, const model::AssignmentId& successor, std::string why, Out& out);
  void members(base::Instant now, quorum::Members members, Out& out);

  // It leads, and its epoch start is committed.
  bool serving() const { return role_.serving(); }
  bool starts_closed() const { return planner_.starts_closed(); }
  // When its leader last said how far the log is committed; of a leader with a lease: now.
  base::Instant word_at(base::Instant now) const { return gate_.current_at(now); }
  // How far this copy shows its log, whose store shows it that far: behind a cut there are only starts of epochs, and
  // their LSNs are others in what comes of it.
  model::Lsn shown(model::Lsn visible) const { return gate_.shown(visible); }
  // To a client that need not see everything. catching_up: not here, not yet.
  base::Status may_read_any(model::Lsn shown) const { return gate_.may_read_any(shown); }
  // `seen`: the LSN in this log, or in the one that it goes on from, up to which the client has seen it.
  base::Status may_read_session(base::Instant now, model::Lsn shown, model::Lsn seen) const {
    return gate_.may_read_session(now, shown, seen);
  }
  // How much longer than usual a commit of this leader may take, because of slow disks or full links.
  base::Duration commit_allowance(base::Instant now) const;
  uint64_t catch_up_rate(base::Instant now, const model::Hop& replica) const {
    return role_.leader() ? role_.leader()->catch_up_rate(now, replica) : 0;
  }
  base::Instant next_tick() const;
  void footprint(base::Footprint& f) const;  // of the steps that replicate a block
  void prune_epochs(model::Lsn lsn) { log_.prune_epochs(lsn); }
  const quorum::Log& log() const { return log_; }
  const Election& election() const { return election_; }
  quorum::ReplicaStatus status() const;

 private:
  void reform_if_due(base::Instant now, Out& out);
  void transfer_if_due(base::Instant now, Out& out);
  void think_of_cut(base::Instant now, Out& out);

  model::PartitionId partition_;
  model::AssignmentId assignment_;
  Beacons& beacons_;
  quorum::Log log_;
  quorum::Follower follower_{log_};
  Election election_;
  quorum::Cut cut_;
  quorum::MemberPlanner planner_;
  quorum::LogRepair repair_;
  quorum::RoleSwitch role_;
  quorum::ClientGate gate_;
};

}  // namespace cantle::proto
