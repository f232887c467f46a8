// The leader's side of a catch-up that followers relay.
#include <gtest/gtest.h>

#include <set>

#include "cmd/partd/quorum/logic/quorum_leader.h"
#include "lib/common/base/random.h"

namespace cantle::proto::quorum {
namespace {

using namespace std::chrono_literals;

// A leader whose log ends at LSN 101, its caught-up followers, and one replica whose log ends at LSN 10.
struct RelayRig {
  explicit RelayRig(uint8_t followers = 1, uint64_t seed = 1) {
    base::SeededRandom random(seed);
    model::Voters voters{{0, {"p0"}, {}}};
    for (uint8_t i = 1; i <= followers + 1; i++)
      voters.push_back({i, {"p" + std::to_string(i)}, model::AssignmentId::draw(random)});
    lagging = {voters.back().server, voters.back().assignment};
    leader.emplace(model::Hop{{"p0"}, {}}, model::Epoch{2}, voters, log, Pipeline::chain);
    leader->begin(now, out);
    const auto begun = std::exchange(out, {});
    leader->built(now, std::get<Build>(begun.front()).batch, Leader::Placed{{101}, point(101), 100}, out);
    log.durable(log.end());
    for (const auto& e : begun)
      if (const auto* open = std::get_if<SendOpen>(&e)) {
        generation = open->generation;
        opened(open->to, open->to == lagging ? 10 : 100);
        if (open->to != lagging) ack(open->to, 101);
      }
  }
  static model::LogPoint point(uint64_t lsn) { return {{lsn > 100 ? 2U : 1U}, {lsn}, static_cast<uint32_t>(lsn)}; }
  void opened(const model::Hop& hop, uint64_t end) {
    model::PipeOpenReply reply;
    reply.end = point(end);
    reply.epochs = {{{1}, {1}}};
    leader->opened(now, hop, generation, reply, out);
    leader->point_found(now, hop, generation, reply.end, out);
  }
  void ack(const model::Hop& hop, uint64_t lsn, const std::string& error = "", uint64_t applied = 0) {
    model::PipeAck message;
    message.commit = {applied};
    message.envelope.from = hop.server;
    message.envelope.from_assignment = hop.assignment;
    message.epoch = {2};
    message.generation = generation;
    message.error = error;
    message.durable = point(lsn);
    leader->acked(now, message, out);
  }
  void sent(uint64_t end) { leader->old_sent(now, lagging, generation, std::vector{point(end)}, out); }
  template <class T>
  std::optional<T> take() {
    std::optional<T> found;
    for (const auto& e : std::exchange(out, {}))
      if (const auto* wanted = std::get_if<T>(&e)) found = *wanted;
    return found;
  }
  // The leader sends LSNs up to `end` itself. Returns the next request.
  SendOld first_part(uint64_t end) {
    EXPECT_FALSE(take<SendOld>().value().source);
    sent(end);
    ack(lagging, end);
    return take<SendOld>().value();
  }
  void reopen(uint64_t end) {
    now = now + 1s;
    leader->tick(now, out);
    generation = take<SendOpen>().value().generation;
    opened(lagging, end);
  }
  Leader::PeerState state() const { return leader->peers().back().state; }

