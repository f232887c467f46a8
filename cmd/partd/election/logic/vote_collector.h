// VoteCollector: the newest vote of each voter, from notifications and from polling the coordination service.
//
// A voter has sealed, so its log cannot change and a notification is as reliable as a read.
// Invariant: a read does not remove a vote whose notification arrived after the read was sent.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "cmd/partd/election/logic/outbox.h"
#include "lib/common/base/backoff.h"

namespace cantle::proto::election {

class VoteCollector {
 public:
  void hear(const model::Vote& vote, const Outbox& out);
  // Drops the votes of other ballots.
  void retain(model::Epoch ballot);
  const std::vector<model::Vote>& all() const { return votes_; }

  void restart_polling(base::Instant first) {
    poll_at(first);
    backoff_.reset();
  }
  void poll_at(base::Instant at) { next_poll_ = at; }
  void poll(base::Instant now, Outbox& out);
  // Returns whether this is a successful answer to the pending read.
  bool complete(const VotesRead& in);
  void schedule(NextWakeup& wakeup) const {
    if (!request_.pending()) wakeup.add(next_poll_);
  }

 private:
  struct Notified {
    uint64_t visible_from = 0;  // reads with this number or higher include it
    model::Vote vote;
  };

  void keep(const model::Vote& vote);

  std::vector<model::Vote> votes_;
  std::map<model::AssignmentId, Notified> notified_;
  RequestSlot request_;
  base::Instant next_poll_;
  base::Backoff backoff_{kVotesEvery, kVotesMost};
};

}  // namespace cantle::proto::election
