// ZOOKEEPER-4306: the transaction that closes a session must fit in jute.maxbuffer.
#include "lib/control/coord/governments.h"
#include "test/conformance/backend.h"

namespace cantle::conformance {
namespace {

class VoteLimit : public Conformance {};

TEST_P(VoteLimit, zookeeper_restarts_after_closing_a_session_that_cast_too_many_votes) {
  const std::string name(63, 'x'), table = "1_" + name;
  const coord::Layout layout(name);
  const model::Region region{1};
  auto voter = open(30s);
  for (const auto& path : layout.skeleton()) voter->create(path, "").value();
  for (const auto& path : layout.table_skeleton(table)) voter->create(path, "").value();
  for (const auto& path : {layout.region(table, region), layout.quorums(table, region)})
    voter->create(path, "").value();
  {
    coord::Governments governments(voter->session(), layout);
    constexpr uint64_t kVotes = 12000;  // about 3 MiB of paths
    uint64_t cast = 0, delayed = 0;
    model::Vote vote;
    vote.server = {name};
    for (uint64_t i = 0; i < kVotes; ++i) {
      vote.token.lsn = {i};
      governments.put_vote(table, region, vote, [&](const base::Status& status) { ++(status ? cast : delayed); });
    }
    ASSERT_TRUE(eventually([&] { return cast + delayed == kVotes; }, 60s));
    EXPECT_GT(cast, kVotes / 8);
    EXPECT_GT(delayed, kVotes / 2);
  }
  voter.reset();
  const auto votes_gone = [&] { return open(30s)->children(layout.quorums(table, region)).value().empty(); };
  ASSERT_TRUE(eventually(votes_gone, 60s));
  const auto server = servers(GetParam()).dir + " 1";
  shell("zk_kill " + server + " && zk_start_one " + server + " && zk_wait " + server);
  EXPECT_TRUE(votes_gone());
}

INSTANTIATE_TEST_SUITE_P(Coord, VoteLimit, testing::Values(Kind::standalone),
                         [](const auto& kind) { return name_of(kind.param); });

}  // namespace
}  // namespace cantle::conformance
