// Catch-up from followers, its fallback to the leader, and large blocks and batches on the chain.
#include <map>
#include <tuple>

#include "cmd/partd/wire/pipe_batch.h"
#include "lib/common/model/messages/pipe.h"
#include "test/sim/quorum/quorum_scenario.h"
#include "test/sim/rpc.h"

namespace cantle::sim {
namespace {

class QuorumCatchUp : public QuorumScenario {
 protected:
  explicit QuorumCatchUp(const QuorumChaos& chaos = quiet()) : QuorumScenario(chaos) {}
  void SetUp() override {
    QuorumScenario::SetUp();
    std::tie(away, other) = followers();
    ASSERT_TRUE(world.wait([&] { return shows_all(*away) && shows_all(*other); }, 5s));
    world.network.taps().delivered = [this](const std::string& from, const std::string& to, const std::any& message) {
      const auto* rpc = std::any_cast<Rpc>(&message);
      if (rpc == nullptr) return;
      ++delivered[{from, to, rpc->method}];
      if (rpc->method != "pipe.batch") return;
      // Each entry also counts as the message that it replaces.
      wire::PipeBatchReader reader(rpc->params);
      wire::PipeBatchEntry entry;
      for (auto kind = reader.next(entry); kind != wire::PipeEntry::none; kind = reader.next(entry)) {
        if (kind == wire::PipeEntry::block) ++delivered[{from, to, "pipe.block"}];
        if (kind == wire::PipeEntry::commit) ++delivered[{from, to, "pipe.commit"}];
      }
      EXPECT_FALSE(reader.malformed());
    };
  }
  void TearDown() override {
    world.network.taps().delivered = nullptr;
    QuorumScenario::TearDown();
  }
  size_t count(const QuorumHost* from, const QuorumHost* to, const std::string& method) {
    return delivered[{from->process.name(), to->process.name(), method}];
  }
  void miss_blocks() {
    world.kill(*away);
    for (size_t i = 0; i < kMissed; ++i)
      ASSERT_TRUE(sent(*leader, put("k9", std::to_string(i) + std::string(300, '.'))));
    world.scheduler.run_for(2s);
    delivered.clear();
  }
  void expect_caught_up() {
    EXPECT_TRUE(world.wait([&] { return shows_all(*away); }, 20s)) << world.describe();
  }

