#include "cmd/partd/election/logic/election.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto {

using namespace election;
using base::Instant;
using model::AssignmentId;
using model::Epoch;
using model::Voter;

Election::Election(Self self, Beacons& beacons)
    : self_(std::move(self)),
      beacons_(&beacons),
      log_{self_.token, self_.whole && !self_.hole, true},
      fence_(self_, beacons),
      writer_(self_),
      monitor_(self_, beacons),
      leadership_(self_, beacons),
      campaign_(self_, beacons) {}

Effects Election::step(Instant now, const Input& input) {
  leadership_.invalidate_lease();
  std::visit([&](const auto& in) { on(now, in); }, input);
  monitor_.learn_incarnation();
  if (const auto number = writer_.timed_out(now)) on(now, Swapped{*number, SwapResult::unknown});
  if (leads()) think_as_leader(now);
  if (!leads()) think_as_voter(now);
  publisher_.poll(now, out_);
  leadership_.invalidate_lease();
  return out_.take();
}

std::string_view Election::doing() const {
  if (leads()) return "leads";
  return campaign_.idle() && monitor_.leader().server.name.empty() ? "waits for a government" : campaign_.doing();
}

bool Election::admits(Epoch epoch) const { return epoch >= floor() && !in_doubt(); }

bool Election::can_lead(Instant now) const {
  if (!log_.whole || !log_.moving || !reader_.has_record() || leadership_.resting(now)) return false;
  return beacons_->both_ways(now, reader_.government().voters);
}

bool Election::calm() const {
  return campaign_.idle() && reader_.idle() && writer_.idle() && publisher_.idle() && !leadership_.reforming() &&
         !leadership_.vacating(reader_.government());
}

Instant Election::next_look(Instant now) const {
  NextWakeup wakeup(now, calm() ? kCalmTick : kTick);
  reader_.schedule(wakeup);
  monitor_.schedule(wakeup);
  publisher_.schedule(wakeup);
  if (!campaign_.idle()) campaign_.schedule(wakeup, reader_.government());
  if (wants_votes(now)) votes_.schedule(wakeup);
  if (leads())
    wakeup.add(leadership_.contact_deadline(now, reader_.government().voters) + std::chrono::milliseconds(1));
  if (!writer_.pending()) wakeup.add(writer_.not_before());
  wakeup.add(fence_.retry_at());
  if (in_doubt()) wakeup.add(beacons_->may_seal_from());
  return wakeup.get();
}

// --- what came -------------------------------------------------------------------------------------------------

void Election::on(Instant now, const GovernmentRead& in) {
  if (auto observed = reader_.complete(now, in)) adopt(now, std::move(*observed));
}

void Election::on(Instant now, const Swapped& in) {
  if (!writer_.awaits(in.number)) return;
  if (auto written = writer_.complete(now, in, leads().has_value(), out_)) return adopt(now, std::move(*written));
  reader_.want_now(now);
}

void Election::on(Instant now, const Sealed& in) {
  if (!fence_.complete(now, in, out_)) return;
  campaign_.sealed(context(now), in.log.has_value());
  if (in.log)
    log_.token = *in.log;
  else
    reader_.defer(fence_.retry_at());
}

void Election::on(Instant, const VotesRead& in) {
  if (votes_.complete(in)) publisher_.verify(in.number, *in.votes);
}

void Election::on(Instant, const VoteHeard& in) {
  const auto& by = in.vote.assignment;
  if (by == self_.assignment || (government() && model::find_voter(government()->voters, by) == nullptr)) return;
  votes_.hear(in.vote, out_);
}

void Election::on(Instant now, const SuspectAnswered& in) {
  if (campaign_.answered(now, in) && in.answer->epoch > fence_.highest()) reader_.want_now(now);
}

// A bell that names nobody rings for all partitions of its table: those that have nothing to ask are not all read at
// once.
void Election::on(Instant now, const Rung& in) {
  if (!in.named && calm() && (leads() || monitor_.cause(now) == Cause::none))
    return reader_.refresh_by(now + kRungCalm);
  if (!in.named) votes_.poll_at(now);
  reader_.want_now(now);
}

void Election::on(Instant now, const LeaderMet& in) {
  if (leads() && in.epoch <= *leads()) return;
  if (!admits(in.epoch) || !beacons_->accept(in.server, in.incarnation, self_.partition, in.epoch)) return;
  fence_.observe(now, in.epoch);
  monitor_.learn({in.epoch, in.assignment, in.server, in.incarnation, now}, out_);
  if (!reader_.has_record() || reader_.government().epoch < in.epoch) reader_.want_now(now);
}

void Election::on(Instant now, const ResignAsked& in) {
  const auto led = leads();
  if (!led) return;
  leadership_.resign(now, in, out_);
  release(now, *led, in.successor);
  writer_.skip_delay(now);
  const auto* told = beacons_->released_by(self_.server, self_.partition);
  for (const auto& v : reader_.government().voters)
    if (v.assignment != self_.assignment) out_.add(SendRelease{v, told->released.epoch, in.successor});
}

void Election::on(Instant, const Reform& in) {
  if (may_reform()) leadership_.reform(in, reader_.record().version);
}

