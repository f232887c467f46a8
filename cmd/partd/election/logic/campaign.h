// Campaign: the stages that a voter goes through from suspecting the leader to claiming leadership.
//
//   Idle -> [Asking | Yielding] -> Reading -> Waiting -> Sealing -> Voting <-> Claiming
//
// Invariants
//   * A seal needs a fresh record, from a request sent after the suspicion began (S33, S35).
//   * A seal waits until this server's promises to the leader have expired (S7).
//   * A leader that recovers ends the campaign only before Sealing.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <variant>

#include "cmd/partd/election/logic/ballot_count.h"
#include "cmd/partd/election/logic/epoch_fence.h"
#include "cmd/partd/election/logic/government_writer.h"
#include "cmd/partd/election/logic/leader_monitor.h"
#include "cmd/partd/election/logic/vote_collector.h"
#include "cmd/partd/election/logic/vote_publisher.h"
#include "lib/common/base/backoff.h"

namespace cantle::proto::election {

class Campaign {
 public:
  // The time of the step and the parts that a campaign drives.
  struct Context {
    base::Instant now;
    GovernmentReader& reader;
    EpochFence& fence;
    VoteCollector& votes;
    VotePublisher& publisher;
    Outbox& out;
  };

  Campaign(const Self& self, const Beacons& beacons)
      : partition_(self.partition), self_(self.assignment), beacons_(&beacons) {}

  // Runs the stages before Voting as far as possible. This replica must be a voter in the reader's record.
  void advance(const Context& c, Cause cause, const KnownLeader& leader);
  void sealed(const Context& c, bool durable);
  // Requires ballot(). If it returns true, the caller must send the claim, and call resume_voting() when that ends.
  bool vote(const Context& c, const model::Vote& own, const GovernmentWriter& writer);
  void resume_voting();
  void end(const Context& c);
  // Returns whether this is a successful answer to the latest AskSuspect.
  bool answered(base::Instant now, const SuspectAnswered& in);
  void ask_again(base::Instant now);

  bool idle() const { return is<Idle>(); }
  bool claiming() const { return is<Claiming>(); }
  // The epoch being voted on, in the Voting stage.
  std::optional<model::Epoch> ballot() const;
  bool wants_votes(base::Instant now) const;
  std::string_view doing() const;
  void schedule(NextWakeup& wakeup, const model::Government& government) const;

 private:
  struct Idle {
    static constexpr std::string_view kDoing = "follows";
  };
  struct Asking {  // a pre-vote, so that one badly connected voter cannot depose the leader (S21)
    static constexpr std::string_view kDoing = "asks whether the others miss the leader";
    base::Instant next_question;
    base::Backoff backoff;
    std::map<model::AssignmentId, base::Instant> agreed_at;
  };
  struct Yielding {
    static constexpr std::string_view kDoing = "waits for the leader's successor";
  };
  struct Reading {
    static constexpr std::string_view kDoing = "reads the government";
  };
  struct Waiting {
    static constexpr std::string_view kDoing = "waits until its promise has run out";
  };
  struct Sealing {
    static constexpr std::string_view kDoing = "seals";
  };
  struct Voting {
    static constexpr std::string_view kDoing = "votes";
    BallotCount tally;
  };
  struct Claiming {
    static constexpr std::string_view kDoing = "swaps the government";
    BallotCount tally;
  };

  template <class Stage>
  bool is() const {
    return std::holds_alternative<Stage>(stage_);
  }
  void start(const Context& c, Cause cause, const KnownLeader& leader);
  void start_reading(const Context& c);
  void start_voting(const Context& c);
  void ask(const Context& c, Cause cause, const KnownLeader& leader);
  void yield(const Context& c, const KnownLeader& leader);
  void read(const Context& c, const KnownLeader& leader);
  void wait_and_seal(const Context& c, const KnownLeader& leader);
  bool successor_goes_first(const Context& c, const KnownLeader& leader) const;
  base::Instant seal_time(const model::Government& government) const;

  model::PartitionId partition_;
  model::AssignmentId self_;
  const Beacons* beacons_;
  std::variant<Idle, Asking, Yielding, Reading, Waiting, Sealing, Voting, Claiming> stage_;
  uint64_t first_request_ = 0;  // the first request number of this campaign
  uint64_t question_ = 0;       // outlives Asking, because a late answer can reveal a newer epoch
};

}  // namespace cantle::proto::election
