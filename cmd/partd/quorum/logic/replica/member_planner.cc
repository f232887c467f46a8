#include "cmd/partd/quorum/logic/replica/member_planner.h"

#include <algorithm>
#include <string>
#include <utility>

namespace cantle::proto::quorum {

using base::Instant;

model::AssignmentId successor_of(const std::vector<Leader::PeerStatus>& peers, const Members& members) {
  const Leader::PeerStatus* best = nullptr;
  for (const auto& peer : peers)
    if (peer.votes && peer.state == Leader::PeerState::joined &&
        model::find_voter(members.voters, peer.hop.assignment) != nullptr &&
        (best == nullptr || peer.acked.lsn > best->acked.lsn ||
         (peer.acked.lsn == best->acked.lsn && peer.hop.assignment == members.preferred_leader)))
      best = &peer;
  return best == nullptr ? model::AssignmentId{} : best->hop.assignment;
}

void MemberPlanner::set(Members members) {
  if (members_ && members_->preferred_leader != members.preferred_leader) transfer_wait_.reset();
  if (members_ && members_->leader_racks != members.leader_racks) transfer_wait_.reset();
  beacons_.ranking().set_leader_racks(partition_, members.leader_racks);
  members_ = std::move(members);
}

std::vector<model::Hop> MemberPlanner::others() const {
  std::vector<model::Hop> all;
  if (members_) all = members_->fed;
  std::erase(all, self_);
  return all;
}

bool MemberPlanner::change_wanted(const Leader* leader) const {
  if (leader == nullptr || !members_ || !election_.government()) return false;
  const auto& government = *election_.government();
  if (members_->txnseq < government.txnseq) return false;
  return government.txnseq < members_->acknowledge || government.voters.size() > members_->voters.size() ||
         std::any_of(members_->voters.begin(), members_->voters.end(), [&](const auto& wanted) {
           return model::find_voter(government.voters, wanted.assignment) == nullptr;
         });
}

// Changes one voter at a time, and adds only a replica that has everything committed (S61).
std::optional<election::Input> MemberPlanner::next_change(const Leader* leader) const {
  if (leader == nullptr || !leader->serving() || !members_ || !election_.may_reform()) return std::nullopt;
  const auto& government = *election_.government();
  // Acting on an older map could bring back a voter that has been replaced and dropped.
  if (members_->txnseq < government.txnseq) return std::nullopt;
  auto next = government.voters;
  bool due = government.txnseq < members_->acknowledge;
  for (const auto& wanted : members_->voters) {
    if (model::find_voter(next, wanted.assignment) != nullptr) continue;
    const auto at = std::find_if(next.begin(), next.end(), [&](const auto& v) { return v.slot == wanted.slot; });
    if (!leader->level({wanted.server, wanted.assignment})) {
      due = false;  // the map is acknowledged only with all of its voters
      continue;
    }
    if (at == next.end()) {  // a recovery from a lost majority left the slot empty
      next.insert(std::find_if(next.begin(), next.end(), [&](const auto& v) { return v.slot > wanted.slot; }), wanted);
      due = true;
      break;
    }
    if (at->assignment == self_.assignment) return leave(leader, wanted, next);
    *at = wanted;
    due = true;
    break;
  }
  const auto surplus = std::find_if(next.begin(), next.end(), [&](const auto& v) {
    return std::none_of(members_->voters.begin(), members_->voters.end(),
                        [&](const auto& w) { return w.slot == v.slot; });
  });
  if (next == government.voters && surplus != next.end()) {
    if (surplus->assignment == self_.assignment) return leave(leader, *surplus, next);
    next.erase(surplus);
    // A majority of five that has a block can be a minority of the three that remain after two removals.
    due = model::majority_of(next, [&](const auto& v) {
      return v.assignment == self_.assignment || leader->level({v.server, v.assignment});
    });
  }
  if (!due) return std::nullopt;
  return election::Reform{next, members_->txnseq};
}

// Another voter takes over and then replaces this one. A sole voter stops, and names a caught-up replica in its place.
std::optional<election::Input> MemberPlanner::leave(const Leader* leader, const model::Voter& instead,
                                                    const model::Voters& voters) const {
  const std::string why = "this replica is being replaced";
  if (voters.size() == 1)
    return election::ResignAsked{instead.assignment, why, election::Reform{{instead}, members_->txnseq}};
  if (const auto best = successor(leader); !best.none()) return election::ResignAsked{best, why};
  return std::nullopt;
}

model::AssignmentId MemberPlanner::successor(const Leader* leader) const {
  if (const auto fit = fit_successor(leader); !fit.none()) return fit;
  return leader != nullptr && members_ ? successor_of(leader->peers(), *members_) : model::AssignmentId{};
}

model::AssignmentId MemberPlanner::fit_successor(const Leader* leader) const {
  if (leader == nullptr || !members_) return {};
  auto peers = leader->peers();
  std::erase_if(peers, [this](const auto& peer) { return !election_.fit(peer.hop.server); });
  const auto anywhere = successor_of(peers, *members_);
  std::erase_if(peers, [this](const auto& p) { return !beacons_.ranking().in_leader_rack(partition_, p.hop.server); });
  const auto in_rack = successor_of(peers, *members_);
  return in_rack.none() ? anywhere : in_rack;
}

// Without a fit follower it keeps leading, so that reads and deletes still work.
std::optional<election::ResignAsked> MemberPlanner::transfer_if_unfit(const Leader* leader) const {
  if (leader == nullptr || election_.fit(self_.server) || leader->parked() || !election_.may_reform())
    return std::nullopt;
  const auto to = fit_successor(leader);
  if (to.none()) return std::nullopt;
  return election::ResignAsked{to, "this server is not fit to lead"};
}

// Whether `voter` is a leader that needs no replacement: the preferred one if it is usable, else any in a leader rack.
bool MemberPlanner::should_lead(Instant now, const model::Voter& voter, const model::Voters& voters) const {
  const auto in_rack = [&](const model::Voter& v) { return beacons_.ranking().in_leader_rack(partition_, v.server); };
  if (members_->leader_racks.empty() || std::none_of(voters.begin(), voters.end(), in_rack))
    return voter.assignment == members_->preferred_leader;
  const auto* preferred = model::find_voter(voters, members_->preferred_leader);
  if (preferred == nullptr || !in_rack(*preferred) || !beacons_.fit(preferred->server)) return in_rack(voter);
  const auto heard = beacons_.heard(preferred->server);
  const bool up = preferred->server == self_.server || (heard && now - heard->at <= beacon::kSilent);
  return up ? voter.assignment == preferred->assignment : in_rack(voter);
}

// Waits out kRest first: the preferred leader may have just stepped down, and then it cannot be elected.
std::optional<election::ResignAsked> MemberPlanner::transfer_to_preferred(Instant now, const Leader* leader,
                                                                          Instant leads_since) {
  const auto* government = election_.government();
  if (!members_ || government == nullptr) return std::nullopt;
  if (members_->preferred_leader.none() && members_->leader_racks.empty()) return std::nullopt;
  const auto& voters = government->voters;
  const auto wanted = [&](const model::Voter& v) { return should_lead(now, v, voters); };
  if (const auto* current = model::find_voter(voters, government->leader); current != nullptr && wanted(*current)) {
    transfer_wait_.reset();
    return std::nullopt;
  }
  if (leader == nullptr || !leader->serving() || before_timeline(leader->epoch())) return std::nullopt;
  if (leader->parked() || !election_.may_reform() || change_wanted(leader)) return std::nullopt;
  if (now < leads_since + transfer_wait_.peek()) return std::nullopt;
  for (size_t i = 0; i < voters.size(); ++i) {
    const auto to = voters[(first_slot(partition_, voters) + i) % voters.size()];
    if (!wanted(to) || !election_.fit(to.server) || !leader->level({to.server, to.assignment})) continue;
    transfer_wait_.next();
    return election::ResignAsked{to.assignment, "transferring leadership to the preferred leader " + to.server.name};
  }
  return std::nullopt;
}

void MemberPlanner::footprint(base::Footprint& f) const {
  if (const auto* government = election_.government(); government != nullptr && members_) {
    f.add(government);
    f.add(government->voters.data(), government->voters.size());
    f.add(members_->voters.data(), members_->voters.size());
  }
}

}  // namespace cantle::proto::quorum
