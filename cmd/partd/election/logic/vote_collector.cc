#include "cmd/partd/election/logic/vote_collector.h"

#include <algorithm>

namespace cantle::proto::election {

void VoteCollector::hear(const model::Vote& vote, const Outbox& out) {
  if (!notified_.contains(vote.assignment) && notified_.size() >= model::kVotersMax) notified_.erase(notified_.begin());
  notified_[vote.assignment] = {out.next_number(), vote};
  keep(vote);
}

void VoteCollector::retain(model::Epoch ballot) {
  std::erase_if(votes_, [&](const auto& v) { return v.promise != ballot; });
  std::erase_if(notified_, [&](const auto& n) { return n.second.vote.promise != ballot; });
}

void VoteCollector::poll(base::Instant now, Outbox& out) {
  if (now < next_poll_ || request_.busy(now)) return;
  next_poll_ = now + backoff_.next();
  out.add(ReadVotes{request_.send(now, out)});
}

bool VoteCollector::complete(const VotesRead& in) {
  if (!request_.complete(in.number) || !in.votes) return false;
  votes_.clear();
  for (const auto& vote : *in.votes) keep(vote);
  std::erase_if(notified_, [&](const auto& n) { return n.second.visible_from <= in.number; });
  for (const auto& [assignment, notified] : notified_) keep(notified.vote);
  return true;
}

void VoteCollector::keep(const model::Vote& vote) {
  const auto at =
      std::find_if(votes_.begin(), votes_.end(), [&](const auto& v) { return v.assignment == vote.assignment; });
  if (at == votes_.end())
    votes_.push_back(vote);
  else if (vote.incarnation > at->incarnation || (vote.incarnation == at->incarnation && vote.promise >= at->promise))
    *at = vote;
}

}  // namespace cantle::proto::election