model::QuorumSuspectReply Election::answer(Instant now, const model::QuorumSuspect& question) {
  const auto highest = fence_.highest();
  if (leads() || question.epoch < highest) return {false, highest};
  if (question.epoch == follows()) {
    const bool misses = monitor_.cause(now) != Cause::none;
    if (misses) campaign_.ask_again(now);  // the sender will now agree
    return {misses, highest};
  }
  // A leader that is not known here yet.
  reader_.want_now(now);
  const auto heard = beacons_->heard(question.server);
  return {!heard || heard->at + beacon::kSilent < now, highest};
}

// --- what is known ---------------------------------------------------------------------------------------------

void Election::adopt(Instant now, ObservedGovernment observed) {
  if (fence_.reject_record(observed.government.epoch, observed.source.sent(), out_))
    return reader_.want_at(now + kReadAgain);
  reader_.accept(now, std::move(observed));
  const auto& now_is = reader_.government();
  fence_.observe(now, now_is.epoch);
  beacons_->governed(self_.partition, now_is.epoch);
  const bool ours = writer_.resolve_claims(reader_.record());
  const Voter* leader = model::find_voter(now_is.voters, now_is.leader);
  monitor_.learn({now_is.epoch, now_is.leader, leader ? leader->server : model::ServerId{}, {}, now}, out_);
  if (now_is.leader != self_.assignment) {
    if (leads()) stop(now, "the leader record changed in epoch " + to_string(now_is.epoch));
    return;
  }
  if (leads() == now_is.epoch) return leadership_.confirm(reader_.record(), out_);
  if (ours) {
    writer_.drop_claims();
    campaign_.end(context(now));
    return leadership_.begin(now, now_is, out_);
  }
  // Of a life before, or of a leadership that was resigned or given up: it is never taken up again (S6). Those who
  // hear this server's beacons would wait for it otherwise.
  if (leads()) stop(now, "the leader record names this server, which did not request leadership");
  beacons_->release(now, {self_.partition, now_is.epoch, {}});
}

void Election::stop(Instant now, std::string why) {
  const auto led = leads().value();
  leadership_.stop(std::move(why), out_);
  release(now, led, {});
}

// The lease ends here, before anything else: of every epoch that this replica may have been given.
void Election::release(Instant now, Epoch led, AssignmentId successor) {
  beacons_->release(now, {self_.partition, std::max(led, writer_.drop_claims()), successor});
  beacons_->governed(self_.partition, fence_.highest());  // the next leader may be known already
  writer_.abandon();
}

// --- what to do ------------------------------------------------------------------------------------------------

void Election::think_as_leader(Instant now) {
  CHECK(campaign_.idle());
  if (fence_.highest() > leads()) return stop(now, "epoch " + to_string(fence_.highest()) + " has another leader");
  if (!log_.moving) return on(now, ResignAsked{{}, "the disk is stalled"});  // S26
  if (const char* why = leadership_.check_majority(now, reader_.government().voters))
    return on(now, ResignAsked{{}, why});
  update_record(now);
  reader_.poll(now, out_);
}

void Election::think_as_voter(Instant now) {
  // Nobody would be led by what this replica does not know of: it says that it does not lead there.
  if (writer_.unknown_too_long(now)) {
    const auto given_up = writer_.drop_claims();
    if (given_up.value != 0) beacons_->release(now, {self_.partition, given_up, {}});
  }
  if (in_doubt()) return seal_in_doubt(now);
  const Voter* voter = government() ? model::find_voter(government()->voters, self_.assignment) : nullptr;
  if (voter != nullptr && !campaign_.claiming()) update_record(now);
  const auto why = monitor_.cause(now);
  // R16. One whose log was whole when it started knows what it has confirmed since.
  const bool damaged = !self_.whole && !log_.whole;
  if (voter == nullptr || damaged) {
    campaign_.end(context(now));
    if (why != Cause::none) reader_.want();  // this replica may have become a voter, and be needed
    return reader_.poll(now, out_);
  }
  campaign_.advance(context(now), why, monitor_.leader());
  if (!writer_.pending()) campaign_.resume_voting();
  const auto ballot = campaign_.ballot();
  if (!ballot) return;
  const model::Vote own{*ballot,     log_.token,    self_.assignment, self_.server,
                        voter->slot, can_lead(now), self_.incarnation};
  if (campaign_.vote(context(now), own, writer_))
    writer_.swap(now, reader_.record(), leadership_.claim(reader_.government(), *ballot), leads(), out_);
}

// R16. By a government that was read in this life, and not while somebody may rely on what the life before promised.
// To nobody has this one promised anything that counts: it has accepted no leader yet.
void Election::seal_in_doubt(Instant now) {
  reader_.poll(now, out_);
  if (!reader_.has_record() || fence_.sealing() || now < fence_.retry_at() || now < beacons_->may_seal_from()) return;
  fence_.seal(std::max(promise(), reader_.government().epoch.next()), out_);
}

void Election::update_record(Instant now) {
  if (!writer_.may_swap(now, reader_.record())) return;
  if (auto to = leadership_.next_record(reader_.government()))
    writer_.swap(now, reader_.record(), std::move(*to), leads(), out_);
}

}  // namespace cantle::proto
