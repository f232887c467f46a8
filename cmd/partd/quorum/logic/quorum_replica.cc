#include "cmd/partd/quorum/logic/quorum_replica.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"

namespace cantle::proto {

using namespace quorum;
using base::Code;
using base::Instant;
using model::Epoch;
using model::Hop;
using model::LogPoint;

namespace {
model::PipeOpenReply refusal(Epoch promised) {
  model::PipeOpenReply reply;
  reply.refused = promised;
  return reply;
}
base::Result<model::PipeOpenReply> damaged() {
  return base::fail(Code::unavailable, "its log is damaged: it needs a snapshot");
}

constexpr base::Duration kDiskCheckEvery = std::chrono::milliseconds(100);
constexpr base::Duration kBusyElectionTick = std::chrono::milliseconds(100);

// Effects in a reused buffer, for the steps that run for every write or block.
struct ScratchEffects : Effects {
  ScratchEffects() { swap(spare()); }
  ~ScratchEffects() {
    constexpr size_t kSpareEffectsMax = 1024;
    clear();
    if (capacity() <= kSpareEffectsMax) swap(spare());
  }
  static Effects& spare() {
    thread_local Effects buffer;
    return buffer;
  }
};

// Whether `voter` is a leader that needs no replacement: the preferred one if it is usable, else any in a leader rack.
bool should_lead(const model::Voter& voter, const model::Voters& voters, const model::PartitionId& partition,
                 const Members& members, const Beacons& beacons, Instant now, const model::ServerId& self) {
  const auto in_rack = [&](const model::Voter& v) { return beacons.ranking().in_leader_rack(partition, v.server); };
  if (members.leader_racks.empty() || std::none_of(voters.begin(), voters.end(), in_rack))
    return voter.assignment == members.preferred_leader;
  const auto* preferred = model::find_voter(voters, members.preferred_leader);
  if (preferred == nullptr || !in_rack(*preferred) || !beacons.fit(preferred->server)) return in_rack(voter);
  const auto heard = beacons.heard(preferred->server);
  const bool up = preferred->server == self || (heard && now - heard->at <= beacon::kSilent);
  return up ? voter.assignment == preferred->assignment : in_rack(voter);
}
}  // namespace

QuorumReplica::QuorumReplica(const ReplicaSelf& self, Beacons& beacons)
    : partition_(self.who.partition),
      self_{self.who.server, self.who.assignment},
      incarnation_(self.who.incarnation),
      beacons_(beacons),
      log_(self.end, self.commit, self.epochs, self.cuts),
      rebuild_(self.snapshot),
      mend_(self.gap),
      election_(self.who, beacons),
      pipeline_(self.pipeline),
      kept_room_(self.kept_room),
      delays_(self.delays),
      told_{self.who.token, self.who.whole && !self.who.hole, true},
      known_(self.who.whole),
      hole_(self.who.hole) {}

QuorumReplica::QuorumReplica(const ReplicaSelf& self, Beacons& beacons, Gatherer& gatherer)
    : QuorumReplica(self, beacons) {
  gatherer_ = &gatherer;
}

QuorumReplica::~QuorumReplica() = default;

// --- the election ----------------------------------------------------------------------------------

void QuorumReplica::elect(Instant now, const election::Input& input, Out& out) {
  join(now, election_.step(now, input), out);
  if (log_.open_cut()) think_of_cut(now, out);
}

model::QuorumSuspectReply QuorumReplica::suspect(Instant now, const model::QuorumSuspect& question) {
  return election_.answer(now, question);
}

void QuorumReplica::resign(Instant now, const model::AssignmentId& successor, std::string why, Out& out) {
  elect(now, election::ResignAsked{successor, std::move(why)}, out);
}

// What the election decided, in its order.
void QuorumReplica::join(Instant now, election::Effects effects, Out& out) {
  for (auto& effect : effects) {
    if (auto* leads = std::get_if<election::Lead>(&effect)) {
      lead(now, *leads, out);
    } else if (auto* votes = std::get_if<election::Electorate>(&effect)) {
      at_leader(
          now, out,
          [&](Leader& leader, Effects& effects_of) { leader.vote(now, std::move(votes->voters), effects_of); },
          votes->epoch);
    } else if (auto* stops = std::get_if<election::Stop>(&effect)) {
      stop_leading(now, stops->why, out);
    } else if (auto* seal = std::get_if<election::Seal>(&effect)) {
      stop_leading(now, "this replica is promising a higher epoch", out);
      Effects rest;
      if (follower_.epoch() < seal->promised) follower_.leave(rest);  // else it follows who was elected meanwhile
      pass(now, rest, out);
      out.emplace_back(std::move(*seal));
    } else if (const auto* borrows = std::get_if<election::Borrow>(&effect)) {
      borrow(*borrows, now, out);
    } else if (auto* say = std::get_if<election::Say>(&effect)) {
      out.emplace_back(Say{say->level, "election", std::move(say->text)});
    } else if (const auto* follows = std::get_if<election::Follow>(&effect)) {
      out.emplace_back(Say{base::Level::info, "follow",
                           "epoch " + to_string(follows->epoch) + ", " +
                               (follows->leader.name.empty() ? "no leader" : follows->leader.name + " is the leader")});
    } else {
      std::visit(
          [&out](auto& x) {
            if constexpr (std::is_constructible_v<ReplicaEffect, decltype(std::move(x))>)
              out.emplace_back(std::move(x));
          },
          effect);
    }
  }
  elect_at_ = std::min(elect_at_, election_.next_look(now));
}

void QuorumReplica::lead(Instant now, const election::Lead& e, Out& out) {
  std::deque<InBlock> under_way;
  if (!e.renewed || leading() == nullptr)
    led_from_ = now;
  else
    under_way = leader_->release_requests();
  stop_leading(now, "the leader record has a new epoch", out);
  out.emplace_back(Say{base::Level::notice, "lead", "epoch " + to_string(e.epoch) + (e.renewed ? ", renewed" : "")});
  Effects effects;
  follower_.leave(effects);
  rebuild_.stop();
  leader_ = std::make_unique<Leader>(self_, e.epoch, e.government.voters, log_, gatherer_, pipeline_, kept_room_);
  leader_->use_delays(delays_);
  leader_->adopt(std::move(under_way));
  if (members_) leader_->prefer_snapshot(members_->by_snapshot);
  if (members_) leader_->feed(now, members_->fed, effects);
  leader_->begin(now, effects);
  if (before_timeline()) effects.emplace_back(MetPromise{model::first_epoch(members_->timeline)});
  pass(now, effects, out);
}

void QuorumReplica::stop_leading(Instant now, const std::string& why, Out& out) {
  if (!leader_) return;
  out.emplace_back(Say{base::Level::notice, "stop", "epoch " + to_string(leader_->epoch()) + ": " + why});
  Effects effects;
  leader_->stop(base::Error(Code::not_leader, "the leader stopped: " + why), effects);
  if (leader_->building())
    former_.push_back(std::move(leader_));
  else
    leader_.reset();
  pass(now, effects, out);
}

// What the pipe's machines ask for; what concerns the election goes there.
void QuorumReplica::pass(Instant now, Effects& effects, Out& out) {
  std::vector<election::Input> told;
  for (auto& effect : effects) {
    if (auto* met = std::get_if<MetPromise>(&effect)) {
      told.emplace_back(election::PromiseMet{met->promise});
    } else if (auto* cannot = std::get_if<CannotLead>(&effect)) {
      told.emplace_back(election::ResignAsked{{}, "the store rejected a write: " + cannot->why});
    } else if (std::holds_alternative<Serving>(effect)) {
      elect_at_ = now;  // a split or a change of voters may have waited for this
    } else if (auto* answer = std::get_if<AnswerOpen>(&effect)) {
      if (answer->reply) answer->reply->incarnation = incarnation_;
      out.emplace_back(std::move(*answer));
    } else {
      std::visit(
          [&out](auto& x) {
            if constexpr (std::is_constructible_v<ReplicaEffect, decltype(std::move(x))>)
              out.emplace_back(std::move(x));
          },
          effect);
    }
  }
  watch_disk(now);
  for (const auto& in : told) join(now, election_.step(now, in), out);
}

// --- time ------------------------------------------------------------------------------------------

void QuorumReplica::tick(Instant now, Out& out) {
  // A busy leader ticks every few milliseconds for its pipeline, which the election does not need.
  if (!serving() || now >= std::min(election_due(), election_ticked_at_ + kBusyElectionTick)) {
    election_ticked_at_ = now;
    tell_log(now, out);
    join(now, election_.step(now, election::Tick{}), out);
    elect_at_ = election_.next_look(now);
  }
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.tick(now, effects); });
  if (reform_wanted()) reform_if_due(now, out);
  yield_if_unfit(now, out);
  transfer_if_due(now, out);
  if (reform_wanted()) elect_at_ = std::min(elect_at_, now + kReformEvery);
  think_of_cut(now, out);
  heal(out);
  Effects effects;
  rebuild_.tick(now, effects);
  if (hole_) mend_.tick(now, others(), effects);
  pass(now, effects, out);
}

