#include "cmd/partd/quorum/logic/quorum_replica.h"

#include <algorithm>
#include <utility>

namespace cantle::proto {

using namespace quorum;
using base::Code;
using base::Instant;
using model::Epoch;
using model::Hop;
using model::LogPoint;

namespace {
// In doubt there is nothing to name yet; a refusal that names epoch 0 would be none.
base::Result<model::PipeOpenReply> refused_open(const Election& election) {
  if (election.in_doubt())
    return base::fail(Code::unavailable, "this replica has not determined its promised epoch yet");
  model::PipeOpenReply reply;
  reply.refused = election.floor();
  return reply;
}
template <class Message>
void refuse_message(const Message& m, Epoch floor, ReplicaEffects& out) {
  out.emplace_back(
      SendAck{{m.envelope.from, m.envelope.from_assignment}, m.epoch, m.generation, floor, false, {}, {}, {}});
}
base::Result<model::PipeOpenReply> damaged() {
  return base::fail(Code::unavailable, "its log is damaged: it needs a snapshot");
}
}  // namespace

QuorumReplica::QuorumReplica(const ReplicaSelf& self, Beacons& beacons)
    : partition_(self.who.partition),
      assignment_(self.who.assignment),
      beacons_(beacons),
      log_(self.end, self.commit, self.epochs, self.cuts),
      election_(self.who, beacons),
      planner_(self.who, election_, beacons),
      repair_(self, log_, follower_, election_, planner_),
      role_(self, log_, follower_, election_, beacons, planner_, repair_),
      gate_(self.who.server, log_, election_, planner_, role_) {}

QuorumReplica::~QuorumReplica() = default;

// --- the election ----------------------------------------------------------------------------------

void QuorumReplica::elect(Instant now, const election::Input& input, Out& out) {
  role_.elect(now, input, out);
  if (log_.open_cut()) think_of_cut(now, out);
}

model::QuorumSuspectReply QuorumReplica::suspect(Instant now, const model::QuorumSuspect& question) {
  return election_.answer(now, question);
}

void QuorumReplica::resign(Instant now, const model::AssignmentId& successor, std::string why, Out& out) {
  elect(now, election::ResignAsked{successor, std::move(why)}, out);
}

// --- time ------------------------------------------------------------------------------------------

void QuorumReplica::tick(Instant now, Out& out) {
  role_.tick(now, out);
  if (planner_.change_wanted(role_.leader())) reform_if_due(now, out);
  if (const auto transfer = planner_.transfer_if_unfit(role_.leader())) elect(now, *transfer, out);
  transfer_if_due(now, out);
  if (planner_.change_wanted(role_.leader())) role_.tick_by(now + kReformEvery);
  think_of_cut(now, out);
  Effects effects;
  repair_.tick(now, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::marked_whole(Instant now, const base::Status& status, Out& out) {
  repair_.marked_whole(status);
  role_.report_if_intact(now, out);
}

void QuorumReplica::mended(Instant now, uint64_t number, base::Result<Mended> log, Out& out) {
  Effects effects;
  repair_.mended(now, number, std::move(log), effects);
  role_.pass(now, effects, out);
  role_.report_log(now, out);
  role_.report_if_intact(now, out);
}

// --- what only one has that cannot lead --------------------------------------------------------------

void QuorumReplica::lent(Instant now, uint64_t number, const base::Result<Lent>& lent, Out& out) {
  Effects effects;
  repair_.lent(number, lent, role_.leader() != nullptr, effects);
  role_.pass(now, effects, out);
}

// --- who votes -------------------------------------------------------------------------------------

void QuorumReplica::members(Instant now, Members members, Out& out) {
  planner_.set(std::move(members));
  role_.members_changed(now, out);
  reform_if_due(now, out);
  transfer_if_due(now, out);
}

// The leader must require a majority of both sets of voters before the election stores the new one (S61).
void QuorumReplica::reform_if_due(Instant now, Out& out) {
  const auto change = planner_.next_change(role_.leader());
  if (!change) return;
  if (const auto* reform = std::get_if<election::Reform>(&*change)) {
    Effects effects;
    role_.leader()->reform(now, reform->voters, effects);
    role_.pass(now, effects, out);
  }
  elect(now, *change, out);
}

void QuorumReplica::transfer_if_due(Instant now, Out& out) {
  if (const auto transfer = planner_.transfer_to_preferred(now, role_.leader(), role_.leads_since()))
    elect(now, *transfer, out);
}

base::Duration QuorumReplica::commit_allowance(Instant now) const {
  return std::max(beacons_.disk_allowance(), serving() ? role_.leader()->commit_allowance(now) : base::Duration{});
}

Instant QuorumReplica::next_tick() const {
  const auto* leader = role_.leader();
  return leader ? std::min({role_.election_due(), leader->next_tick(), cut_.next_tick()}) : role_.election_due();
}

void QuorumReplica::footprint(base::Footprint& f) const {
  f.add_members(log_, follower_);
  role_.footprint(f);
  f.add(&gate_);
  log_.footprint(f);
  if (role_.leader() == nullptr) return election_.footprint(f);
  f.add_members(cut_, planner_);
  role_.leader()->footprint(f);
  planner_.footprint(f);
}

// --- messages --------------------------------------------------------------------------------------

void QuorumReplica::open(Instant now, CallId call, const model::PipeOpen& m, Out& out) {
  if (!role_.obeys(now, m.envelope, m.epoch, out)) {
    out.emplace_back(AnswerOpen{call, refused_open(election_)});
    return;
  }
  Effects effects;
  if (repair_.has_hole()) {
    repair_.open_refused(now, {m.envelope.from, m.envelope.from_assignment}, effects);
    role_.pass(now, effects, out);
    out.emplace_back(AnswerOpen{call, damaged()});
    return;
  }
  gate_.leader_heard(now, m.commit);
  follower_.open(now, call, m, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::cut(Instant now, CallId call, const model::PipeCut& m, Out& out) {
  if (!role_.obeys(now, m.envelope, m.epoch, out)) {
    out.emplace_back(AnswerOpen{call, refused_open(election_)});
    return;
  }
  Effects effects;
  follower_.cut(now, call, m, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::block(Instant now, CallId call, const model::BlockHeader& header, const model::PipeBlock& m,
                          Out& out, model::AttemptId attempt) {
  if (!role_.obeys(now, m.envelope, m.epoch, out)) {
    refuse_message(m, election_.floor(), out);
    out.emplace_back(Release{call});
    return;
  }
  gate_.leader_heard(now, m.commit);
  ScratchEffects effects;
  follower_.block(now, call, header, m, effects, attempt);
  role_.pass(now, effects, out);
}

void QuorumReplica::commit(Instant now, const model::PipeCommit& m, Out& out) {
  if (!role_.obeys(now, m.envelope, m.epoch, out)) return refuse_message(m, election_.floor(), out);
  gate_.leader_heard(now, m.commit);
  ScratchEffects effects;
  follower_.commit(now, m, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::ack(Instant now, const model::PipeAck& m, Out& out) {
  role_.at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.acked(now, m, effects); });
  // Under load, a follower is caught up only just after its acknowledgement.
  if (planner_.change_wanted(role_.leader())) reform_if_due(now, out);
  transfer_if_due(now, out);
  if (log_.open_cut()) think_of_cut(now, out);
}

void QuorumReplica::outside(Instant now, const model::QuorumOutside& m, Out& out) {
  if (!role_.obeys(now, m.envelope, m.epoch, out)) return;
  Effects effects;
  repair_.snapshot_required(now, m, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::link_lost(Instant now, const model::ServerId& server, Out& out) {
  role_.at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.link_lost(now, server, effects); });
}

// --- answers ---------------------------------------------------------------------------------------

void QuorumReplica::take_failed(Instant now, const LogPoint& end, const base::Error& error, Out& out) {
  Effects effects;
  follower_.take_failed(end, error, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::durable(Instant now, Out& out) {
  ScratchEffects effects;
  if (auto* leader = role_.leader())
    leader->durable(now, effects);
  else
    follower_.durable(effects);
  role_.pass(now, effects, out);
  if (log_.open_cut()) think_of_cut(now, out);
}

void QuorumReplica::truncated(Instant now, const base::Status& status, Out& out) {
  Effects effects;
  follower_.truncated(status, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::opened(Instant now, const Hop& peer, Epoch epoch, uint64_t generation,
                           const base::Result<model::PipeOpenReply>& reply, Out& out) {
  role_.at_leader(
      now, out,
      [&](Leader& leader, Effects& effects) {
        // It obeys: what it answers to beacons counts for this epoch from now on.
        if (reply && reply->refused.value == 0)
          beacons_.accepted_by(peer.server, reply->incarnation, partition_, epoch);
        leader.opened(now, peer, generation, reply, effects);
      },
      epoch);
}

void QuorumReplica::point_found(Instant now, const Hop& peer, Epoch epoch, uint64_t generation,
                                const base::Result<LogPoint>& point, Out& out) {
  role_.at_leader(
      now, out, [&](Leader& leader, Effects& effects) { leader.point_found(now, peer, generation, point, effects); },
      epoch);
}

void QuorumReplica::old_sent(Instant now, const Hop& peer, Epoch epoch, uint64_t generation,
                             const base::Result<std::vector<LogPoint>>& sent, Out& out) {
  role_.at_leader(
      now, out, [&](Leader& leader, Effects& effects) { leader.old_sent(now, peer, generation, sent, effects); },
      epoch);
}

// --- a split or a merge ----------------------------------------------------------------------------

void QuorumReplica::reshape_seen(Instant now, const ReshapeSeen& seen, Out& out) {
  cut_.seen(seen);
  think_of_cut(now, out);
}

void QuorumReplica::reshape_read(Instant now, uint64_t number, const base::Result<ReshapeSeen>& seen, Out& out) {
  cut_.read(now, number, seen);
  think_of_cut(now, out);
}

model::ServerId QuorumReplica::unreachable_leader(Instant now) const {
  const auto* government = election_.government();
  const auto* leader = government != nullptr ? model::find_voter(government->voters, government->leader) : nullptr;
  return leader == nullptr || beacons_.both_ways(now, {*leader}) ? model::ServerId{} : leader->server;
}

void QuorumReplica::think_of_cut(Instant now, Out& out) {
  const auto* g = election_.government();
  auto* leader = role_.leader();
  Effects effects;
  cut_.set_disk_allowance(beacons_.disk_allowance());
  const auto report = cut_.think(now, leader, log_, g != nullptr ? g->cut : std::nullopt, effects);
  // First what is to be in the log: a vote may come of the other, and it says how long the log is.
  role_.pass(now, effects, out);
  if (role_.leader() != nullptr && report && *report != election_.cut_report())
    role_.elect(now, election::ReportCut{*report}, out);
}

void QuorumReplica::snapshot_pulled(Instant now, uint64_t number, const base::Result<model::SnapshotPlace>& place,
                                    Out& out) {
  Effects effects;
  repair_.snapshot_pulled(now, number, place, effects);
  role_.pass(now, effects, out);
}

void QuorumReplica::snapshot_installed(Instant now, base::Result<Rebuilt> log, Out& out) {
  Effects effects;
  repair_.snapshot_installed(now, std::move(log), effects);
  role_.pass(now, effects, out);
  role_.report_log(now, out);
  role_.report_if_intact(now, out);
}

// --- clients ---------------------------------------------------------------------------------------

std::optional<WriteSlot> QuorumReplica::admit_write(Instant now, RequestId request, size_t bytes, Instant deadline,
                                                    Out& out) {
  std::optional<WriteSlot> slot;
  if (role_.leader() == nullptr) out.emplace_back(Reply{request, base::fail(gate_.not_leader())});
  role_.at_leader(
      now, out, [&](Leader& leader, Effects& effects) { slot = leader.admit(now, request, bytes, deadline, effects); });
  return slot;
}

std::optional<WriteSlot> QuorumReplica::admit_waiting(Instant now, Out& out) {
  std::optional<WriteSlot> slot;
  role_.at_leader(now, out, [&](Leader& leader, Effects& effects) { slot = leader.admit_waiting(now, effects); });
  return slot;
}

void QuorumReplica::place(Instant now, const WriteSlot& slot, const Judged& judged, Out& out) {
  role_.at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.place(slot, judged, effects); });
}

void QuorumReplica::flush(Instant now, uint32_t min_records, Out& out) {
  role_.at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.flush(now, min_records, effects); });
}

ReplicaStatus QuorumReplica::status() const {
  ReplicaStatus s;
  const auto* leader = role_.leader();
  const bool leads = leader != nullptr;
  const auto* government = election_.government();
  const bool votes = government == nullptr || model::find_voter(government->voters, assignment_) != nullptr;
  s.role = follower_.faulted()  ? "faulted"
           : leads              ? "leader"
           : !votes             ? "learner"
           : follower_.leader() ? "follower"
                                : "voter";
  s.doing = election_.doing();
  s.epoch = leads ? leader->epoch() : election_.government() != nullptr ? election_.government()->epoch : Epoch{};
  s.leader = election_.leader();
  s.end = log_.end();
  s.durable = log_.durable();
  s.commit = log_.commit();
  s.serving = leads && leader->serving();
  s.cut = log_.open_cut();
  s.rebuild = repair_.rebuilding();
  s.since = role_.leads_since();
  if (leads) s.peers = leader->peers();
  return s;
}

}  // namespace cantle::proto
