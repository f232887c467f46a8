// Moves of push replicas: what is sent, how fast, and that the replicas end equal.
#include "test/sim/scenario.h"

namespace cantle::sim {
namespace {

constexpr size_t kRecords = 60, kValueBytes = 2000, kBytes = kRecords * kValueBytes;

class Moves : public Scenario {
 public:
  using Scenario::Scenario;
  model::Partition partition() { return map()->partitions.front(); }
  void commit(model::Operation op) {
    auto& cluster = world.cluster();
    const auto done = cluster.maps.change({"t", model::ChangeId::draw(cluster.scheduler.random()), {std::move(op)}});
    ASSERT_TRUE(done) << to_string(done.error());
  }
  void limit(size_t rate) { commit(model::ops::SetOption{"move_rate", std::to_string(rate)}); }
  void begin_move(const std::string& from, const std::string& to) {
    world.oper().replace("t", partition().region, from, to, false);
  }
  bool moved_from(const std::string& from, Duration within = 30s) {
    return world.wait(
        [&] { return model::find_assignment(map()->partitions.front(), model::ServerId{from}) == nullptr; }, within);
  }
  void move(const std::string& from, const std::string& to) {
    begin_move(from, to);
    ASSERT_TRUE(moved_from(from)) << world.describe();
    ASSERT_TRUE(world.come_to_rest(30s)) << world.restless();
  }
  bool answers_reads(const std::string& host) {
    const auto* assignment = model::find_assignment(map()->partitions.front(), model::ServerId{host});
    return assignment != nullptr && model::answers_reads(assignment->state);
  }
  uint64_t sent(const std::string& host) {
    const auto& node = world.host(host).push_node;
    return node ? node->mover().counters().bytes : 0;
  }
  uint64_t sent() { return sent("p1") + sent("p2") + sent("p3") + sent("p4"); }
};

// The new replica's log starts at LSN 1, below where the merged log of the dropped replica started.
TEST(SimPushMoves, a_merged_replica_that_moves_away_and_back_still_replicates_its_writes) {
  Moves s(1);
  s.split("m");
  ASSERT_TRUE(s.world.come_to_rest(30s));
  for (int i = 0; i < 40; i++) ASSERT_TRUE(s.write("p1", "a", model::Level::all));
  s.world.oper().merge("t", s.partition().region);
  ASSERT_TRUE(s.world.wait([&] { return s.map()->partitions.size() == 1; }, 30s));
  s.move("p3", "p4");
  s.move("p4", "p3");
  s.kill("p2");
  s.world.cluster().kill_push(s.world.host("p1"));
  const auto written = s.write("p3", "b");
  ASSERT_TRUE(written);
  s.run(6s);
  s.start("p2");
  s.run(15s);
  EXPECT_EQ(s.held("p2", "b"), written->version);
  s.settle();
}

// The write is on p1 and the dead p3. If the slot went at once, p4 could be bootstrapped from p2 alone.
TEST(SimPushMoves, a_majority_read_sees_every_write_after_a_dead_slot_is_removed_and_another_added) {
  Moves s(1);
  auto& cluster = s.world.cluster();
  auto& random = cluster.scheduler.random();
  s.kill("p2");
  cluster.kill_push(s.world.host("p1"));
  const auto written = s.write("p1", "k");
  ASSERT_TRUE(written);
  s.kill("p3");
  s.start("p2");
  const auto p = s.partition();
  const auto dead = model::find_assignment(p, model::ServerId{"p3"})->id;
  s.commit(model::ops::SetGoals{2, {{p.id, {{"p1"}, {"p2"}}}}});
  s.commit(model::ops::StartMove{p.id, model::AttemptId::draw(random), dead, {}, true});
  if (!s.moved_from("p3", 60s)) cluster.start_push(s.world.host("p1"));
  ASSERT_TRUE(s.moved_from("p3")) << s.world.describe();

  s.commit(model::ops::SetGoals{3, {{p.id, {{"p1"}, {"p2"}, {"p4"}}}}});
  s.commit(
      model::ops::StartMove{p.id, model::AttemptId::draw(random), {}, {{"p4"}, model::AssignmentId::draw(random)}});
  ASSERT_TRUE(s.world.wait([&] { return s.partition().moves.empty(); }, 60s)) << s.world.describe();
  s.kill("p1");
  s.run(1s);
  const auto read = s.read("p2", "k");
  ASSERT_TRUE(read) << to_string(read.error());
  EXPECT_EQ(read->version, written->version);
}

TEST(SimPushMoves, removing_a_dead_slot_of_five_needs_three_survivors) {
  Moves s(1, 5, 5);
  auto& cluster = s.world.cluster();
  for (const auto* name : {"p1", "p2"}) s.kill(name);
  cluster.kill_push(s.world.host("p3"));
  const auto written = s.write("p3", "k");
  ASSERT_TRUE(written);
  for (const auto* name : {"p4", "p5"}) s.kill(name);
  for (const auto* name : {"p1", "p2"}) s.start(name);
  const auto p = s.partition();
  const auto dead = model::find_assignment(p, model::ServerId{"p5"})->id;
  s.commit(model::ops::SetGoals{4, {{p.id, {{"p1"}, {"p2"}, {"p3"}, {"p4"}}}}});
  s.commit(model::ops::StartMove{p.id, model::AttemptId::draw(cluster.scheduler.random()), dead, {}, true});
  EXPECT_FALSE(s.moved_from("p5", 60s));
  cluster.start_push(s.world.host("p3"));
  ASSERT_TRUE(s.moved_from("p5")) << s.world.describe();
  for (const auto* name : {"p1", "p2"}) EXPECT_EQ(s.held(name, "k"), written->version);
}

TEST(SimPushMoves, a_new_replica_is_sent_one_copy) {
  Moves s(2);
  s.fill(kRecords, kValueBytes);
  // In the end every source was itself bootstrapped from a snapshot.
  for (const auto& [from, to] : {std::pair{"p3", "p4"}, {"p2", "p3"}, {"p1", "p2"}, {"p4", "p1"}}) {
    const auto before = s.sent();
    s.move(from, to);
    EXPECT_GE(s.sent() - before, kBytes);
    EXPECT_LT(s.sent() - before, kBytes * 11 / 10);
  }
  s.settle();
}

TEST(SimPushMoves, move_rate_limits_a_move_and_can_be_changed_during_it) {
  Moves s(3);
  s.fill(kRecords, kValueBytes);
  s.limit(kBytes / 20);
  s.begin_move("p3", "p4");
  EXPECT_FALSE(s.moved_from("p3", 10s));
  EXPECT_GT(s.sent(), kBytes / 3);
  EXPECT_LE(s.sent(), kBytes * 51 / 100);
  s.limit(0);
  EXPECT_TRUE(s.moved_from("p3", 4s));
  s.settle();
}

TEST(SimPushMoves, another_sender_takes_over_and_sends_only_the_rest) {
  Moves s(4);
  s.fill(kRecords, kValueBytes);
  s.limit(kBytes / 4);
  s.begin_move("p3", "p4");
  ASSERT_TRUE(s.world.wait([&] { return s.sent() > kBytes / 2; }, 10s));
  for (const char* host : {"p1", "p2", "p3"})
    if (s.sent(host) > kBytes / 4) s.world.cluster().kill_push(s.world.host(host));
  s.run(10ms);
  const auto before = s.sent();
  EXPECT_TRUE(s.moved_from("p3"));
  EXPECT_LT(s.sent() - before, kBytes * 6 / 10);
  s.settle();
}

TEST(SimPushMoves, a_new_replica_passes_on_what_only_its_snapshot_had) {
  Moves s(5);
  for (const char* other : {"p2", "p3"}) s.world.cluster().network.cut_both("p1", other);
  const auto written = s.write("p1", "alone", model::Level::one);
  ASSERT_TRUE(written);
  s.run(2s);
  s.world.cluster().kill_push(s.world.host("p3"));  // so the move has to wait for p1
  s.begin_move("p1", "p4");
  ASSERT_TRUE(s.moved_from("p1"));
  s.run(3s);
  for (const char* other : {"p2", "p3"}) EXPECT_EQ(s.held(other, "alone"), written->version);
  s.settle();
}

TEST(SimPushMoves, a_new_replica_has_every_record_when_it_becomes_available) {
  Moves s(6);
  // The indexes lag, so the snapshot is empty and the records come from the logs.
  s.world.cluster().engine.overlay_age = s.world.cluster().engine.checkpoint_interval = 20s;
  for (const char* source : {"p1", "p2", "p3"}) {
    s.kill(source);
    s.start(source);
  }
  ASSERT_TRUE(s.world.come_to_rest(10s));
  s.fill(kRecords, 500);
  s.limit(10000);
  s.begin_move("p3", "p4");
  ASSERT_TRUE(s.world.wait([&] { return s.answers_reads("p4"); }, 30s));
  for (size_t i = 0; i < kRecords; ++i) ASSERT_FALSE(s.held("p4", Scenario::name(i)).none()) << i;
  s.settle();
}

TEST(SimPushMoves, a_replica_filled_from_a_minority_answers_no_reads) {
  Moves s(7);
  s.fill(5);
  for (const char* holder : {"p1", "p2"}) {
    s.world.cluster().network.cut_both(holder, "p3");
    s.world.cluster().kill_push(s.world.host(holder));
  }
  ASSERT_TRUE(s.write("p1", "k"));
  s.begin_move("p1", "p4");
  s.run(15s);
  EXPECT_FALSE(s.answers_reads("p4"));
  const auto read = s.read("p3", "k");
  ASSERT_FALSE(read);
  EXPECT_EQ(read.error().code, base::Code::no_quorum);
  s.settle();
}

TEST(SimPushMoves, a_writer_that_missed_a_move_gets_no_majority) {
  Moves s(8);
  s.world.cluster().coord.cut("p1");
  s.run(4s);
  s.begin_move("p3", "p4");
  ASSERT_TRUE(s.moved_from("p3"));
  s.run(1s);
  EXPECT_FALSE(s.write("p1", "k"));
  s.settle();
}

}  // namespace
}  // namespace cantle::sim