  static constexpr size_t kMissed = 80;
  QuorumHost *away = nullptr, *other = nullptr;
  std::map<std::tuple<std::string, std::string, std::string>, size_t> delivered;
};

TEST_F(QuorumCatchUp, a_follower_sends_most_of_the_missed_log) {
  miss_blocks();
  world.start(*away);
  expect_caught_up();
  EXPECT_GT(count(other, away, "pipe.block"), kMissed * 3 / 4);
  EXPECT_LT(count(leader, away, "pipe.block"), kMissed / 4);
}

TEST_F(QuorumCatchUp, the_leader_sends_the_log_if_the_follower_cannot_reach_the_replica) {
  miss_blocks();
  cut_pair(*other, *away);
  world.start(*away);
  expect_caught_up();
  EXPECT_EQ(count(leader, other, "pipe.relay"), 1U);
  EXPECT_GE(count(leader, away, "pipe.block"), kMissed);
}

TEST_F(QuorumCatchUp, the_leader_continues_when_the_follower_dies) {
  miss_blocks();
  world.start(*away);
  ASSERT_TRUE(world.wait([&] { return count(other, away, "pipe.block") >= 10; }, 10s));
  world.power_cut(*other);
  expect_caught_up();
  EXPECT_GT(count(leader, away, "pipe.block"), kMissed / 4);
  world.start(*other);
}

TEST_F(QuorumCatchUp, a_follower_relays_only_what_is_committed_and_only_for_its_leader) {
  ASSERT_TRUE(sent(*leader, put("k9", "v")));
  ASSERT_TRUE(world.wait([&] { return shows_all(*other); }, 5s));
  const auto& replica = *other->node->replica(0);
  model::PipeRelay request;
  request.envelope.from = leader->id;
  request.envelope.from_assignment = assignment_of(*leader).id;
  request.epoch = replica.election().follows();
  request.from = {1};
  request.through = {UINT64_MAX};
  EXPECT_EQ(replica.may_relay(request).value(), replica.log().commit());
  request.through = {1};
  EXPECT_EQ(replica.may_relay(request).value(), request.through);
  request.from = {2};
  EXPECT_FALSE(replica.may_relay(request));
  request.from = {1};
  request.epoch = request.epoch.next();
  EXPECT_FALSE(replica.may_relay(request));
}

TEST_F(QuorumCatchUp, the_chain_forwards_a_large_block_before_its_end_arrives) {
  world.part_bytes = 100;
  world.network.hold([](const std::any& message, bool) {
    const auto* rpc = std::any_cast<Rpc>(&message);
    return rpc != nullptr && rpc->method == "pipe.part" && wire::decode<model::PipePart>(rpc->params)->offset >= 500;
  });
  const auto before = end_of(*leader);
  Answer answer;
  send(*leader, put("k9", std::string(1000, '.')), &answer);
  ASSERT_TRUE(world.wait([&] { return count(away, other, "pipe.part") + count(other, away, "pipe.part") == 5; }, 80ms));
  EXPECT_EQ(end_of(*away), before);
  EXPECT_EQ(end_of(*other), before);
  world.network.hold([](const std::any&, bool) { return false; });
  ASSERT_TRUE(world.wait([&] { return told_yes(answer) && shows_all(*away) && shows_all(*other); }, 5s));
  EXPECT_EQ(count(leader, away, "pipe.block") + count(leader, other, "pipe.block"), 0U);
}

using QuorumBatches = QuorumCatchUp;

TEST_F(QuorumBatches, batches_alone_replicate_a_write_and_make_it_visible_on_the_followers) {
  world.scheduler.run_for(3s);
  delivered.clear();
  world.network.hold([](const std::any& message, bool) {
    const auto* rpc = std::any_cast<Rpc>(&message);
    return rpc != nullptr && rpc->method.starts_with("pipe.") && rpc->method != "pipe.batch";
  });
  EXPECT_TRUE(sent(*leader, put("k9", "v")));
  EXPECT_TRUE(world.wait([&] { return shows_all(*away) && shows_all(*other); }, 30ms));
  world.scheduler.run_for(500ms);
  EXPECT_EQ(count(leader, away, "pipe.commit"), 1U);
  EXPECT_EQ(count(leader, other, "pipe.commit"), 1U);
  world.network.hold([](const std::any&, bool) { return false; });
}

TEST_F(QuorumBatches, the_next_block_replaces_a_commit_notice) {
  for (int i = 0; i < 40; ++i) ASSERT_TRUE(sent(*leader, put("k9", std::to_string(i))));
  EXPECT_TRUE(world.wait([&] { return shows_all(*away) && shows_all(*other); }, 30ms));
  EXPECT_LT(count(leader, away, "pipe.commit"), 20U);
}

class QuorumCatchUpBySnapshot : public QuorumCatchUp {
 protected:
  QuorumCatchUpBySnapshot() : QuorumCatchUp(forgetful()) { world.transfer_bytes = 500; }
  void fall_behind() {
    const auto end = end_of(*away);
    world.kill(*away);
    for (const auto* key : {"a", "b", "c", "d", "e"}) ASSERT_TRUE(sent(*leader, put(key, std::string(1000, '.'))));
    ASSERT_NO_FATAL_FAILURE(write_until_forgotten(end));
    world.start(*away);
  }
};

TEST_F(QuorumCatchUpBySnapshot, the_snapshot_comes_from_a_follower) {
  fall_behind();
  ASSERT_TRUE(world.wait([&] { return away->rebuilt > 0; }, 20s)) << world.describe();
  expect_caught_up();
  EXPECT_EQ(away->rebuilt, 1U);
  EXPECT_GT(count(away, other, "quorum.snapshot"), 1U);
  EXPECT_EQ(count(away, leader, "quorum.snapshot"), 0U);
  EXPECT_GT(count(away, leader, "quorum.retain"), 0U);
}

TEST_F(QuorumCatchUpBySnapshot, the_leader_sends_it_when_the_follower_is_cut_off) {
  fall_behind();
  ASSERT_TRUE(world.wait([&] { return count(away, other, "quorum.snapshot") == 2; }, 10s));
  cut_pair(*other, *away);
  ASSERT_TRUE(world.wait([&] { return away->rebuilt == 1; }, 30s)) << world.describe();
  EXPECT_GT(count(away, leader, "quorum.snapshot"), 1U);
  EXPECT_EQ(read(*away, "e"), std::string(1000, '.'));
}

}  // namespace
}  // namespace cantle::sim
