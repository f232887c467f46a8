#include "cmd/partd/election/logic/vote_publisher.h"

#include <algorithm>

namespace cantle::proto::election {

void VotePublisher::withdraw(base::Instant now) {
  if (wanted_) not_before_ = std::max(not_before_, now + kVoteLinger);
  wanted_.reset();
}

void VotePublisher::poll(base::Instant now, Outbox& out) {
  if (request_.busy(now) || now < not_before_) return;
  const auto old = std::find_if(standing_.begin(), standing_.end(),
                                [&](const auto& token) { return !wanted_ || wanted_->token != token; });
  if (old == standing_.end() && (!wanted_ || stored_ == wanted_)) return;
  abandon();
  const auto number = request_.send(now, out);
  if (old != standing_.end()) {
    stored_.reset();
    out.add(sent_.emplace<RemoveVote>(RemoveVote{number, *old}));
  } else {
    standing_.insert(wanted_->token);
    out.add(sent_.emplace<PutVote>(PutVote{number, *wanted_}));
  }
}

void VotePublisher::complete(base::Instant now, const VotePut& in, const Outbox& out) {
  if (const auto late = abandoned_.extract(in.number); !late.empty()) standing_.insert(late.mapped());
  if (!request_.complete(in.number)) return;
  if (!in.status) {
    not_before_ = now + kReadAgain;
  } else if (const auto* removal = std::get_if<RemoveVote>(&sent_)) {
    standing_.erase(removal->token);
  } else {
    stored_ = std::get<PutVote>(sent_).vote;
    visible_from_ = out.next_number();
  }
}

void VotePublisher::verify(uint64_t read_number, const std::vector<model::Vote>& votes) {
  if (!stored_ || read_number < visible_from_) return;
  if (std::ranges::contains(votes, *stored_)) return;
  standing_.erase(stored_->token);
  stored_.reset();
}

void VotePublisher::session_expired() {
  stored_.reset();
  standing_.clear();
  abandon();
}

void VotePublisher::abandon() {
  if (!request_.abandon()) return;
  if (const auto* put = std::get_if<PutVote>(&sent_)) abandoned_[put->number] = put->vote.token;
}

}  // namespace cantle::proto::election
