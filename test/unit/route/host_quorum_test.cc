#include "lib/control/route/host_quorum.h"

#include <gtest/gtest.h>

#include "lib/common/base/random.h"

namespace cantle::route {
namespace {

constexpr size_t kQuorumHosts = 5;

size_t tolerated_by_search(const HostQuorum& quorum) {
  size_t fatal = kQuorumHosts;
  for (unsigned set = 0; set < 1U << kQuorumHosts; ++set) {
    std::set<std::string> lost;
    for (size_t host = 0; host < kQuorumHosts; ++host)
      if ((set >> host & 1) != 0) lost.insert(std::to_string(host));
    if (!survives_loss(quorum, lost)) fatal = std::min(fatal, lost.size());
  }
  return fatal == 0 ? 0 : fatal - 1;
}

TEST(HostQuorum, agrees_with_trying_every_set_of_hosts) {
  base::SeededRandom random(1);
  for (int round = 0; round < 2000; ++round) {
    HostQuorum quorum;
    quorum.members.resize(1 + random.below(7));
    quorum.needed = quorum.members.size() / 2 + 1;
    for (auto& member : quorum.members)
      member = {{std::to_string(random.below(kQuorumHosts))}, random.chance(0.1) ? "down" : ""};
    ASSERT_EQ(tolerated_failures(quorum), tolerated_by_search(quorum));
    quorum.members[0].hosts.insert(std::to_string(random.below(kQuorumHosts)));
    ASSERT_LE(tolerated_failures(quorum), tolerated_by_search(quorum));
  }
}

TEST(HostQuorum, the_design_is_limited_by_members_and_by_hosts) {
  EXPECT_EQ(designed_failures(3, 0), 0U);
  EXPECT_EQ(designed_failures(3, 2), 0U);
  EXPECT_EQ(designed_failures(2, 9), 0U);
  EXPECT_EQ(designed_failures(3, 3), 1U);
  EXPECT_EQ(designed_failures(4, 3), 0U);
  EXPECT_EQ(designed_failures(5, 4), 1U);
  EXPECT_EQ(designed_failures(5, 9), 2U);
}

}  // namespace
}  // namespace cantle::route
