// The parts of Leader and QuorumReplica, each on its own.
#include <gtest/gtest.h>

#include "cmd/partd/quorum/logic/quorum_replica.h"

namespace cantle::proto::quorum {
namespace {

using namespace std::chrono_literals;
using base::Code;
using model::Lsn;

// Replica 1 leads in epoch 2.
class LeaderParts : public testing::Test {
 protected:
  using Failures = std::vector<std::pair<RequestId, Code>>;

  static model::Hop hop(uint8_t n) {
    model::Hop replica{{"p" + std::to_string(n)}, {}};
    replica.assignment.bytes[0] = n;
    return replica;
  }
  static model::Voters voters(std::initializer_list<uint8_t> numbers) {
    model::Voters all;
    for (const auto n : numbers) all.push_back({n, hop(n).server, hop(n).assignment});
    return all;
  }
  static model::LogPoint point(uint64_t lsn) { return {model::Epoch{2}, Lsn{lsn}, 7}; }
  void join_all(ProgressTracker& peers) {
    peers.arrange(out);
    for (auto& peer : peers.all()) {
      peer.state = PeerProgress::State::trailing;
      peers.join(peer);
    }
    out.clear();
  }
  Failures take_failures() {
    Failures failures;
    for (const auto& e : std::exchange(out, {}))
      if (const auto* reply = std::get_if<Reply>(&e); reply != nullptr && !reply->result)
        failures.emplace_back(reply->request, reply->result.error().code);
    return failures;
  }
  std::string take_receivers() {
    std::string names;
    for (const auto& e : std::exchange(out, {}))
      if (const auto* send = std::get_if<SendBlock>(&e)) names += send->to.server.name;
    return names;
  }

  Log log{point(10), Lsn{5}, {{model::Epoch{2}, Lsn{1}}}};
  LeaderContext ctx{hop(1), model::Epoch{2}, log, base::Instant{100s}};
  Effects out;
};

TEST_F(LeaderParts, an_expired_write_makes_room_in_the_queue) {
  WaitingWrites waiting;
  waiting.push({1, kWaitingBytesMax, ctx.now}, out);
  waiting.push({2, 1, ctx.now + 1s}, out);
  EXPECT_EQ(take_failures(), (Failures{{2, Code::overloaded}}));
  waiting.expire(ctx.now, no_quorum_error("late"), out);
  waiting.push({3, 1, ctx.now + 1s}, out);
  EXPECT_EQ(take_failures(), (Failures{{1, Code::no_quorum}}));
}

TEST_F(LeaderParts, only_a_write_that_may_be_in_the_log_has_an_unknown_outcome) {
  UncommittedWrites writes(ctx);
  const auto add = [&](RequestId id, uint32_t records) {
    writes.place(writes.slot_for({id, 10, ctx.now + 1s}, out), {records, 10, Lsn{10}, false}, out);
  };
  add(1, 1);
  add(2, 0);
  writes.close_batch(out);
  add(3, 1);
  writes.fail_all({Code::not_leader, "stopped"}, out);
  EXPECT_EQ(take_failures(), (Failures{{1, Code::outcome_unknown}, {2, Code::not_leader}, {3, Code::not_leader}}));
}

TEST_F(LeaderParts, kept_blocks_return_their_share_when_destroyed) {
  KeptRoom room{100, 10};
  KeptBlocks kept(&room);
  kept.push({Lsn{10}, point(10), 60});
  {
    KeptBlocks other(&room);
    other.push({Lsn{10}, point(10), 60});
    EXPECT_EQ(kept.share(), 50U);
  }
  EXPECT_EQ(kept.share(), SIZE_MAX);
}

TEST_F(LeaderParts, a_membership_change_needs_a_majority_of_both_sets) {
  ProgressTracker peers(ctx, voters({1, 2, 3}));
  peers.propose_voters(voters({1, 2, 4}));
  join_all(peers);
  peers.find(hop(3))->acked = point(8);
  peers.find(hop(4))->acked = point(6);
  EXPECT_EQ(peers.durable_on_majority(), Lsn{6});
  peers.find(hop(4))->acked = point(10);
  EXPECT_EQ(peers.durable_on_majority(), Lsn{8});
  peers.set_voters(voters({1, 2, 4}));
  EXPECT_EQ(peers.arrange(out), 1U);
  EXPECT_EQ(peers.durable_on_majority(), Lsn{10});
}

TEST_F(LeaderParts, followers_after_one_that_is_taken_out_get_their_blocks_again) {
  ProgressTracker peers(ctx, voters({1, 2, 3, 4, 5}));
  BlockSender sender(ctx, peers, Pipeline::chain, nullptr);
  join_all(peers);
  sender.send_new({Lsn{10}, point(10), 60}, out);
  EXPECT_EQ(take_receivers(), "p2");
  sender.take_out(*peers.find(hop(3)), "late", out);
  EXPECT_EQ(take_receivers(), "p4p5");
}

TEST_F(LeaderParts, a_new_pipeline_reaches_each_follower_once_even_if_another_is_taken_out) {
  ProgressTracker peers(ctx, voters({1, 2, 3, 4}));
  BlockSender sender(ctx, peers, Pipeline::chain, nullptr);
  join_all(peers);
  peers.find(hop(2))->flight.push_back({point(9), ctx.now});  // from the journal, so it cannot be resent
  sender.send_new({Lsn{10}, point(10), 60}, out);
  out.clear();
  sender.use(Pipeline::star, out);
  EXPECT_EQ(take_receivers(), "p3p4");
}

TEST(DiskWatch, a_stall_counts_from_the_first_unsynced_block_or_the_last_sync) {
  const base::Instant start{100s};
  DiskWatch disk;
  EXPECT_FALSE(disk.check_stalled(start, false));
  disk.observe(start + 60s, true);
  EXPECT_EQ(disk.next_check(), start + 60s + kDiskStill);
  EXPECT_TRUE(disk.check_stalled(start + 60s + kDiskStill, true));
  disk.synced();
  EXPECT_FALSE(disk.check_stalled(start + 60s + kDiskStill, true));
}

}  // namespace
}  // namespace cantle::proto::quorum