  base::Instant now{100s};
  Log log{point(100), {100}, {{{1}, {1}}}};
  std::optional<Leader> leader;
  model::Hop lagging;
  uint64_t generation = 0;
  Effects out;
};

TEST(Relay, a_follower_sends_committed_blocks_and_the_leader_verifies_the_last) {
  RelayRig r;
  r.take<SendOld>();
  r.sent(20);
  EXPECT_FALSE(r.take<SendOld>()) << "the leader's part has not been acknowledged";
  r.ack(r.lagging, 20);
  const auto part = r.take<SendOld>().value();
  EXPECT_EQ(part.source.value().server.name, "p1");
  EXPECT_EQ(part.from.value, 21U);
  EXPECT_EQ(part.through, r.log.commit());
  r.sent(95);
  r.ack(r.lagging, 95);
  EXPECT_EQ(r.take<FindPoint>().value().lsn.value, 95U);
  r.leader->point_found(r.now, r.lagging, r.generation, RelayRig::point(95), r.out);
  const auto rest = r.take<SendOld>().value();
  EXPECT_FALSE(rest.source);
  EXPECT_EQ(rest.from.value, 96U);
}

TEST(Relay, waits_for_the_index_of_a_voter_that_no_commit_needs) {
  RelayRig r;
  r.take<SendOld>();
  r.sent(20);
  r.ack(r.lagging, 20, "", 15);
  EXPECT_FALSE(r.take<SendOld>());
  r.now = r.now + 20ms;
  EXPECT_LE(r.leader->next_tick(), r.now);
  r.leader->tick(r.now, r.out);
  std::vector<uint64_t> polls;
  for (const auto& e : std::exchange(r.out, {}))
    if (const auto* poll = std::get_if<SendCommit>(&e); poll != nullptr && poll->to == r.lagging && !poll->quiet)
      polls.push_back(poll->commit.value);
  EXPECT_EQ(polls, std::vector<uint64_t>{20});

  r.ack(r.lagging, 20, "", 20);
  r.leader->tick(r.now, r.out);
  EXPECT_EQ(r.take<SendOld>().value().from.value, 21U);
}

TEST(Relay, does_not_wait_for_the_index_of_a_voter_that_commits_need) {
  RelayRig r;
  r.take<SendOld>();
  r.leader->link_lost(r.now, {"p1"}, r.out);
  r.sent(20);
  r.take<SendOld>();
  r.ack(r.lagging, 20, "", 15);
  r.sent(30);
  EXPECT_EQ(r.take<SendOld>().value().from.value, 31U);
}

TEST(Relay, a_replica_whose_relayed_log_differs_does_not_join) {
  RelayRig r;
  r.first_part(20);
  r.sent(95);
  r.ack(r.lagging, 95);
  auto ours = RelayRig::point(95);
  ours.crc ^= 1;
  r.leader->point_found(r.now, r.lagging, r.generation, ours, r.out);
  EXPECT_TRUE(r.take<Faulted>());
  EXPECT_EQ(r.state(), Leader::PeerState::faulted);
}

TEST(Relay, an_acknowledgement_may_overtake_the_reply_but_must_match_it) {
  for (const uint64_t acknowledged : {30, 31}) {
    RelayRig r;
    r.first_part(20);
    r.ack(r.lagging, acknowledged);
    EXPECT_EQ(r.leader->peers().back().acked.lsn.value, 20U);
    r.sent(30);
    EXPECT_EQ(r.leader->peers().back().acked.lsn.value, acknowledged == 30 ? 30U : 20U);
    EXPECT_EQ(r.state(), acknowledged == 30 ? Leader::PeerState::trailing : Leader::PeerState::waiting);
  }
}

TEST(Relay, each_failed_follower_is_skipped_until_the_leader_is_left) {
  RelayRig r(2);
  const auto first = r.first_part(20).source.value();
  r.leader->old_sent(r.now, r.lagging, r.generation, base::fail(base::Code::not_found, "not retained"), r.out);
  EXPECT_FALSE(r.take<SendOutside>()) << "the leader still has the log";
  r.reopen(20);
  EXPECT_NE(r.first_part(30).source.value(), first);
  r.sent(102);  // not committed
  r.reopen(30);
  EXPECT_FALSE(r.first_part(40).source);
}

TEST(Relay, a_busy_receiver_does_not_disqualify_the_follower) {
  RelayRig r;
  r.first_part(20);
  r.ack(r.lagging, 20, "overloaded");
  r.reopen(20);
  EXPECT_TRUE(r.first_part(30).source);
}

TEST(Relay, partitions_are_spread_over_the_followers) {
  std::set<std::string> logs, snapshots;
  for (uint64_t seed = 1; seed <= 30; seed++) {
    logs.insert(RelayRig(3, seed).first_part(20).source.value().server.name);
    RelayRig r(3, seed);
    r.leader->old_sent(r.now, r.lagging, r.generation, base::fail(base::Code::not_found, "not retained"), r.out);
    snapshots.insert(r.take<SendOutside>().value().sources.at(0).server.name);
  }
  EXPECT_EQ(logs.size(), 3U);
  EXPECT_EQ(snapshots, logs);
}

TEST(Relay, the_first_part_after_an_open_is_checked_by_the_leader) {
  RelayRig r;
  EXPECT_TRUE(r.first_part(20).unchecked);
  r.ack(r.lagging, 20, "wrong checksum");
  r.reopen(20);
  EXPECT_FALSE(r.take<SendOld>().value().unchecked);
}

}  // namespace
}  // namespace cantle::proto::quorum