// R16. What was committed with this replica's word, in whatever life of it, is in the log of every leader that is
// elected after that, before the start of its epoch.
void QuorumReplica::heal(Out& out) {
  if (told_.whole || hole_ || marking_ || !election_.doubted()) return;
  for (const auto& e : log_.epochs())
    if (e.epoch >= *election_.doubted() && log_.commit() >= e.first) {
      marking_ = true;
      out.emplace_back(MarkWhole{});
      return;
    }
}

void QuorumReplica::marked_whole(Instant now, const base::Status& status, Out& out) {
  marking_ = false;
  if (!status) return;
  known_ = true;
  log_whole(now, out);
}

void QuorumReplica::log_whole(Instant now, Out& out) {
  if (!known_ || hole_ || told_.whole) return;
  out.emplace_back(Say{base::Level::notice, "whole", "the log is intact again"});
  told_.whole = true;
  join(now, election_.step(now, told_), out);
}

// Whoever has, or is to have, this log.
std::vector<model::Hop> QuorumReplica::others() const {
  std::vector<model::Hop> all;
  if (members_) all = members_->fed;
  std::erase(all, self_);
  return all;
}

// The pipe is opened for the log as it is now: while it had a hole none was.
void QuorumReplica::mended(Instant now, uint64_t number, base::Result<Mended> log, Out& out) {
  Effects effects;
  base::Result<std::optional<model::LogGap>> next = std::optional<model::LogGap>();
  if (log)
    next = log->next;
  else
    next = base::fail(log.error());
  const bool ours = mend_.fetched(now, number, next, others(), effects);
  if (ours && log && hole_ && !rebuild_.installing()) {
    follower_.leave(effects);
    log_ = Log(log->log.end, log->log.commit, std::move(log->log.epochs), std::move(log->log.cuts));
    hole_ = log->next.has_value();
    if (!hole_) rebuild_.stop();
  }
  pass(now, effects, out);
  tell_log(now, out);
  log_whole(now, out);
}

