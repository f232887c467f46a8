// Tests each part of Election by itself. election_test.cc tests them together.
#include <gtest/gtest.h>

#include "cmd/partd/election/logic/campaign.h"
#include "cmd/partd/election/logic/leadership.h"

namespace cantle::proto::election {
namespace {

using namespace std::chrono_literals;

// Replica p1 of the voters p0, p1 and p2. p0 leads epoch 5.
struct ElectionParts : testing::Test {
  static model::Voter voter(uint8_t slot) {
    model::Voter v{slot, {std::string("p").append(std::to_string(slot))}, {}};
    v.assignment.bytes[0] = static_cast<uint8_t>(slot + 1);
    return v;
  }
  static model::Government led_by(uint8_t slot, uint64_t epoch) {
    return {{epoch}, voter(slot).assignment, {voter(0), voter(1), voter(2)}, "other"};
  }
  static model::Vote vote_of(uint8_t slot, uint64_t lsn, bool can_lead = true) {
    return {{6}, {{5}, {lsn}}, voter(slot).assignment, voter(slot).server, slot, can_lead, {1}};
  }
  ObservedGovernment fresh_record() {
    ObservedGovernment record{{led_by(0, 5), 7}, {}};
    record.source.send(now, out);
    return record;
  }
  template <class E>
  E only() {
    const auto effects = out.take();
    EXPECT_EQ(effects.size(), 1U);
    return std::get<E>(effects.at(0));
  }
  bool quiet() { return out.take().empty(); }

