#include "cmd/partd/election/logic/campaign.h"

#include <algorithm>

#include "lib/common/base/check.h"

namespace cantle::proto::election {

namespace {

bool fresh_for_seal(base::Instant now, const ObservedGovernment& record, const KnownLeader& leader) {
  return record.government.epoch >= leader.epoch && now < record.source.sent() + kFresh;
}

}  // namespace

void Campaign::advance(const Context& c, Cause cause, const KnownLeader& leader) {
  CHECK(!is<Sealing>() || c.fence.sealing());
  if (is<Sealing>() || is<Voting>() || is<Claiming>()) return;
  if (cause == Cause::none) return idle() ? c.reader.poll(c.now, c.out) : end(c);
  if (is<Idle>()) start(c, cause, leader);
  if (is<Asking>()) ask(c, cause, leader);
  if (is<Yielding>()) yield(c, leader);
  if (is<Reading>()) read(c, leader);
  if (is<Waiting>()) wait_and_seal(c, leader);
}

void Campaign::start(const Context& c, Cause cause, const KnownLeader& leader) {
  first_request_ = c.out.next_number();
  if (cause == Cause::silent) {
    question_ = c.out.take_number();
    stage_ = Asking{c.now, {kAskEvery, kAskMost}, {}};
  } else if (successor_goes_first(c, leader)) {
    stage_ = Yielding{};
    c.votes.restart_polling(c.now);
  } else {
    start_reading(c);
  }
}

void Campaign::end(const Context& c) {
  stage_ = Idle{};
  c.publisher.withdraw(c.now);
}

void Campaign::ask(const Context& c, Cause cause, const KnownLeader& leader) {
  auto& asking = std::get<Asking>(stage_);
  const auto& voters = c.reader.government().voters;
  const auto agrees = [&](const model::Voter& v) {
    if (v.assignment == self_) return true;
    const auto agreed = asking.agreed_at.find(v.assignment);
    return agreed != asking.agreed_at.end() && agreed->second + beacon::kSilent >= c.now;
  };
  if (cause != Cause::silent || model::majority_of(voters, agrees)) return start_reading(c);
  c.reader.poll(c.now, c.out);
  if (c.now < asking.next_question) return;
  asking.next_question = c.now + asking.backoff.next();
  for (const auto& v : voters)
    if (v.assignment != self_) c.out.add(AskSuspect{v, question_, leader.epoch, leader.assignment, leader.server});
}

bool Campaign::answered(base::Instant now, const SuspectAnswered& in) {
  if (in.number != question_ || !in.answer) return false;
  if (auto* asking = std::get_if<Asking>(&stage_)) {
    if (in.answer->suspects)
      asking->agreed_at[in.by] = now;
    else
      asking->agreed_at.erase(in.by);
  }
  return true;
}

void Campaign::ask_again(base::Instant now) {
  if (auto* asking = std::get_if<Asking>(&stage_)) asking->next_question = std::min(asking->next_question, now);
}

bool Campaign::successor_goes_first(const Context& c, const KnownLeader& leader) const {
  const auto* transfer = beacons_->hand_over(partition_, leader.epoch);
  if (transfer == nullptr || transfer->released.successor == self_ || transfer->at + kHandOver <= c.now) return false;
  return std::none_of(c.votes.all().begin(), c.votes.all().end(), [&](const model::Vote& v) {
    return v.assignment == transfer->released.successor && v.promise > leader.epoch;
  });
}

void Campaign::yield(const Context& c, const KnownLeader& leader) {
  if (!successor_goes_first(c, leader)) return start_reading(c);
  c.votes.poll(c.now, c.out);
}

void Campaign::start_reading(const Context& c) {
  stage_ = Reading{};
  c.reader.want_now(c.now);
}

void Campaign::read(const Context& c, const KnownLeader& leader) {
  const auto& record = c.reader.record();
  if (record.source.number() >= first_request_ && fresh_for_seal(c.now, record, leader)) {
    stage_ = Waiting{};
    return;
  }
  c.reader.want_from(first_request_);
  c.reader.poll(c.now, c.out);
}

void Campaign::wait_and_seal(const Context& c, const KnownLeader& leader) {
  const auto& record = c.reader.record();
  if (!fresh_for_seal(c.now, record, leader)) return start_reading(c);
  if (c.now < c.fence.retry_at() || c.now < seal_time(record.government)) return;
  const auto epoch = record.government.epoch.next();
  if (c.fence.promise() >= epoch) return start_voting(c);
  stage_ = Sealing{};
  c.fence.seal(epoch, c.out);
}

// Voters seal in turn order. With thousands of elections, each server then votes first in the partitions that it is
// likely to lead, and the others see that vote before they count a majority without it.
base::Instant Campaign::seal_time(const model::Government& government) const {
  auto from = beacons_->may_seal_from();
  const auto* leader = model::find_voter(government.voters, government.leader);
  if (leader != nullptr) from = std::max(from, beacons_->promised_until(leader->server, partition_));
  const auto* own = model::find_voter(government.voters, self_);
  CHECK(own != nullptr);
  return from + turn_of(own->slot, first_slot(partition_, government.voters)) * kSealTurn;
}

void Campaign::sealed(const Context& c, bool durable) {
  if (is<Sealing>()) durable ? start_voting(c) : start_reading(c);
}

void Campaign::start_voting(const Context& c) {
  const auto epoch = c.reader.government().epoch.next();
  stage_ = Voting{{partition_, epoch, c.now, *beacons_}};
  c.votes.retain(epoch);
  c.votes.restart_polling(c.now + kVotesEvery);
  c.publisher.skip_delay(c.now);
  c.reader.defer(c.now + kVotingReadEvery);
}

bool Campaign::vote(const Context& c, const model::Vote& own, const GovernmentWriter& writer) {
  CHECK(is<Voting>());
  auto& tally = std::get<Voting>(stage_).tally;
  if (c.fence.highest() >= tally.epoch()) {
    end(c);
    return false;
  }
  c.publisher.publish(own);
  if (tally.wants_votes(c.now)) c.votes.poll(c.now, c.out);
  c.reader.want_if_due(c.now);
  c.reader.poll(c.now, c.out, tally.since() + kVotesLong < c.now ? kVotingReadMost : kVotingReadEvery);
  if (!tally.count(c.now, c.reader.government(), own, c.votes.all(), writer.not_before(), c.out)) return false;
  if (!writer.may_swap(c.now, c.reader.record())) return false;
  stage_ = Claiming{tally};
  return true;
}

void Campaign::resume_voting() {
  if (const auto* claim = std::get_if<Claiming>(&stage_)) stage_ = Voting{claim->tally};
}

std::optional<model::Epoch> Campaign::ballot() const {
  const auto* voting = std::get_if<Voting>(&stage_);
  return voting ? std::optional(voting->tally.epoch()) : std::nullopt;
}

bool Campaign::wants_votes(base::Instant now) const {
  const auto* voting = std::get_if<Voting>(&stage_);
  return voting ? voting->tally.wants_votes(now) : is<Yielding>();
}

std::string_view Campaign::doing() const {
  return std::visit([]<class Stage>(const Stage&) { return Stage::kDoing; }, stage_);
}

void Campaign::schedule(NextWakeup& wakeup, const model::Government& government) const {
  if (is<Waiting>()) wakeup.add(seal_time(government));
  if (const auto* asking = std::get_if<Asking>(&stage_)) wakeup.add(asking->next_question);
  if (const auto* voting = std::get_if<Voting>(&stage_)) wakeup.add(voting->tally.turn_at());
}

}  // namespace cantle::proto::election
