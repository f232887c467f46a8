#include <gtest/gtest.h>

#include "cmd/partd/quorum/logic/quorum_replica.h"
#include "lib/common/base/random.h"

namespace cantle::proto::quorum {

TEST(QuorumSuccessor, is_the_most_up_to_date_joined_voter_that_stays) {
  base::SeededRandom random(1);
  std::vector<Leader::PeerStatus> peers(5);
  Members members;
  for (size_t i = 0; i < peers.size(); ++i) {
    peers[i].hop.assignment = members.voters.emplace_back().assignment = model::AssignmentId::draw(random);
    peers[i].state = Leader::PeerState::joined;
    peers[i].acked.lsn = model::Lsn{i};
  }
  EXPECT_EQ(successor_of(peers, members), peers[4].hop.assignment);
  members.voters.pop_back();  // it is being removed
  EXPECT_EQ(successor_of(peers, members), peers[3].hop.assignment);
  peers[3].votes = false;  // a learner
  EXPECT_EQ(successor_of(peers, members), peers[2].hop.assignment);
  peers[2].state = Leader::PeerState::trailing;
  EXPECT_EQ(successor_of(peers, members), peers[1].hop.assignment);
  peers[0].votes = peers[1].votes = false;
  EXPECT_TRUE(successor_of(peers, members).none());
}

}  // namespace cantle::proto::quorum
