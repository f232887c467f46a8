// A leader whose followers are far away, slow, or behind full links.
#include <gtest/gtest.h>

#include <algorithm>

#include "cmd/partd/quorum/logic/quorum_leader.h"
#include "lib/common/base/random.h"

namespace cantle::proto::quorum {
namespace {

using namespace std::chrono_literals;

// The chain starts as p1, p2.
struct DelayRig {
  DelayRig() {
    leader.use_delays(&delays);
    leader.begin(now, out);
    for (const auto& e : std::exchange(out, {})) {
      if (const auto* open = std::get_if<SendOpen>(&e))
        leader.opened(now, open->to, open->generation, model::PipeOpenReply{}, out);
      if (const auto* start = std::get_if<Build>(&e)) build(*start);
    }
    ack(p1, 1);
    ack(p2, 1);
    out.clear();
  }
  static model::LogPoint point(uint64_t lsn) { return {{1}, {lsn}, static_cast<uint32_t>(lsn)}; }
  void build(const Build& block) {
    leader.built(now, block.batch, Leader::Placed{block.first, point(block.first.value), 100}, out);
    log.durable(log.end());
  }
  void ack(const model::Hop& from, uint64_t lsn, bool gap = false) {
    model::PipeAck message;
    message.envelope.from = from.server;
    message.envelope.from_assignment = from.assignment;
    message.epoch = {1};
    message.generation = 2;
    message.durable = point(lsn);
    message.gap = gap;
    leader.acked(now, message, out);
  }
  // Returns the head of the chain.
  std::string write() {
    now = now + 1s;
    leader.place(leader.admit(now, 1, 100, now + 1h, out).value(), {1, 100, {}, false}, out);
    leader.flush(now, 0, out);
    build(std::get<Build>(std::exchange(out, {}).back()));
    return std::get<SendBlock>(std::exchange(out, {}).front()).to.server.name;
  }
  template <class Report>
  void wait(base::Duration time, const Report& report) {
    for (base::Duration waited = 50ms; waited <= time; waited += 50ms) {
      now = now + 50ms;
      report(waited);
      leader.tick(now, out);
    }
  }
  void hear_both() {
    delays.heard(now, p1.server);
    delays.heard(now, p2.server);
  }
  bool resent() const {
    return std::ranges::any_of(out, [](const Effect& e) { return std::holds_alternative<SendBlock>(e); });
  }
  bool intact() const { return leader.has_joined(p1.server) && leader.has_joined(p2.server) && !resent(); }

  base::SeededRandom random{1};
  model::Hop p1{{"p1"}, model::AssignmentId::draw(random)}, p2{{"p2"}, model::AssignmentId::draw(random)};
  model::Voters voters{{0, {"p0"}, {}}, {1, p1.server, p1.assignment}, {2, p2.server, p2.assignment}};
  base::Instant now{100s};
  PeerDelays delays;
  Log log{{}, {}, {}};
  Leader leader{model::Hop{{"p0"}, {}}, model::Epoch{1}, voters, log, Pipeline::chain};
  Effects out;
};

TEST(PipelineDelays, the_chain_starts_with_the_nearest_follower_that_is_not_slow) {
  DelayRig r;
  r.delays.set_round_trip(r.p2.server, 1ms);
  r.delays.set_round_trip(r.p1.server, 3ms);
  EXPECT_EQ(r.write(), "p1");
  r.delays.set_round_trip(r.p1.server, 80ms);
  EXPECT_EQ(r.write(), "p2");
  r.delays.set_slow({r.p2.server});
  EXPECT_EQ(r.write(), "p1");
}

TEST(PipelineDelays, a_silent_follower_leaves_the_head_of_the_chain_before_a_block_waits_for_it) {
  DelayRig r;
  r.hear_both();
  r.delays.heard(r.now + 1s, r.p2.server);
  EXPECT_EQ(r.write(), "p2");
}

TEST(PipelineDelays, a_block_that_waits_for_each_link_and_disk_in_turn_is_sent_once) {
  for (uint64_t seed = 1; seed <= 200; seed++) {
    base::SeededRandom random(seed);
    DelayRig r;
    r.write();
    const auto up_to = [&](uint64_t ms) { return std::chrono::milliseconds(random.below(ms)); };
    r.wait(up_to(8000), [&](base::Duration waited) {
      r.hear_both();
      r.delays.link_delayed(r.now, r.p1.server, waited);
      r.ack(r.p2, 1, true);
    });
    r.ack(r.p1, 2);
    r.wait(up_to(8000), [&](base::Duration waited) {
      r.hear_both();
      r.delays.link_delayed(r.now, r.p2.server, waited);
    });
    r.wait(up_to(4000), [&](base::Duration waited) {
      r.hear_both();
      r.delays.sync_delayed(r.now, r.p2.server, waited);
    });
    EXPECT_TRUE(r.intact()) << "seed " << seed;
  }
}

TEST(PipelineDelays, congestion_hides_neither_a_silent_follower_nor_a_lost_block) {
  for (const bool silent : {true, false}) {
    DelayRig r;
    r.write();
    r.wait(silent ? 300ms : 3000ms, [&](base::Duration) {
      if (!silent) r.hear_both();
      r.delays.link_delayed(r.now, r.p1.server, 1s);
    });
    EXPECT_FALSE(r.leader.has_joined(r.p1.server));
    EXPECT_TRUE(r.resent());
  }
}

TEST(PipelineDelays, a_follower_with_a_hung_disk_leaves_the_chain) {
  DelayRig r;
  r.write();
  r.ack(r.p2, 2);
  r.wait(11s, [&](base::Duration waited) {
    r.hear_both();
    r.delays.sync_delayed(r.now, r.p1.server, waited);
  });
  EXPECT_FALSE(r.leader.has_joined(r.p1.server));
}

}  // namespace
}  // namespace cantle::proto::quorum