  base::Instant now{1000s};
  Self self{{}, voter(1).assignment, voter(1).server, {1}, {4}, {{5}, {100}}};
  Beacons beacons{self.server, self.incarnation, now - 10s};
  KnownLeader leader{{5}, voter(0).assignment, voter(0).server, {1}, now};
  Outbox out;
};

TEST_F(ElectionParts, request_slot_times_out_and_accepts_only_the_latest_answer_once) {
  RequestSlot slot;
  const auto first = slot.send(now, out);
  EXPECT_TRUE(slot.busy(now + kAnswerMost - 1ns));
  EXPECT_FALSE(slot.busy(now + kAnswerMost));
  const auto second = slot.send(now, out);
  EXPECT_FALSE(slot.complete(first));
  EXPECT_TRUE(slot.complete(second));
  EXPECT_FALSE(slot.complete(second));
}

TEST_F(ElectionParts, fence_keeps_the_floor_and_the_doubt_after_a_failed_seal) {
  self.whole = false;
  EpochFence fence(self, beacons);
  fence.seal({6}, out);
  EXPECT_FALSE(fence.complete(now, {{5}, self.token}, out));
  EXPECT_TRUE(fence.complete(now, {{6}, base::fail(base::Code::unavailable, "full")}, out));
  EXPECT_EQ(fence.floor().value, 6U);
  EXPECT_EQ(fence.promise().value, 4U);
  EXPECT_EQ(fence.retry_at(), now + kReadAgainMost);
  EXPECT_TRUE(fence.in_doubt());
  fence.seal({6}, out);
  EXPECT_TRUE(fence.complete(now, {{6}, self.token}, out));
  EXPECT_EQ(fence.promise().value, 6U);
  EXPECT_FALSE(fence.in_doubt());
}

TEST_F(ElectionParts, fence_logs_a_failed_seal_as_an_error_unless_the_replica_is_closed) {
  EpochFence fence(self, beacons);
  for (const auto code : {base::Code::read_only, base::Code::unavailable}) {
    fence.seal({6}, out);
    EXPECT_EQ(only<Seal>().promised.value, 6U);
    EXPECT_TRUE(fence.complete(now, {{6}, base::fail(code, "")}, out));
    EXPECT_EQ(only<Say>().level, code == base::Code::unavailable ? base::Level::info : base::Level::error);
  }
}

TEST_F(ElectionParts, fence_logs_a_rollback_once_and_a_slow_read_never) {
  EpochFence fence(self, beacons);
  fence.observe(now, {7});
  EXPECT_TRUE(fence.reject_record({6}, now - 1ms, out));
  EXPECT_TRUE(quiet());
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(fence.reject_record({6}, now + 1ms, out));
  EXPECT_EQ(only<Say>().level, base::Level::error);
  EXPECT_FALSE(fence.reject_record({7}, now, out));
}

TEST_F(ElectionParts, reader_backs_off_and_then_reads_periodically) {
  GovernmentReader reader;
  for (const auto delay : {200ms, 400ms, 800ms, 1000ms, 1000ms}) {
    reader.poll(now, out);
    EXPECT_FALSE(reader.complete(now, {only<ReadGovernment>().number, base::fail(base::Code::unavailable, "down")}));
    now = now + delay;
    reader.poll(now - 1ns, out);
    EXPECT_TRUE(quiet());
  }
  reader.accept(now, fresh_record());
  reader.poll(now + kReadEvery - 1ns, out);
  EXPECT_TRUE(reader.idle());
  reader.poll(now + kReadEvery, out);
  only<ReadGovernment>();
}

TEST_F(ElectionParts, writer_remembers_an_unknown_claim_until_the_version_changes) {
  GovernmentWriter writer(self);
  const auto record = fresh_record();
  writer.swap(now, record, led_by(1, 6), std::nullopt, out);
  const auto sent = only<SwapGovernment>();
  EXPECT_EQ(sent.version, 7);
  EXPECT_FALSE(writer.complete(now, {sent.number, SwapResult::unknown}, false, out));
  EXPECT_TRUE(writer.unknown_too_long(now + kUnknownMost));
  EXPECT_FALSE(writer.may_swap(now + kSwapAgain, record));
  EXPECT_TRUE(writer.may_swap(now + kSwapAgain, fresh_record()));
  EXPECT_FALSE(writer.resolve_claims(record));
  EXPECT_TRUE(writer.resolve_claims({sent.to, 8}));
  EXPECT_EQ(writer.drop_claims().value, 0U);
}

TEST_F(ElectionParts, monitor_detects_silence_and_never_restores_a_removed_leader) {
  LeaderMonitor monitor(self, beacons);
  monitor.learn(leader, out);
  EXPECT_EQ(only<Follow>().leader.name, "p0");
  EXPECT_EQ(monitor.cause(now + beacon::kSilent), Cause::none);
  EXPECT_EQ(monitor.cause(now + beacon::kSilent + 1ns), Cause::silent);
  monitor.learn({{5}, {}, {}, {}, now}, out);
  monitor.learn(leader, out);
  EXPECT_EQ(only<Follow>().leader.name, "");
  EXPECT_EQ(monitor.cause(now), Cause::leaderless);
}

TEST_F(ElectionParts, leadership_renews_first_and_keeps_only_the_cut_report) {
  Leadership leadership(self, beacons);
  leadership.begin(now, led_by(1, 6), out);
  EXPECT_FALSE(only<Lead>().renewed);
  leadership.report_cut({model::CutReport{}});
  leadership.reform({{voter(1)}, {2}}, 7);
  leadership.confirm({led_by(1, 6), 7}, out);
  EXPECT_EQ(leadership.next_record(led_by(1, 6)).value().voters.size(), 1U);
  leadership.note_promise({7});
  EXPECT_EQ(leadership.next_record(led_by(1, 6)), led_by(1, 7));
  leadership.begin(now, led_by(1, 7), out);
  EXPECT_TRUE(only<Lead>().renewed);
  EXPECT_FALSE(leadership.reforming());
  EXPECT_TRUE(leadership.next_record(led_by(1, 7)).value().cut);
}

TEST_F(ElectionParts, leadership_vacates_only_the_epoch_that_it_resigned) {
  Leadership leadership(self, beacons);
  leadership.begin(now, led_by(1, 6), out);
  leadership.resign(now, {{}, "shutdown"}, out);
  EXPECT_FALSE(leadership.epoch());
  EXPECT_TRUE(leadership.next_record(led_by(1, 6)).value().leader.none());
  EXPECT_FALSE(leadership.next_record(led_by(1, 7)));
  EXPECT_TRUE(leadership.resting(now + kRest - 1ns));
  EXPECT_FALSE(leadership.resting(now + kRest));
}

TEST_F(ElectionParts, collector_keeps_only_the_notifications_that_are_newer_than_a_read) {
  VoteCollector votes;
  votes.hear(vote_of(0, 100), out);
  votes.poll(now, out);
  votes.hear(vote_of(2, 100), out);
  EXPECT_TRUE(votes.complete({only<ReadVotes>().number, std::vector<model::Vote>{}}));
  EXPECT_EQ(votes.all(), std::vector<model::Vote>{vote_of(2, 100)});
  votes.retain({7});
  EXPECT_TRUE(votes.all().empty());
}

TEST_F(ElectionParts, publisher_removes_a_late_vote_before_it_puts_another) {
  VotePublisher publisher;
  publisher.publish(vote_of(1, 100));
  publisher.poll(now, out);
  publisher.session_expired();
  EXPECT_TRUE(publisher.standing().empty());
  publisher.complete(now, {only<PutVote>().number, base::ok()}, out);
  publisher.publish(vote_of(1, 101));
  publisher.poll(now, out);
  const auto removal = only<RemoveVote>();
  EXPECT_EQ(removal.token.lsn.value, 100U);
  publisher.complete(now, {removal.number, base::ok()}, out);
  publisher.poll(now, out);
  EXPECT_EQ(only<PutVote>().vote, vote_of(1, 101));
}

TEST_F(ElectionParts, ballot_count_needs_a_majority_and_waits_for_a_better_candidate) {
  BallotCount tally(self.partition, {6}, now, beacons);
  const auto own = vote_of(1, 100);
  EXPECT_FALSE(tally.count(now, led_by(0, 5), own, {own}, {}, out));
  EXPECT_TRUE(tally.wants_votes(now));
  EXPECT_FALSE(tally.count(now, led_by(0, 5), own, {vote_of(0, 100)}, {}, out));
  EXPECT_EQ(tally.turn_at(), now + kTurn);
  EXPECT_TRUE(tally.count(now + kTurn, led_by(0, 5), own, {vote_of(0, 100)}, {}, out));
}

TEST_F(ElectionParts, ballot_count_prefers_the_leader_racks_unless_their_server_is_slow) {
  auto& ranking = beacons.ranking();
  ranking.set_racks({{voter(2).server, "near"}});
  ranking.set_leader_racks(self.partition, {"near"});
  ASSERT_TRUE(beacons.heard({now, 0}, {voter(2).server, {1}, 1, 0, {}}));
  const auto wait = [&](const model::Vote& other) {
    BallotCount tally(self.partition, {6}, now, beacons);
    tally.count(now, led_by(0, 5), vote_of(1, 100), {other}, {}, out);
    return tally.turn_at() - now;
  };
  EXPECT_EQ(wait(vote_of(2, 100)), kTurnThere);
  EXPECT_EQ(wait(vote_of(2, 99)), 0s);  // its log is too short
  EXPECT_EQ(wait(vote_of(0, 100, false)), kFirstVote);
  ranking.set_speeds({{}, {}, 4s});
  EXPECT_EQ(wait(vote_of(0, 100, false)), kFirstVote + 4s);
  ranking.set_speeds({{voter(2).server}, {}, {}});
  EXPECT_EQ(wait(vote_of(2, 100)), 0s);
}

TEST_F(ElectionParts, ballot_count_borrows_from_a_longer_log_that_cannot_lead) {
  BallotCount tally(self.partition, {6}, now, beacons);
  for (const auto at : {now, now + kTurn, now + kTurn + 1ms})
    EXPECT_FALSE(tally.count(at, led_by(0, 5), vote_of(1, 100), {vote_of(2, 101, false)}, {}, out));
  EXPECT_EQ(only<Borrow>().from, model::Voters{voter(2)});
}

TEST_F(ElectionParts, campaign_asks_reads_and_seals_before_it_claims) {
  GovernmentReader reader;
  EpochFence fence(self, beacons);
  VoteCollector votes;
  VotePublisher publisher;
  const Campaign::Context c{now, reader, fence, votes, publisher, out};
  Campaign campaign(self, beacons);
  reader.accept(now, fresh_record());
  campaign.advance(c, Cause::silent, leader);
  const auto question = std::get<AskSuspect>(out.take().at(1));
  EXPECT_TRUE(campaign.answered(now, {question.to.assignment, question.number, model::QuorumSuspectReply{true, {5}}}));
  campaign.advance(c, Cause::silent, leader);
  only<ReadGovernment>();  // the cached record predates the suspicion
  reader.accept(now, fresh_record());
  campaign.advance(c, Cause::silent, leader);
  EXPECT_EQ(only<Seal>().promised.value, 6U);
  campaign.advance(c, Cause::none, leader);  // the leader recovers too late
  campaign.sealed(c, true);
  votes.hear(vote_of(2, 100), out);
  EXPECT_TRUE(campaign.vote(c, vote_of(1, 100), GovernmentWriter(self)));
  EXPECT_TRUE(campaign.claiming());
  campaign.resume_voting();
  EXPECT_EQ(campaign.ballot(), model::Epoch{6});
}

}  // namespace
}  // namespace cantle::proto::election