// --- what only one has that cannot lead --------------------------------------------------------------

void QuorumReplica::borrow(const election::Borrow& e, Instant now, Out& out) {
  if (hole_ || !log_.quiet() || rebuild_.installing()) return;
  std::vector<Hop> sources;
  for (const auto& v : e.from) sources.push_back({v.server, v.assignment});
  Effects effects;
  borrow_.due(sources, e.promise, log_, effects);
  pass(now, effects, out);
}

base::Result<model::Lsn> QuorumReplica::may_lend(const model::QuorumLend& m) const {
  if (election_.in_doubt() || election_.promise() != m.promise || log_.end().epoch >= m.promise || leader_ ||
      follower_.leader())
    return base::fail(Code::unavailable, "this replica is not in an election for epoch " + to_string(m.promise));
  return last_common(m.end, m.epochs, log_.end(), log_.epochs());
}

void QuorumReplica::lent(Instant now, uint64_t number, const base::Result<Lent>& lent, Out& out) {
  const auto asked = borrow_.answered(number, lent && (!lent->blocks.empty() || lent->keep != log_.end()));
  Effects effects;
  const bool as_it_was = asked && !leader_ && !hole_ && !rebuild_.installing() && log_.end() == asked->end &&
                         election_.promise() == asked->promise && !election_.in_doubt();
  if (lent && as_it_was) {
    out.emplace_back(Say{base::Level::notice, "borrow",
                         "fetched " + std::to_string(lent->blocks.size()) + " blocks after LSN " +
                             to_string(lent->keep.lsn) + " from " + asked->from.server.name +
                             ", which has a longer log but cannot lead"});
    follower_.lent(*lent, effects);
  } else if (lent) {
    for (const auto& b : lent->blocks) effects.emplace_back(Release{b.call});
  } else if (asked) {
    out.emplace_back(Say{base::Level::info, "borrow", asked->from.server.name + ": " + to_string(lent.error())});
  }
  pass(now, effects, out);
}

// --- who votes -------------------------------------------------------------------------------------

