// Tests each part of PushServer through its own interface.
#include <gtest/gtest.h>

#include <memory>
#include <string_view>
#include <vector>

#include "cmd/partd/push/logic/push_impl.h"
#include "test/unit/proto/driver_world.h"

namespace cantle::proto::push {
namespace {

using namespace std::chrono_literals;

// Server p1, with the first map of a table on p1, p2 and p3 installed but not applied.
class PushParts : public testing::Test, protected Parts {
 protected:
  using Outcome = Recovery::Progress::Outcome;

  PushParts() : Parts(Self{ServerId{"p1"}, {1}, {1}, {}, false, {}, {}, {}}) {
    pass(0s);
    reach.set_registered(world.live);
    table.install(world.map);
  }
  void pass(base::Duration d) {
    now.at = now.at + d;
    ctx.begin_step(now, &effects);
  }
  template <class E>
  size_t take() {
    return std::erase_if(effects, [](const Effect& e) { return std::holds_alternative<E>(e); });
  }
  AssignmentId id_of(const ServerId& server) const { return model::find_assignment(partition, server)->id; }
  Child own() const { return {partition.id, id_of(p1), partition.region}; }
  Recovery::Sources sources() const { return {*first_map, partition, p1, reach}; }
  Replica& serve() {
    reconciler(table, true).run();
    created(Created{partition.id, base::ok()});
    effects.clear();
    return *replicas.live(partition.id);
  }
  void install_split() {
    world.split();
    table.install(world.map);
  }
  model::Envelope from(const ServerId& server) const {
    auto e = table.envelope(partition.id, id_of(server), id_of(p1));
    e.from = server;
    return e;
  }
  model::BulkEnd end_from(const ServerId& server, uint64_t lsn) const { return {from(server), {{1}, {lsn}, 0}}; }
  WriteAsked put() const {
    WriteAsked in;
    in.table = "t";
    in.keys = keys;
    in.bytes = 100;
    in.deadline = now.at + 1min;
    in.hop = true;
    return in;
  }
  static std::shared_ptr<const Plan> plan_to(const ServerId& server, AssignmentId id, AssignmentId continues = {}) {
    auto plan = std::make_shared<Plan>();
    auto& target = plan->targets.emplace_back();
    target.server = server;
    target.assignment = id;
    target.continues = continues;
    return plan;
  }

