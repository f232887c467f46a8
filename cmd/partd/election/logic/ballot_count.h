// BallotCount: counts the votes for one epoch and decides when this replica may claim leadership.
//
// Candidates take turns, best first. If the voters with long enough logs cannot lead, the others take turns to fetch
// the blocks that they lack (Borrow).
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "cmd/partd/election/logic/outbox.h"

namespace cantle::proto {

// The voters with this promise that may become leader: they can lead, and no log in some majority that includes them
// is longer than theirs (S18). Ordered by token, longest first, then by slot, rotated to start at `first_slot`.
// Only the newest incarnation of each current voter counts.
std::vector<model::Vote> candidates(const model::Voters& voters, const std::vector<model::Vote>& votes,
                                    model::Epoch promise, uint32_t first_slot = 0);
// Varies by partition, so that simultaneous elections spread leaders evenly and servers do not compete for them.
uint32_t first_slot(const model::PartitionId& partition, const model::Voters& voters);

namespace election {

// Among voters with equal logs, the lowest turn goes first.
inline uint32_t turn_of(uint32_t slot, uint32_t first) {
  return (slot + model::kVotersMax - first) % model::kVotersMax;
}

class BallotCount {
 public:
  BallotCount(const model::PartitionId& partition, model::Epoch ballot, base::Instant now, const Beacons& beacons)
      : partition_(partition), beacons_(&beacons), epoch_(ballot), since_(now) {}

  // Returns whether it is this replica's turn to claim leadership. `own` replaces its entry in `votes`.
  bool count(base::Instant now, const model::Government& government, const model::Vote& own,
             std::vector<model::Vote> votes, base::Instant not_before, Outbox& out);

  model::Epoch epoch() const { return epoch_; }
  base::Instant since() const { return since_; }
  // Once a majority has voted, more votes are of no use until the first candidate has had its turn.
  bool wants_votes(base::Instant now) const { return !majority_since_ || *majority_since_ + kTurnThere <= now; }
  // When this replica may claim or borrow; zero if it may do neither.
  base::Instant turn_at() const { return turn_at_; }

 private:
  bool alive(base::Instant now, const model::ServerId& server) const;
  bool expects_earlier_voter(base::Instant now, const model::Voters& voters, const model::Vote& own,
                             const std::vector<model::Vote>& votes) const;
  base::Duration wait_for_better_voter(base::Instant now, const model::Government& government, const model::Vote& own,
                                       const std::vector<model::Vote>& votes) const;
  void borrow(base::Instant now, const model::Voters& voters, const model::Vote& own,
              const std::vector<model::Vote>& votes, Outbox& out);

  model::PartitionId partition_;
  const Beacons* beacons_;
  model::Epoch epoch_;
  base::Instant since_, turn_at_, next_borrow_;
  std::optional<base::Instant> majority_since_, no_candidate_since_;
};

}  // namespace election
}  // namespace cantle::proto