void QuorumReplica::members(Instant now, Members members, Out& out) {
  if (members_ && members_->preferred_leader != members.preferred_leader) transfer_wait_.reset();
  if (members_ && members_->leader_racks != members.leader_racks) transfer_wait_.reset();
  beacons_.ranking().set_leader_racks(partition_, members.leader_racks);
  members_ = std::move(members);
  pipeline_ = members_->pipeline;
  at_leader(now, out, [&](Leader& leader, Effects& effects) {
    leader.use(now, pipeline_, effects);
    leader.prefer_snapshot(members_->by_snapshot);
    leader.feed(now, members_->fed, effects);
    if (before_timeline()) effects.emplace_back(MetPromise{model::first_epoch(members_->timeline)});
  });
  reform_if_due(now, out);
  transfer_if_due(now, out);
}

model::AssignmentId quorum::successor_of(const std::vector<Leader::PeerStatus>& peers, const Members& members) {
  const Leader::PeerStatus* best = nullptr;
  for (const auto& peer : peers)
    if (peer.votes && peer.state == Leader::PeerState::joined &&
        model::find_voter(members.voters, peer.hop.assignment) != nullptr &&
        (best == nullptr || peer.acked.lsn > best->acked.lsn ||
         (peer.acked.lsn == best->acked.lsn && peer.hop.assignment == members.preferred_leader)))
      best = &peer;
  return best == nullptr ? model::AssignmentId{} : best->hop.assignment;
}

model::AssignmentId QuorumReplica::successor() const {
  if (const auto fit = fit_successor(); !fit.none()) return fit;
  return leader_ && members_ ? successor_of(leader_->peers(), *members_) : model::AssignmentId{};
}

model::AssignmentId QuorumReplica::fit_successor() const {
  if (!leader_ || !members_) return {};
  auto peers = leader_->peers();
  std::erase_if(peers, [this](const auto& peer) { return !election_.fit(peer.hop.server); });
  const auto anywhere = successor_of(peers, *members_);
  std::erase_if(peers, [this](const auto& p) { return !beacons_.ranking().in_leader_rack(partition_, p.hop.server); });
  const auto in_rack = successor_of(peers, *members_);
  return in_rack.none() ? anywhere : in_rack;
}

// Without a fit follower it keeps leading, so that reads and deletes still work.
void QuorumReplica::yield_if_unfit(Instant now, Out& out) {
  if (leading() == nullptr || election_.fit(self_.server) || parked() || !election_.may_reform()) return;
  if (const auto to = fit_successor(); !to.none()) resign(now, to, "this server is not fit to lead", out);
}

// By the map, as far as this leader may act on it: whoever is to have a vote may be level at any time.
bool QuorumReplica::reform_wanted() const {
  if (!leader_ || leader_->stopped() || !members_ || !election_.government()) return false;
  const auto& government = *election_.government();
  if (members_->txnseq < government.txnseq) return false;
  return government.txnseq < members_->acknowledge || government.voters.size() > members_->voters.size() ||
         std::any_of(members_->voters.begin(), members_->voters.end(), [&](const auto& wanted) {
           return model::find_voter(government.voters, wanted.assignment) == nullptr;
         });
}

// One voter at a time, and only one that has everything that is committed: from the moment of reform() on nothing is
// committed, and no read answered, without a majority of either set (S61).
void QuorumReplica::reform_if_due(Instant now, Out& out) {
  auto* leader = leading();
  if (leader == nullptr || !leader->serving() || !members_ || !election_.may_reform()) return;
  const auto& government = *election_.government();
  // It does not know why they are who they are: they may have been swapped by a newer map, and swapped back by this one
  // once what is swapped out has been dropped.
  if (members_->txnseq < government.txnseq) return;
  auto next = government.voters;
  bool due = government.txnseq < members_->acknowledge;
  for (const auto& wanted : members_->voters) {
    if (model::find_voter(next, wanted.assignment) != nullptr) continue;
    const auto at = std::find_if(next.begin(), next.end(), [&](const auto& v) { return v.slot == wanted.slot; });
    if (!leader->level({wanted.server, wanted.assignment})) {
      due = false;  // nothing is settled before it is who it should be
      continue;
    }
    if (at == next.end()) {  // nobody votes for that slot since a recovery without a majority (quorum_recovery.h)
      next.insert(std::find_if(next.begin(), next.end(), [&](const auto& v) { return v.slot > wanted.slot; }), wanted);
      due = true;
      break;
    }
    if (at->assignment == self_.assignment) return leave(now, wanted, next, out);
    *at = wanted;
    due = true;
    break;
  }
  const auto surplus = std::find_if(next.begin(), next.end(), [&](const auto& v) {
    return std::none_of(members_->voters.begin(), members_->voters.end(),
                        [&](const auto& w) { return w.slot == v.slot; });
  });
  if (next == government.voters && surplus != next.end()) {
    if (surplus->assignment == self_.assignment) return leave(now, *surplus, next, out);
    next.erase(surplus);
    // A majority of five that has a block can be a minority of the three that remain after two removals.
    due = model::majority_of(next, [&](const auto& v) {
      return v.assignment == self_.assignment || leader->level({v.server, v.assignment});
    });
  }
  if (!due) return;
  Effects effects;
  leader->reform(now, next, effects);
  pass(now, effects, out);
  elect(now, election::Reform{next, members_->txnseq}, out);
}