  const ServerId p1{"p1"}, p2{"p2"}, p3{"p3"};
  const std::vector<std::string_view> keys{"k"};
  const base::Error disk_full{Code::no_space, "disk full"};
  test::DriverWorld world;
  const Table::MapPtr first_map = world.map;
  const model::Partition& partition = world.only();
  Table& table = tables.open("t", world.map->table);
  Now now{base::Instant{100s}, 1'700'000'000'000};
  Effects effects;
};

TEST_F(PushParts, peers_report_a_restart_only_for_a_newer_incarnation) {
  EXPECT_FALSE(peers.observe(p2, {2}));
  EXPECT_FALSE(peers.observe(p2, {1}));
  EXPECT_FALSE(peers.observe(p2, {2}));
  EXPECT_TRUE(peers.observe(p2, {3}));
}

TEST_F(PushParts, peers_limit_sends_per_server_and_send_beacons_only_on_idle_links) {
  peers.set_partners({p1, p2, p3});
  for (uint32_t i = 0; i < kSendsToOneMax; i++) ASSERT_TRUE(peers.begin_send(p2));
  EXPECT_FALSE(peers.begin_send(p2));
  peers.send_answered(p2);
  EXPECT_TRUE(peers.begin_send(p2));
  peers.send_beacons();
  ASSERT_EQ(effects.size(), 1u);
  EXPECT_EQ(std::get<SendBeacon>(effects[0]).to, p3);
}

TEST_F(PushParts, gate_accepts_deletes_on_a_full_disk_and_peers_while_draining) {
  gate.on(StoreState{"disk full"});
  EXPECT_TRUE(gate.reject_client(false, false));
  EXPECT_TRUE(gate.reject_peer(false));
  EXPECT_FALSE(gate.reject_client(false, true));
  gate.on(DrainAsked{});
  EXPECT_TRUE(gate.reject_client(false, true));
  EXPECT_FALSE(gate.reject_peer(true));
}

TEST_F(PushParts, table_settles_a_map_after_the_last_older_pin) {
  const auto a = table.pin_installed(), b = table.pin_installed();
  install_split();
  EXPECT_TRUE(table.settle());
  EXPECT_EQ(table.oldest_map(), first_map);
  EXPECT_FALSE(table.unpin(a));
  EXPECT_FALSE(table.settle());
  EXPECT_TRUE(table.unpin(b));
  EXPECT_TRUE(table.settle());
  EXPECT_EQ(table.oldest_map(), world.map);
}

TEST_F(PushParts, recovery_catches_up_to_the_first_reported_log_ends) {
  Recovery r;
  r.begin_catch_up(now.at);
  EXPECT_EQ(r.check_catch_up(sources(), false, now.at).ask.size(), 2u);
  r.log_end_reported(id_of(p3), {0});
  r.log_end_reported(id_of(p2), {5});
  r.log_end_reported(id_of(p2), {9});
  r.stream_ended(end_from(p2, 4), false);
  EXPECT_EQ(r.check_catch_up(sources(), false, now.at).missing, "p2");
  r.stream_ended(end_from(p2, 5), false);
  EXPECT_EQ(r.check_catch_up(sources(), false, now.at).outcome, Outcome::caught_up);
}

TEST_F(PushParts, recovery_restarts_repair_in_a_successor_and_does_not_time_out_during_it) {
  Recovery parent, child;
  parent.begin_repair(7);
  parent.begin_catch_up(now.at);
  parent.repaired_from(id_of(p2));
  child.inherit(parent);
  child.repaired_from(id_of(p3));
  pass(kCatchUpMost);
  EXPECT_FALSE(child.try_finish_repair(sources()));
  EXPECT_EQ(child.check_catch_up(sources(), false, now.at).outcome, Outcome::waiting);
  child.repaired_from(id_of(p2));
  EXPECT_TRUE(child.try_finish_repair(sources()));
  EXPECT_EQ(child.check_catch_up(sources(), false, now.at).outcome, Outcome::timed_out);
}

TEST_F(PushParts, replica_remembers_its_creation_across_a_failed_drop) {
  Replica r{Held{}};
  r.begin_create();
  r.begin_drop();
  r.drop_failed();
  EXPECT_TRUE(r.creating());
  r.begin_drop();
  r.created();
  EXPECT_TRUE(r.dropping());
  r.drop_failed();
  EXPECT_TRUE(r.ready());
}

TEST_F(PushParts, replicas_remove_a_replica_from_its_table_and_the_view) {
  table.update_served(partition, &replicas.add(table, own(), partition.interval));
  model::MoverView before, after;
  replicas.next_view(0, {}, &before);
  replicas.remove(id_of(p1));
  replicas.next_view(before.serial, {}, &after);
  EXPECT_EQ(after.gone, std::vector{id_of(p1)});
  EXPECT_EQ(table.find_served("k"), nullptr);
  EXPECT_EQ(replicas.live(partition.id), nullptr);
}

TEST_F(PushParts, history_reports_a_replica_as_lost_only_after_it_was_created) {
  const auto& a = partition.assignments.front();
  table.settle();
  history.add_uncreated(table.uuid(), a.id);
  history.record_settled(table);
  EXPECT_EQ(history.applied(table.uuid()), TxnSeq{});
  EXPECT_FALSE(history.lost(table, a, &partition));
  history.created(table, a.id);
  EXPECT_TRUE(history.lost(table, a, &partition));
}

TEST_F(PushParts, reporter_publishes_a_split_after_older_appends_end) {
  const auto pin = table.pin_installed();
  install_split();
  reporter.settle(table);
  EXPECT_EQ(take<PublishObserved>(), 0u);
  reporter.unpin(table, pin);
  EXPECT_EQ(take<PublishObserved>(), 1u);
}

TEST_F(PushParts, monitor_counts_only_streams_of_the_current_repair) {
  Replica& r = serve();
  r.recovery().begin_repair(7);
  for (const unsigned repair : {6u, 7u}) {
    for (const auto& server : {p2, p3}) {
      auto end = end_from(server, 1);
      end.healed = repair;
      monitor.stream_ended(table, r, end);
    }
    EXPECT_EQ(take<MarkWhole>(), repair == 7 ? 1u : 0u);
  }
}

TEST_F(PushParts, store_ops_retry_a_failed_set_aside_before_the_map_settles) {
  ops.set_aside(table, replicas.add(table, own(), partition.interval));
  ops.on(SetAsideDone{id_of(p1), base::fail(disk_full)});
  EXPECT_FALSE(ops.take_due_retry(table));
  pass(kAskEvery);
  EXPECT_TRUE(ops.take_due_retry(table));
  ops.retry_set_asides(table);
  ops.retry_set_asides(table);
  EXPECT_EQ(take<SetAside>(), 2u);
  EXPECT_FALSE(table.settle());
  ops.on(SetAsideDone{id_of(p1), base::ok()});
  EXPECT_EQ(take<MapShown>(), 1u);
}

TEST_F(PushParts, reconciler_repeats_a_creation_only_after_it_failed) {
  EXPECT_TRUE(reconciler(table, true).run());
  reconciler(table).run();
  EXPECT_EQ(take<Create>(), 1u);
  created(Created{partition.id, base::fail(disk_full)});
  reconciler(table).run();
  EXPECT_EQ(take<Create>(), 1u);
}

TEST_F(PushParts, router_forwards_to_a_reachable_replica_until_the_local_one_exists) {
  reach.set_connected(p2, false);
  EXPECT_EQ(router.where("t", "k", {}, true).to, p3);
  EXPECT_FALSE(router.route_write(put()));
  EXPECT_EQ(take<Forward>(), 1u);
  serve();
  EXPECT_EQ(router.where("t", "k", {}, true).kind, Where::Kind::here);
  EXPECT_TRUE(router.route_write(put()));
}

TEST_F(PushParts, tally_counts_an_answer_for_the_successor_on_the_same_server) {
  AckTally tally(plan_to(p2, id_of(p2)));
  tally.sent(0);
  EXPECT_TRUE(tally.replan(plan_to(p2, AssignmentId::draw(world.random), id_of(p2))).empty());
  EXPECT_FALSE(tally.needs_send(0));
  EXPECT_TRUE(tally.answered(id_of(p2)));
  EXPECT_FALSE(tally.awaits_answers());
}

TEST_F(PushParts, tally_follows_a_send_through_two_splits) {
  AckTally tally(plan_to(p2, id_of(p2)));
  tally.sent(0);
  const auto child = AssignmentId::draw(world.random);
  tally.replan(plan_to(p2, child, id_of(p2)));
  tally.replan(plan_to(p2, AssignmentId::draw(world.random), child));
  EXPECT_TRUE(tally.answered(id_of(p2)));
  EXPECT_FALSE(tally.awaits_answers());
}

TEST_F(PushParts, tally_awaits_but_does_not_count_the_answer_of_a_former_target) {
  AckTally tally(plan_to(p2, id_of(p2)));
  tally.sent(0);
  EXPECT_EQ(tally.replan(plan_to(p3, id_of(p3))), std::vector{p2});
  EXPECT_TRUE(tally.awaits_answers());
  EXPECT_FALSE(tally.answered(id_of(p2)));
  EXPECT_FALSE(tally.awaits_answers());
}

TEST_F(PushParts, batches_resend_with_exponential_backoff) {
  writes.write(table, partition, serve(), put());
  writes.flush();
  EXPECT_EQ(take<Send>(), 2u);
  for (const auto delay : {100ms, 200ms, 400ms, 800ms, 1000ms, 1000ms}) {
    writes.on(SendAnswered{1, id_of(p2), base::fail(disk_full)});
    pass(delay - 1ms);
    writes.tick();
    EXPECT_EQ(take<Send>(), 0u);
    pass(1ms);
    writes.tick();
    EXPECT_EQ(take<Send>(), 1u);
  }
}

TEST_F(PushParts, receiver_answers_and_lets_a_newer_map_settle_after_the_append) {
  serve();
  model::PushWrite message;
  message.envelope = from(p2);
  receiver.on(WriteArrived{1, &message, {1, model::Version::make(now.wall, 0, {2}, {1}), "k", "k"}});
  install_split();
  EXPECT_FALSE(table.settle());
  EXPECT_EQ(take<Answer>(), 0u);
  receiver.on(ReceivedAppended{1, model::LogPoint{{1}, {1}, 0}});
  EXPECT_EQ(take<Answer>(), 1u);
  EXPECT_EQ(table.settled(), world.map->txnseq);
}

}  // namespace
}  // namespace cantle::proto::push
