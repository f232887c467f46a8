// MemberPlanner: holds a partition's members as the map has them, and decides the membership changes and leadership
// transfers that bring the leader record in line. Its results are inputs for the election.
#pragma once

#include <optional>
#include <vector>

#include "cmd/partd/election/logic/election.h"
#include "cmd/partd/quorum/logic/quorum_leader.h"
#include "lib/common/base/backoff.h"

namespace cantle::proto::quorum {

constexpr base::Duration kReformEvery = std::chrono::milliseconds(100);
// The wait before a leadership transfer doubles after each failed one, up to this many times.
constexpr unsigned kTransferDoublings = 6;

// Returns the most up-to-date joined follower that votes now and stays a voter in `members`; none if there is none.
model::AssignmentId successor_of(const std::vector<Leader::PeerStatus>& peers, const Members& members);

class MemberPlanner {
 public:
  MemberPlanner(const election::Self& who, const Election& election, Beacons& beacons)
      : election_(election), beacons_(beacons), partition_(who.partition), self_{who.server, who.assignment} {}

  void set(Members members);
  const Members* members() const { return members_ ? &*members_ : nullptr; }
  std::vector<model::Hop> others() const;  // that have or will have this log
  bool before_timeline(model::Epoch epoch) const { return members_ && model::is_before(epoch, members_->timeline); }
  bool starts_closed() const { return members_ && members_->starts_closed; }

  // In the rest, `leader` is null unless this replica leads.
  bool change_wanted(const Leader* leader) const;
  // The next step, if one is possible now: Reform, or ResignAsked if the leader itself is to be replaced.
  std::optional<election::Input> next_change(const Leader* leader) const;
  std::optional<election::ResignAsked> transfer_if_unfit(const Leader* leader) const;
  std::optional<election::ResignAsked> transfer_to_preferred(base::Instant now, const Leader* leader,
                                                             base::Instant leads_since);
  model::AssignmentId successor(const Leader* leader) const;
  void footprint(base::Footprint& f) const;

 private:
  std::optional<election::Input> leave(const Leader* leader, const model::Voter& instead,
                                       const model::Voters& voters) const;
  model::AssignmentId fit_successor(const Leader* leader) const;
  bool should_lead(base::Instant now, const model::Voter& voter, const model::Voters& voters) const;

  const Election& election_;
  std::optional<Members> members_;
  // Grows with each attempt to transfer leadership to the preferred leader since it last led.
  base::Backoff transfer_wait_{election::kRest, election::kRest*(1 << kTransferDoublings)};
  Beacons& beacons_;
  model::PartitionId partition_;
  model::Hop self_;
};

}  // namespace cantle::proto::quorum