// Waits out kRest first: the preferred leader may have just stepped down, and then it cannot be elected.
void QuorumReplica::transfer_if_due(Instant now, Out& out) {
  const auto* government = election_.government();
  if (!members_ || government == nullptr) return;
  if (members_->preferred_leader.none() && members_->leader_racks.empty()) return;
  const auto& voters = government->voters;
  const auto wanted = [&](const model::Voter& v) {
    return should_lead(v, voters, partition_, *members_, beacons_, now, self_.server);
  };
  if (const auto* current = model::find_voter(voters, government->leader); current != nullptr && wanted(*current))
    return transfer_wait_.reset();
  if (!serving() || parked() || !election_.may_reform() || reform_wanted()) return;
  if (now < led_from_ + transfer_wait_.peek()) return;
  for (size_t i = 0; i < voters.size(); ++i) {
    const auto to = voters[(first_slot(partition_, voters) + i) % voters.size()];
    if (!wanted(to) || !election_.fit(to.server) || !leader_->level({to.server, to.assignment})) continue;
    transfer_wait_.next();
    return resign(now, to.assignment, "transferring leadership to the preferred leader " + to.server.name, out);
  }
}

// It is the one that is replaced: another leads first, and sees to it. The only voter there is stops, and is swapped
// for one that has everything it had committed by then.
void QuorumReplica::leave(Instant now, const model::Voter& instead, const model::Voters& voters, Out& out) {
  const std::string why = "this replica is being replaced";
  if (voters.size() == 1)
    return elect(now, election::ResignAsked{instead.assignment, why, election::Reform{{instead}, members_->txnseq}},
                 out);
  if (const auto best = successor(); !best.none()) elect(now, election::ResignAsked{best, why}, out);
}

base::Duration QuorumReplica::commit_allowance(Instant now) const {
  return std::max(beacons_.disk_allowance(), serving() ? leader_->commit_allowance(now) : base::Duration{});
}

Instant QuorumReplica::next_tick() const {
  const bool leads = leader_ && !leader_->stopped();
  return leads ? std::min({election_due(), leader_->next_tick(), cut_.next_tick()}) : election_due();
}

void QuorumReplica::footprint(base::Footprint& f) const {
  f.add_members(log_, follower_);
  f.add(&leader_);
  f.add_members(told_, told_commit_);
  log_.footprint(f);
  if (!leader_) return election_.footprint(f);
  f.add_members(cut_, members_);
  leader_->footprint(f);
  if (const auto* government = election_.government(); government != nullptr && members_) {
    f.add(government);
    f.add(government->voters.data(), government->voters.size());
    f.add(members_->voters.data(), members_->voters.size());
  }
}

Instant QuorumReplica::election_due() const {
  auto at = elect_at_;
  if (busy_since_ && told_.moving) {
    const auto stalls_at = *busy_since_ + kDiskStill;
    at = std::min(at, disk_checked_at_ < stalls_at ? stalls_at : disk_checked_at_ + kDiskCheckEvery);
  }
  return at;
}

// At every step, as looks may be far apart: what was quiet at the last one says nothing of how long it has been busy.
void QuorumReplica::watch_disk(Instant now) {
  if (!log_.quiet())
    busy_since_ = busy_since_.value_or(now);
  else
    busy_since_.reset();
}

void QuorumReplica::tell_log(Instant now, Out& out) {
  watch_disk(now);
  const bool moving = !busy_since_ || now - *busy_since_ < kDiskStill;
  disk_checked_at_ = now;
  // If the other disks are as slow, an election would only add an outage.
  const auto* government = election_.government();
  const bool tolerated =
      !moving && told_.moving && government && !beacons_.ranking().faster_majority(government->voters);
  election::LogState state{model::token_of(log_.durable()), told_.whole, moving || tolerated};
  if (state.token == told_.token && state.moving == told_.moving) return;
  told_ = state;
  join(now, election_.step(now, state), out);
}

