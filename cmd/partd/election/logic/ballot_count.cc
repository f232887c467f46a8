#include "cmd/partd/election/logic/ballot_count.h"

#include <algorithm>
#include <map>
#include <utility>

#include "lib/common/base/check.h"

#include "lib/common/model/first_leader.h"

namespace cantle::proto {

using base::Instant;
using election::turn_of;
using model::AssignmentId;
using model::Epoch;
using model::Vote;
using model::Voter;

namespace {

// The valid vote of each voter.
std::map<AssignmentId, Vote> counted(const model::Voters& voters, const std::vector<Vote>& votes, Epoch promise) {
  std::map<AssignmentId, Vote> of;
  for (auto vote : votes) {
    const Voter* voter = model::find_voter(voters, vote.assignment);
    if (voter == nullptr || voter->server != vote.server) continue;
    if (vote.promise != promise) continue;
    vote.slot = voter->slot;
    const auto [at, first] = of.emplace(vote.assignment, vote);
    const auto newer = [](const Vote& a, const Vote& b) {
      return a.incarnation != b.incarnation ? a.incarnation > b.incarnation : a.token > b.token;
    };
    if (!first && newer(vote, at->second)) at->second = vote;
  }
  return of;
}

bool has_voted(const Voter& voter, const std::vector<Vote>& votes, Epoch promise) {
  return std::any_of(votes.begin(), votes.end(),
                     [&](const Vote& v) { return v.assignment == voter.assignment && v.promise == promise; });
}

void best_first(std::vector<Vote>& votes, uint32_t first_slot) {
  std::sort(votes.begin(), votes.end(), [first_slot](const Vote& a, const Vote& b) {
    return a.token != b.token ? a.token > b.token : turn_of(a.slot, first_slot) < turn_of(b.slot, first_slot);
  });
}

}  // namespace

uint32_t first_slot(const model::PartitionId& partition, const model::Voters& voters) {
  return model::first_leader_slot(partition, voters.size());
}

std::vector<Vote> candidates(const model::Voters& voters, const std::vector<Vote>& votes, Epoch promise,
                             uint32_t first_slot) {
  const auto of = counted(voters, votes, promise);
  std::vector<Vote> able;
  for (const auto& [assignment, vote] : of) {
    const bool longest = model::majority_of(voters, [&of, mine = vote.token](const Voter& v) {
      const auto other = of.find(v.assignment);
      return other != of.end() && other->second.token <= mine;
    });
    if (vote.can_lead && longest) able.push_back(vote);
  }
  best_first(able, first_slot);
  return able;
}

namespace election {

bool BallotCount::count(Instant now, const model::Government& government, const Vote& own, std::vector<Vote> votes,
                        Instant not_before, Outbox& out) {
  CHECK(own.promise == epoch_);
  const auto is_own = [&](const Vote& v) { return v.assignment == own.assignment; };
  std::erase_if(votes, is_own);
  votes.push_back(own);
  const auto& voters = government.voters;
  turn_at_ = {};
  if (!model::majority_of(voters, [&](const Voter& v) { return has_voted(v, votes, epoch_); })) {
    no_candidate_since_.reset();
    majority_since_.reset();
    return false;
  }
  if (!majority_since_) majority_since_ = now;
  auto able = candidates(voters, votes, epoch_, first_slot(partition_, voters));
  if (able.empty()) {
    borrow(now, voters, own, votes, out);
    return false;
  }
  no_candidate_since_.reset();
  std::ranges::stable_sort(able, {}, [&](const Vote& v) { return beacons_->ranking().rank(partition_, v.server); });
  // The successor chosen by the previous leader goes first.
  const auto* transfer = beacons_->hand_over(partition_, government.epoch);
  if (transfer != nullptr)
    std::stable_partition(able.begin(), able.end(),
                          [&](const Vote& v) { return v.assignment == transfer->released.successor; });
  const auto place = std::find_if(able.begin(), able.end(), is_own);
  if (place == able.end()) return false;
  base::Duration delay{};
  for (auto it = able.begin(); it != place; ++it) delay += alive(now, it->server) ? kTurnThere : kTurn;
  if (place == able.begin() && transfer == nullptr && expects_earlier_voter(now, voters, own, votes))
    delay = kFirstVote;
  delay = std::max(delay, wait_for_better_voter(now, government, own, votes));
  turn_at_ = std::max(*majority_since_ + delay, not_before);
  return now >= turn_at_;
}

bool BallotCount::alive(Instant now, const model::ServerId& server) const {
  const auto heard = beacons_->heard(server);
  return heard && heard->at + kHeardLately >= now;
}

// A live voter with an earlier turn usually votes within moments. Without waiting for it, all voters of thousands of
// partitions would send conflicting swaps when the servers start together.
bool BallotCount::expects_earlier_voter(Instant now, const model::Voters& voters, const Vote& own,
                                        const std::vector<Vote>& votes) const {
  const auto first = first_slot(partition_, voters);
  const auto& ranking = beacons_->ranking();
  return std::any_of(voters.begin(), voters.end(), [&](const Voter& v) {
    if (ranking.rank(partition_, v.server) > ranking.rank(partition_, own.server)) return false;
    return turn_of(v.slot, first) < turn_of(own.slot, first) && alive(now, v.server) && !has_voted(v, votes, epoch_);
  });
}

// If this replica won ahead of the successor or of a better ranked voter, a second election would follow.
base::Duration BallotCount::wait_for_better_voter(Instant now, const model::Government& government, const Vote& own,
                                                  const std::vector<Vote>& votes) const {
  const auto& ranking = beacons_->ranking();
  const auto* transfer = beacons_->hand_over(partition_, government.epoch);
  for (const auto& v : government.voters) {
    if (v.assignment == government.leader || !alive(now, v.server) || has_voted(v, votes, epoch_)) continue;
    if (transfer != nullptr && transfer->released.successor == v.assignment) return ranking.disk_allowance();
    if (transfer == nullptr && ranking.rank(partition_, v.server) < ranking.rank(partition_, own.server))
      return kFirstVote + ranking.disk_allowance();
  }
  return {};
}

void BallotCount::borrow(Instant now, const model::Voters& voters, const Vote& own, const std::vector<Vote>& votes,
                         Outbox& out) {
  if (!no_candidate_since_) no_candidate_since_ = now;
  std::vector<Vote> able, longer;
  for (const auto& [assignment, vote] : counted(voters, votes, epoch_)) {
    if (vote.can_lead) able.push_back(vote);
    if (vote.token > own.token) longer.push_back(vote);
  }
  const auto first = first_slot(partition_, voters);
  best_first(able, first);
  const auto place =
      std::find_if(able.begin(), able.end(), [&](const Vote& v) { return v.assignment == own.assignment; });
  if (place == able.end()) return;
  turn_at_ = std::max(*no_candidate_since_ + (place - able.begin() + 1) * kTurn, next_borrow_);
  if (now < turn_at_) return;
  next_borrow_ = now + kBorrowEvery;
  best_first(longer, first);
  Borrow request{epoch_, {}};
  for (const auto& v : longer) request.from.push_back({v.slot, v.server, v.assignment});
  out.add(std::move(request));
}

}  // namespace election
}  // namespace cantle::proto
