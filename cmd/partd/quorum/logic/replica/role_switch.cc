#include "cmd/partd/quorum/logic/replica/role_switch.h"

#include <algorithm>
#include <deque>
#include <type_traits>
#include <utility>

namespace cantle::proto::quorum {

using base::Code;
using base::Instant;
using model::Epoch;

namespace {

constexpr base::Duration kBusyElectionTick = std::chrono::milliseconds(100);

template <class Variant>
void emit_if_external(Variant& effect, ReplicaEffects& out) {
  std::visit(
      [&out](auto& x) {
        if constexpr (std::is_constructible_v<ReplicaEffect, std::remove_reference_t<decltype(x)>>)
          out.emplace_back(std::move(x));
      },
      effect);
}

}  // namespace

RoleSwitch::RoleSwitch(const ReplicaSelf& self, Log& log, Follower& follower, Election& election, Beacons& beacons,
                       const MemberPlanner& planner, LogRepair& repair)
    : log_(log),
      follower_(follower),
      election_(election),
      planner_(planner),
      told_{self.who.token, repair.intact(), true},
      beacons_(beacons),
      repair_(repair),
      self_{self.who.server, self.who.assignment},
      incarnation_(self.who.incarnation),
      pipeline_(self.pipeline),
      kept_room_(self.kept_room),
      delays_(self.delays) {}

void RoleSwitch::elect(Instant now, const election::Input& input, Out& out) {
  for (auto& effect : election_.step(now, input)) {
    if (auto* leads = std::get_if<election::Lead>(&effect)) {
      lead(now, *leads, out);
    } else if (auto* votes = std::get_if<election::Electorate>(&effect)) {
      at_leader(
          now, out, [&](Leader& leader, Effects& effects) { leader.vote(now, std::move(votes->voters), effects); },
          votes->epoch);
    } else if (auto* stops = std::get_if<election::Stop>(&effect)) {
      stop_leading(now, stops->why, out);
    } else if (auto* seal = std::get_if<election::Seal>(&effect)) {
      stop_leading(now, "this replica is promising a higher epoch", out);
      Effects rest;
      if (follower_.epoch() < seal->promised) follower_.leave(rest);  // else it follows a newer leader
      pass(now, rest, out);
      out.emplace_back(std::move(*seal));
    } else if (const auto* borrows = std::get_if<election::Borrow>(&effect)) {
      Effects effects;
      repair_.borrow(*borrows, effects);
      pass(now, effects, out);
    } else if (auto* say = std::get_if<election::Say>(&effect)) {
      out.emplace_back(Say{say->level, "election", std::move(say->text)});
    } else if (const auto* follows = std::get_if<election::Follow>(&effect)) {
      out.emplace_back(Say{base::Level::info, "follow",
                           "epoch " + to_string(follows->epoch) + ", " +
                               (follows->leader.name.empty() ? "no leader" : follows->leader.name + " is the leader")});
    } else {
      emit_if_external(effect, out);
    }
  }
  elect_at_ = std::min(elect_at_, election_.next_look(now));
}

void RoleSwitch::pass(Instant now, Effects& effects, Out& out) {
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
      emit_if_external(effect, out);
    }
  }
  disk_.observe(now, !log_.quiet());
  for (const auto& in : told) elect(now, in, out);
}

void RoleSwitch::lead(Instant now, const election::Lead& e, Out& out) {
  std::deque<InBlock> unanswered;
  if (!e.renewed || !leader_)
    led_from_ = now;
  else
    unanswered = leader_->release_requests();
  stop_leading(now, "the leader record has a new epoch", out);
  out.emplace_back(Say{base::Level::notice, "lead", "epoch " + to_string(e.epoch) + (e.renewed ? ", renewed" : "")});
  Effects effects;
  follower_.leave(effects);
  repair_.cancel_snapshot();
  leader_ = std::make_unique<Leader>(self_, e.epoch, e.government.voters, log_, pipeline_, kept_room_);
  leader_->use_delays(delays_);
  leader_->adopt(std::move(unanswered));
  configure_leader(now, effects);
  leader_->begin(now, effects);
  renew_if_before_timeline(effects);
  pass(now, effects, out);
}

void RoleSwitch::stop_leading(Instant now, const std::string& why, Out& out) {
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

void RoleSwitch::configure_leader(Instant now, Effects& effects) {
  const auto* members = planner_.members();
  if (members == nullptr) return;
  leader_->use(now, members->pipeline, effects);
  leader_->prefer_snapshot(members->by_snapshot);
  leader_->feed(now, members->fed, effects);
}

void RoleSwitch::renew_if_before_timeline(Effects& effects) const {
  if (planner_.before_timeline(leader_->epoch()))
    effects.emplace_back(MetPromise{model::first_epoch(planner_.members()->timeline)});
}

void RoleSwitch::members_changed(Instant now, Out& out) {
  at_leader(now, out, [&](Leader&, Effects& effects) {
    configure_leader(now, effects);
    renew_if_before_timeline(effects);
  });
}

bool RoleSwitch::obeys(Instant now, const model::Envelope& envelope, Epoch epoch, Out& out) {
  if (!election_.admits(epoch)) return false;
  const auto& followed = follower_.leader();
  if (followed && followed->assignment == envelope.from_assignment && follower_.epoch() == epoch) return true;
  elect(now, election::LeaderMet{epoch, envelope.from_assignment, envelope.from, envelope.incarnation}, out);
  // It still leads if its own epoch is at least as high.
  return election_.admits(epoch) && !election_.leads();
}

void RoleSwitch::built(Instant now, BatchId batch, Epoch epoch, const base::Result<Leader::Placed>& placed, Out& out) {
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

void RoleSwitch::synced(Instant now, const model::LogPoint& point, Out& out) {
  log_.durable(point);
  disk_.synced();
  disk_.observe(now, !log_.quiet());
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.next(now, effects); });
}

void RoleSwitch::report_log(Instant now, Out& out) {
  const bool moving = !disk_.check_stalled(now, !log_.quiet());
  // If the other disks are as slow, an election would only add an outage.
  const auto* government = election_.government();
  const bool tolerated =
      !moving && told_.moving && government && !beacons_.ranking().faster_majority(government->voters);
  election::LogState state{model::token_of(log_.durable()), told_.whole, moving || tolerated};
  if (state.token == told_.token && state.moving == told_.moving) return;
  told_ = state;
  elect(now, state, out);
}

void RoleSwitch::report_if_intact(Instant now, Out& out) {
  if (!repair_.intact() || told_.whole) return;
  out.emplace_back(Say{base::Level::notice, "whole", "the log is intact again"});
  told_.whole = true;
  elect(now, told_, out);
}

void RoleSwitch::tick(Instant now, Out& out) {
  // A busy leader ticks every few milliseconds for its pipeline, which the election does not need.
  if (!serving() || now >= std::min(election_due(), election_ticked_at_ + kBusyElectionTick)) {
    election_ticked_at_ = now;
    report_log(now, out);
    elect(now, election::Tick{}, out);
    elect_at_ = election_.next_look(now);
  }
  at_leader(now, out, [&](Leader& leader, Effects& effects) { leader.tick(now, effects); });
}

Instant RoleSwitch::election_due() const {
  const auto check = disk_.next_check();
  return check && told_.moving ? std::min(elect_at_, *check) : elect_at_;
}

}  // namespace cantle::proto::quorum