template <class Act>
void QuorumReplica::at_leader(Instant now, Out& out, Act act, std::optional<Epoch> epoch) {
  auto* leader = leading();
  if (leader == nullptr || (epoch && leader->epoch() != *epoch)) return;
  ScratchEffects effects;
  act(*leader, effects);
  if (!effects.empty()) pass(now, effects, out);
}

// --- messages --------------------------------------------------------------------------------------

bool QuorumReplica::admit(Instant now, const model::Envelope& envelope, Epoch epoch, Out& out) {
  if (!election_.admits(epoch)) return false;
  const auto& followed = follower_.leader();
  if (followed && followed->assignment == envelope.from_assignment && follower_.epoch() == epoch) return true;
  join(now,
       election_.step(now, election::LeaderMet{epoch, envelope.from_assignment, envelope.from, envelope.incarnation}),
       out);
  // One that leads at that epoch or above obeys nobody of it.
  return election_.admits(epoch) && !election_.leads();
}

// In doubt there is nothing to name yet; a refusal that names epoch 0 would be none.
base::Result<model::PipeOpenReply> QuorumReplica::refused() const {
  if (election_.in_doubt())
    return base::fail(Code::unavailable, "this replica has not determined its promised epoch yet");
  return refusal(election_.floor());
}

void QuorumReplica::open(Instant now, CallId call, const model::PipeOpen& m, Out& out) {
  if (!admit(now, m.envelope, m.epoch, out)) {
    out.emplace_back(AnswerOpen{call, refused()});
    return;
  }
  Effects effects;
  if (hole_) {
    if (!mend_.hopeful(now, others())) rebuild_.told(now, {m.envelope.from, m.envelope.from_assignment}, effects);
    pass(now, effects, out);
    out.emplace_back(AnswerOpen{call, damaged()});
    return;
  }
  word_at_ = now;
  told_commit_ = std::max(told_commit_, m.commit);
  follower_.open(now, call, m, effects);
  pass(now, effects, out);
}

void QuorumReplica::cut(Instant now, CallId call, const model::PipeCut& m, Out& out) {
  if (!admit(now, m.envelope, m.epoch, out)) {
    out.emplace_back(AnswerOpen{call, refused()});
    return;
  }
  Effects effects;
  follower_.cut(now, call, m, effects);
  pass(now, effects, out);
}

void QuorumReplica::block(Instant now, CallId call, const model::BlockHeader& header, const model::PipeBlock& m,
                          Out& out, model::AttemptId attempt) {
  if (!admit(now, m.envelope, m.epoch, out)) {
    refuse(m.envelope, m.epoch, m.generation, out);
    out.emplace_back(Release{call});
    return;
  }
  word_at_ = now;
  told_commit_ = std::max(told_commit_, m.commit);
  ScratchEffects effects;
  follower_.block(now, call, header, m, effects, attempt);
  pass(now, effects, out);
}

void QuorumReplica::refuse(const model::Envelope& from, Epoch epoch, uint64_t generation, Out& out) {
  out.emplace_back(SendAck{.to = {from.from, from.from_assignment},
                           .epoch = epoch,
                           .generation = generation,
                           .refused = election_.floor(),
                           .gap = false,
                           .error = {},
                           .durable = {},
                           .commit = {}});
}

void QuorumReplica::commit(Instant now, const model::PipeCommit& m, Out& out) {
  if (!admit(now, m.envelope, m.epoch, out)) return refuse(m.envelope, m.epoch, m.generation, out);
  word_at_ = now;
  told_commit_ = std::max(told_commit_, m.commit);
  ScratchEffects effects;
  follower_.commit(now, m, effects);
  pass(now, effects, out);
}

void QuorumReplica::ack(Instant now, const model::PipeAck& m, Out& out) {
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.acked(now, m, effects); });
  // Under load, a follower is caught up only just after its acknowledgement.
  if (reform_wanted()) reform_if_due(now, out);
  transfer_if_due(now, out);
  if (log_.open_cut()) think_of_cut(now, out);
}

void QuorumReplica::outside(Instant now, const model::QuorumOutside& m, Out& out) {
  if (!admit(now, m.envelope, m.epoch, out)) return;
  // Installing a snapshot closes the stream. Until it is reopened, the message is about the previous log.
  if (!follower_.leader()) return;
  Effects effects;
  rebuild_.told(now, {m.envelope.from, m.envelope.from_assignment}, m.sources, effects);
  pass(now, effects, out);
}

