// VotePublisher: keeps this replica's vote in the coordination service, and removes its obsolete votes.
//
// A vote's znode is named after its log token. Requests that timed out or lost their connection may still be applied.
// Invariant: a vote is put only after the known znodes with other tokens have been removed.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <variant>
#include <vector>

#include "cmd/partd/election/logic/outbox.h"

namespace cantle::proto::election {

class VotePublisher {
 public:
  void publish(const model::Vote& vote) { wanted_ = vote; }
  // The removal is delayed, so that it does not compete with thousands of simultaneous elections.
  void withdraw(base::Instant now);
  void skip_delay(base::Instant now) { not_before_ = now; }

  // Sends the next PutVote or RemoveVote, if one is due.
  void poll(base::Instant now, Outbox& out);
  void complete(base::Instant now, const VotePut& in, const Outbox& out);
  // Puts the vote again if this read lacks it: a delayed removal may have deleted it.
  void verify(uint64_t read_number, const std::vector<model::Vote>& votes);
  void session_expired();

  // The tokens whose znodes may exist.
  const std::set<model::LogToken>& standing() const { return standing_; }
  bool idle() const { return !request_.pending() && !wanted_; }
  void schedule(NextWakeup& wakeup) const {
    if (!request_.pending()) wakeup.add(not_before_);
  }

 private:
  void abandon();

  std::optional<model::Vote> wanted_, stored_;
  uint64_t visible_from_ = 0;  // reads with this number or higher include stored_
  std::set<model::LogToken> standing_;
  RequestSlot request_;
  std::variant<RemoveVote, PutVote> sent_;
  std::map<uint64_t, model::LogToken> abandoned_;  // puts that may still be applied, by request number
  base::Instant not_before_;
};

}  // namespace cantle::proto::election