base::Result<model::Lsn> QuorumReplica::may_relay(const model::PipeRelay& m) const {
  if (follower_.leader() != Hop{m.envelope.from, m.envelope.from_assignment} || follower_.epoch() != m.epoch ||
      !election_.admits(m.epoch) || follower_.faulted() || hole_ || rebuild_.installing())
    return base::fail(Code::unavailable, "this replica is not an intact follower in epoch " + to_string(m.epoch));
  const auto last = std::min(m.through, log_.commit());
  if (m.from > last)
    return base::fail(Code::catching_up, "LSN " + to_string(m.from) + " is not committed on this replica yet");
  return last;
}

void QuorumReplica::link_lost(Instant now, const model::ServerId& server, Out& out) {
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.link_lost(now, server, effects); });
}

// --- answers ---------------------------------------------------------------------------------------

void QuorumReplica::built(Instant now, BatchId batch, Epoch epoch, const base::Result<Leader::Placed>& placed,
                          Out& out) {
  ScratchEffects effects;
  if (leader_ && leader_->epoch() == epoch) {
    leader_->built(now, batch, placed, effects);
  } else {
    const auto it =
        std::find_if(former_.begin(), former_.end(), [&](const auto& former) { return former->epoch() == epoch; });
    if (it == former_.end()) return;
    (*it)->built(now, batch, placed, effects);
    if (!(*it)->building()) former_.erase(it);
  }
  pass(now, effects, out);
}

void QuorumReplica::take_failed(Instant now, const LogPoint& end, const base::Error& error, Out& out) {
  Effects effects;
  follower_.take_failed(end, error, effects);
  pass(now, effects, out);
}

void QuorumReplica::synced(Instant now, const LogPoint& point, Out& out) {
  log_.durable(point);
  busy_since_.reset();
  watch_disk(now);
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.next(now, effects); });
}

void QuorumReplica::durable(Instant now, Out& out) {
  ScratchEffects effects;
  if (auto* leader = leading())
    leader->durable(now, effects);
  else
    follower_.durable(effects);
  pass(now, effects, out);
  if (log_.open_cut()) think_of_cut(now, out);
}

void QuorumReplica::truncated(Instant now, const base::Status& status, Out& out) {
  Effects effects;
  follower_.truncated(status, effects);
  pass(now, effects, out);
}

void QuorumReplica::opened(Instant now, const Hop& peer, Epoch epoch, uint64_t generation,
                           const base::Result<model::PipeOpenReply>& reply, Out& out) {
  at_leader(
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
  at_leader(
      now, out, [&](Leader& leader, Effects& effects) { leader.point_found(now, peer, generation, point, effects); },
      epoch);
}

void QuorumReplica::old_sent(Instant now, const Hop& peer, Epoch epoch, uint64_t generation,
                             const base::Result<std::vector<LogPoint>>& sent, Out& out) {
  at_leader(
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

void QuorumReplica::think_of_cut(Instant now, Out& out) {
  const auto* g = election_.government();
  auto* leader = leading();
  Effects effects;
  const auto report = cut_.think(now, leader, log_, g != nullptr ? g->cut : std::nullopt, effects);
  // First what is to be in the log: a vote may come of the other, and it says how long the log is.
  pass(now, effects, out);
  if (leading() != nullptr && report && *report != election_.cut_report())
    join(now, election_.step(now, election::ReportCut{*report}), out);
}

void QuorumReplica::snapshot_pulled(Instant now, uint64_t number, const base::Result<model::SnapshotPlace>& place,
                                    Out& out) {
  Effects effects;
  rebuild_.pulled(now, number, place, effects);
  pass(now, effects, out);
}

// Another log is in the place of the one that the pipe was opened for: it has to be opened anew.
void QuorumReplica::snapshot_installed(Instant now, base::Result<Rebuilt> log, Out& out) {
  Effects effects;
  base::Status status = base::ok();
  if (log) {
    follower_.leave(effects);
    log_ = Log(log->end, log->commit, std::move(log->epochs), std::move(log->cuts));
    hole_ = false;
    mend_.stop();
    // Prompts the leader to reopen the stream now instead of after kOutsideAgain.
    if (rebuild_.busy() && election_.admits(election_.follows()))
      effects.emplace_back(SendAck{rebuild_.leader(), election_.follows(), 0, {}, false, {}, {}, {}});
  } else {
    status = base::fail(log.error());
  }
  rebuild_.installed(now, status, effects);
  pass(now, effects, out);
  tell_log(now, out);
  log_whole(now, out);
}

// --- clients ---------------------------------------------------------------------------------------

base::Error QuorumReplica::not_leader() const {
  base::Error e(Code::not_leader, election_.leader().name.empty() || election_.leader() == self_.server
                                      ? "no leader is known"
                                      : election_.leader().name + " is the leader");
  if (election_.leader() != self_.server) e.detail = election_.leader().name;
  return e;
}

base::Status QuorumReplica::may_write() const {
  if (!leader_ || leader_->stopped() || before_timeline()) return base::fail(not_leader());
  return base::ok();
}

std::optional<WriteSlot> QuorumReplica::admit_write(Instant now, RequestId request, size_t bytes, Instant deadline,
                                                    Out& out) {
  std::optional<WriteSlot> slot;
  if (leading() == nullptr) out.emplace_back(Reply{request, base::fail(not_leader())});
  at_leader(now, out,
            [&](Leader& leader, Effects& effects) { slot = leader.admit(now, request, bytes, deadline, effects); });
  return slot;
}

std::optional<WriteSlot> QuorumReplica::admit_waiting(Instant now, Out& out) {
  std::optional<WriteSlot> slot;
  at_leader(now, out, [&](Leader& leader, Effects& effects) { slot = leader.admit_waiting(now, effects); });
  return slot;
}

void QuorumReplica::place(Instant now, const WriteSlot& slot, const Judged& judged, Out& out) {
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.place(slot, judged, effects); });
}

void QuorumReplica::write(Instant now, RequestId request, size_t bytes, Instant deadline, Out& out) {
  CHECK(gatherer_ != nullptr);
  if (const auto slot = admit_write(now, request, bytes, deadline, out))
    place(now, *slot, gatherer_->gather(request, slot->batch, slot->epoch, slot->first), out);
}

void QuorumReplica::flush(Instant now, uint32_t min_records, Out& out) {
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.flush(now, min_records, effects); });
}

base::Status QuorumReplica::may_read(Instant now) const {
  if (!leader_ || leader_->stopped()) return base::fail(not_leader());
  if (!leader_->serving()) return base::fail(Code::unavailable, "the leader is taking over");
  if (log_.committed_cut()) return base::fail(Code::unavailable, "the partition is being split or merged");
  if (election_.lease_until() <= now)
    return base::fail(Code::unavailable,
                      "the leader's lease has expired: a majority of the replicas has not responded");
  return base::ok();
}

model::Lsn QuorumReplica::shown(model::Lsn visible) const {
  const auto cut = this->cut();
  return cut ? std::min(visible, cut->at.lsn) : visible;
}

// Not even the start of an epoch: it is new, or what it came of is elsewhere, and it is not filled yet. That there is
// no such key in it says nothing.
base::Status QuorumReplica::may_read_any(model::Lsn shown) const {
  if (shown.value == 0) return base::fail(Code::catching_up, "this replica has no data yet");
  return base::ok();
}

// It leads, with a lease, or a leader has spoken to it in this life and it shows all that it was told of as committed.
base::Status QuorumReplica::may_read_session(Instant now, model::Lsn shown, model::Lsn seen) const {
  TRY(may_read_any(shown));
  const bool current = may_read(now).has_value() || (word_at_ != Instant{} && shown >= told_commit_);
  if (shown >= seen && current) return base::ok();
  return base::fail(Code::catching_up,
                    "this replica is behind the position seen by the client or reported by the leader; retry later");
}

ReplicaStatus QuorumReplica::status() const {
  ReplicaStatus s;
  const bool leads = leader_ && !leader_->stopped();
  const auto* government = election_.government();
  const bool votes = government == nullptr || model::find_voter(government->voters, self_.assignment) != nullptr;
  s.role = follower_.faulted()  ? "faulted"
           : leads              ? "leader"
           : !votes             ? "learner"
           : follower_.leader() ? "follower"
                                : "voter";
  s.doing = election_.doing();
  s.epoch = leads ? leader_->epoch() : election_.government() != nullptr ? election_.government()->epoch : Epoch{};
  s.leader = election_.leader();
  s.end = log_.end();
  s.durable = log_.durable();
  s.commit = log_.commit();
  s.serving = leads && leader_->serving();
  s.cut = log_.open_cut();
  s.rebuild = rebuild_.busy();
  s.since = led_from_;
  if (leads) s.peers = leader_->peers();
  return s;
}

}  // namespace cantle::proto
