// One forced schedule for each rule of the commit protocol; test/models/txn_test.cc lists the rules.
//
// p1 leads table q0, which has the home key, and p2 leads q1. Each table has two partitions, split at "m".
#include <gtest/gtest.h>

#include <memory>
#include <optional>

#include "lib/model/messages/txn_peer_messages.h"
#include "test/sim/quorum/quorum_observer.h"
#include "test/sim/txn/txn_clients.h"

namespace cantle::sim {
namespace {

class SimTxnRules : public testing::Test {
 protected:
  using Ops = std::vector<model::TxnOp>;
  using Kind = model::TxnOpKind;
  using Pending = std::shared_ptr<std::optional<Network::Answer>>;

  void SetUp() override {
    world.ledger.accept_any_records();
    world.network.taps().sent = [this](const auto&, const auto&, const std::any& request) {
      const auto& rpc = std::any_cast<const Rpc&>(request);
      last_sent[rpc.method] = rpc.params;
    };
    world.set_up();
    for (size_t table = 0; table < 2; ++table)
      for (size_t index = 0; index < 2; ++index) ASSERT_TRUE(make_leader(table, index, *world.hosts[table]));
    pass(1s);
  }
  void TearDown() override {
    world.network.hold(nullptr);
    world.unsettled = [this] { return txn_leftovers(world); };
    world.finish();
    EXPECT_EQ(world.violated(), "");
  }
  static QuorumChaos two_tables() {
    QuorumChaos chaos;
    chaos.clients = 0;
    chaos.partitions = 2;
    chaos.points = {"m"};
    return chaos;
  }

  void pass(Duration time) { world.scheduler.run_for(time); }
  bool make_leader(size_t table, size_t index, QuorumHost& host) {
    const auto& partition = world.map(table)->partitions[index];
    if (auto* old = world.leader(partition.id); old != nullptr && old != &host)
      old->node->resign(partition.id, model::find_assignment(partition, host.id)->id);
    return world.wait([&] { return world.leader(partition.id) == &host; }, 10s);
  }

  void hold_requests(std::vector<std::string> prefixes) {
    world.network.hold([prefixes = std::move(prefixes)](const std::any& request, bool is_answer) {
      const auto& method = std::any_cast<const Rpc&>(request).method;
      return !is_answer && std::ranges::any_of(prefixes, [&](const auto& p) { return method.starts_with(p); });
    });
  }
  void hold_answers(const std::string& method) {
    world.network.hold([method](const std::any& request, bool is_answer) {
      return is_answer && std::any_cast<const Rpc&>(request).method == method;
    });
  }
  void release() { world.network.hold(nullptr); }
  bool something_held() {
    return world.wait([&] { return world.network.held() > 0; }, 1s);
  }

  Pending send(const std::string& server, const std::string& method, const std::string& params) {
    auto pending = std::make_shared<Pending::element_type>();
    world.network.call(client, server + "/partd", Rpc{method, params}, 10s,
                       [pending](const Network::Answer& answer) { *pending = answer; });
    return pending;
  }
  template <class Reply>
  base::Result<Reply> await(const Pending& pending) {
    if (!world.wait([&] { return pending->has_value(); }, 11s)) return base::fail(base::Code::cancelled, "no answer");
    return decode_answer<Reply>(**pending);
  }

  model::TxnRequest numbered(Ops ops) {
    model::TxnRequest request;
    request.ops = std::move(ops);
    request.client = 7;
    request.series = ++series;
    return request;
  }
  static model::TxnRequest as_retry(model::TxnRequest request) {
    request.age_ms = 1;
    return request;
  }
  Pending send_txn(const model::TxnRequest& request) { return send("p1", "txn", wire::encode(request)); }
  bool commits(const Pending& pending) { return await<model::TxnReply>(pending).value().committed; }
  bool commits(Ops ops) { return commits(send_txn(numbered(std::move(ops)))); }

  static Ops append_to_both() { return {{Kind::append, "q0", "a", "1"}, {Kind::append, "q1", "b", "1"}}; }
  static model::TxnOp b_is_absent() {
    return {Kind::check, "q1", "b", "", model::Expect{std::nullopt, std::nullopt, true}};
  }
  Pending send_append_b(const std::string& value) {
    model::AppendRequest request;
    request.table = "q1";
    request.key = "b";
    request.value = value;
    request.client = 7;
    request.series = ++series;
    return send("p2", "append", wire::encode(request));
  }
  Pending send_get(const std::string& table, const std::string& key) {
    model::GetRequest request;
    request.table = table;
    request.key = key;
    request.level = model::Level::linearizable;
    return send("p3", "get", wire::encode(request));
  }
  std::string value_of(const Pending& get) {
    const auto reply = await<model::GetReply>(get);
    return reply ? reply->value : std::string(base::code_name(reply.error().code));
  }
  std::string value_of(const std::string& table, const std::string& key) { return value_of(send_get(table, key)); }

  // Sends a peer request about key "b" of the table to a leader that is cut off, as soon as its lease has run out.
  base::Result<model::TxnPartReply> ask_without_lease(size_t table, const std::string& method) {
    auto& leader = *world.hosts[table];
    for (const auto& host : world.hosts) world.network.cut_both(leader.id.name, host->id.name);
    world.coord.cut(leader.id.name);
    EXPECT_TRUE(world.wait([&] { return world.leader(table) != &leader; }, 5s));
    auto request = about_lock(table, "b");
    request.home = request.locks.front();
    return await<model::TxnPartReply>(send(leader.id.name, method, wire::encode(request)));
  }
  model::TxnPartRequest about_lock(size_t table, const std::string& key) {
    model::TxnPartRequest request{QuorumWorld::table_name(table), world.map(table)->table};
    request.hop = false;
    request.deadline_ms = 100;
    request.attempt = model::AttemptId::draw(client.random());
    request.locks = {{request.table, request.table_uuid, key, model::quorum_version({1}, {1})}};
    return request;
  }

  // Whether the leader of q0 confirms that the table has no unfinished transaction.
  bool drained() {
    const auto reply = await<model::TxnDrainReply>(send("p1", "txn.drain", wire::encode(model::TxnDrainRequest{"q0"})));
    return reply.value().unfinished == 0 && reply->led.size() == 2;
  }

  QuorumWorld world{1, two_tables()};
  Process client{world.scheduler, "c0", "client"};
  std::map<std::string, std::string> last_sent;  // parameters, by method
  uint64_t series = 0;
};

TEST_F(SimTxnRules, an_attempt_does_not_commit_after_another_leader_reported_it_aborted) {
  hold_answers("txn.prepare");
  const auto txn = send_txn(numbered(append_to_both()));
  ASSERT_TRUE(something_held());
  world.hosts[0]->process.pause(1s);
  ASSERT_EQ(value_of("q1", "b"), "NOT_FOUND");
  ASSERT_TRUE(make_leader(0, 0, *world.hosts[0]));
  ASSERT_FALSE(txn->has_value());
  release();
  ASSERT_TRUE(commits(txn));
  EXPECT_EQ(value_of("q0", "a"), "1");
  EXPECT_EQ(value_of("q1", "b"), "1");
}

TEST_F(SimTxnRules, locks_stay_while_the_decision_is_in_the_uncommitted_log) {
  hold_answers("txn.prepare");
  auto request = numbered(append_to_both());
  request.deadline_ms = 100;
  const auto txn = send_txn(request);
  ASSERT_TRUE(something_held());
  hold_requests({"pipe."});
  const auto reply = await<model::TxnReply>(txn);
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, base::Code::outcome_unknown);
  EXPECT_TRUE(world.wait([&] { return last_sent.contains("txn.status"); }, 1s));
  pass(20ms);
  release();
  pass(100ms);
  EXPECT_EQ(value_of("q0", "a"), "1");
  EXPECT_EQ(value_of("q1", "b"), "1");
}

TEST_F(SimTxnRules, a_repeated_prepare_does_not_apply_the_writes_again) {
  hold_answers("txn.resolve");  // so the home keeps its decision
  ASSERT_TRUE(commits(append_to_both()));
  ASSERT_TRUE(something_held());
  const auto prepare = last_sent.at("txn.prepare"), resolve = last_sent.at("txn.resolve");
  for (const bool repeats_resolve : {false, true}) {
    ASSERT_TRUE(await<model::TxnPartReply>(send("p2", "txn.prepare", prepare)));
    if (repeats_resolve) send("p2", "txn.resolve", resolve);
    EXPECT_EQ(value_of("q1", "b"), "1");
  }
}

TEST_F(SimTxnRules, a_leader_without_a_lease_reports_no_status) { EXPECT_FALSE(ask_without_lease(0, "txn.status")); }

TEST_F(SimTxnRules, a_leader_without_a_lease_confirms_no_resolve) { EXPECT_FALSE(ask_without_lease(1, "txn.resolve")); }

TEST_F(SimTxnRules, a_partition_confirms_no_resolve_of_keys_outside_it) {
  auto request = about_lock(1, "b");
  EXPECT_TRUE(await<model::TxnPartReply>(send("p2", "txn.resolve", wire::encode(request))));
  request.locks.push_back(about_lock(1, "z").locks.front());
  EXPECT_FALSE(await<model::TxnPartReply>(send("p2", "txn.resolve", wire::encode(request))));
}

TEST_F(SimTxnRules, a_decision_stays_until_its_resolves_are_confirmed) {
  hold_requests({"txn.resolve", "txn.status"});
  ASSERT_TRUE(commits(append_to_both()));
  pass(3s);  // the first resolve times out
  hold_requests({"txn.resolve"});
  EXPECT_EQ(value_of("q1", "b"), "1");
}

TEST_F(SimTxnRules, two_attempts_of_one_request_commit_once) {
  for (const bool checks : {true, false}) {
    auto ops = append_to_both();
    if (checks) ops.push_back(b_is_absent());
    const auto request = numbered(ops);
    hold_requests({"txn.prepare"});
    const auto first = send_txn(request), second = send_txn(as_retry(request));
    ASSERT_TRUE(world.wait([&] { return world.network.held() == 2; }, 1s));
    release();
    EXPECT_TRUE(commits(first));
    EXPECT_TRUE(commits(second));
    EXPECT_EQ(value_of("q1", "b"), checks ? "1" : "11");
  }
}

TEST_F(SimTxnRules, a_late_first_request_does_not_commit_after_its_retry_was_refused) {
  ASSERT_TRUE(commits({{Kind::put, "q1", "b", "1"}}));
  const auto request = numbered({{Kind::put, "q0", "a", "1"}, b_is_absent()});
  ASSERT_FALSE(commits(send_txn(as_retry(request))));
  ASSERT_TRUE(commits({{Kind::del, "q1", "b"}}));
  EXPECT_FALSE(commits(send_txn(request)));
  EXPECT_EQ(value_of("q0", "a"), "NOT_FOUND");
}

TEST_F(SimTxnRules, a_repeat_gets_the_error_of_the_operation_that_failed) {
  const model::TxnOp put{Kind::put, "q0", "a", "1"}, other{Kind::put, "q1", "b", "1"};
  const model::TxnOp incr_at_home{Kind::incr, "q0", "c"}, incr{Kind::incr, "q1", "c"};
  const model::TxnOp append{Kind::append, "q1", "c", std::string(model::kValueMax, 'v')};
  const model::TxnOp holds{Kind::check, "q0", "c", "", model::Expect{std::nullopt, "text"}};
  const model::TxnOp fails{Kind::check, "q0", "c", "", model::Expect{std::nullopt, "other"}};
  const std::vector<std::pair<model::TxnRequest, std::string>> cases{
      {numbered({put, incr_at_home}), "INVALID 1"},
      {numbered({put, other, incr_at_home}), "INVALID 2"},
      {numbered({put, holds, other, incr}), "INVALID 3"},
      {numbered({put, append}), "TOO_LARGE 1"},
      {numbered({put, incr, fails}), "refused"}};
  const auto expect_outcomes = [&] {
    for (const auto& [request, expected] : cases) {
      const auto reply = await<model::TxnReply>(send_txn(as_retry(request)));
      const std::string outcome = !reply ? std::string(base::code_name(reply.error().code)) + " " + reply.error().detail
                                  : reply->committed ? "committed"
                                                     : "refused";
      EXPECT_EQ(outcome, expected);
    }
  };
  ASSERT_TRUE(commits({{Kind::put, "q0", "c", "text"}, {Kind::put, "q1", "c", "text"}}));
  expect_outcomes();
  ASSERT_TRUE(commits({{Kind::del, "q0", "c"}, {Kind::del, "q1", "c"}}));
  expect_outcomes();
  ASSERT_TRUE(make_leader(0, 0, *world.hosts[1]));
  pass(1s);
  expect_outcomes();
  EXPECT_EQ(value_of("q0", "a"), "NOT_FOUND");
  EXPECT_EQ(value_of("q1", "b"), "NOT_FOUND");
}

TEST_F(SimTxnRules, a_drain_waits_for_uncommitted_and_unresolved_decisions) {
  hold_answers("txn.prepare");
  const auto txn = send_txn(numbered(append_to_both()));
  ASSERT_TRUE(something_held());
  hold_requests({"pipe."});
  pass(20ms);
  EXPECT_FALSE(drained());
  hold_requests({"txn.resolve", "txn.status"});
  ASSERT_TRUE(commits(txn));
  EXPECT_FALSE(drained());
  release();
  pass(500ms);
  EXPECT_TRUE(drained());
}

TEST_F(SimTxnRules, a_drained_table_gets_no_lock_or_decision) {
  hold_answers("txn.prepare");
  const auto undecided = send_txn(numbered(append_to_both()));
  ASSERT_TRUE(something_held());
  EXPECT_TRUE(drained());
  release();
  const auto from_other_home = send_txn(numbered({{Kind::put, "q1", "c", "1"}, {Kind::put, "q0", "c", "1"}}));
  EXPECT_TRUE(commits({{Kind::put, "q0", "d", "1"}, {Kind::put, "q0", "e", "1"}}));
  EXPECT_FALSE(await<model::TxnReply>(undecided));
  EXPECT_FALSE(await<model::TxnReply>(from_other_home));
  EXPECT_EQ(value_of("q1", "b"), "NOT_FOUND");
  EXPECT_EQ(value_of("q1", "c"), "NOT_FOUND");
  pass(model::kTxnDrainTime);
  EXPECT_TRUE(commits(append_to_both()));
}

TEST_F(SimTxnRules, a_plain_write_waits_for_a_write_lock) {
  hold_requests({"txn.resolve", "txn.status"});
  ASSERT_TRUE(commits(append_to_both()));
  const auto append = send_append_b("2");
  pass(100ms);
  release();
  ASSERT_TRUE(await<model::WriteReply>(append));
  EXPECT_EQ(value_of("q1", "b"), "12");
}

TEST_F(SimTxnRules, a_plain_write_waits_for_a_shared_lock) {
  hold_answers("txn.prepare");
  const auto txn = send_txn(numbered({{Kind::put, "q0", "a", "1"}, b_is_absent()}));
  ASSERT_TRUE(something_held());
  const auto append = send_append_b("2");
  pass(500ms);
  EXPECT_FALSE(append->has_value());
  release();
  EXPECT_TRUE(commits(txn));
  EXPECT_TRUE(await<model::WriteReply>(append));
}

TEST_F(SimTxnRules, reads_wait_for_a_write_lock_and_then_see_the_write) {
  ASSERT_TRUE(commits({{Kind::put, "q1", "b", "0"}}));
  hold_requests({"txn.resolve", "txn.status"});
  ASSERT_TRUE(commits(append_to_both()));
  const auto get = send_get("q1", "b");
  const auto both = send_txn(numbered({{Kind::get, "q0", "a"}, {Kind::get, "q1", "b"}}));
  pass(100ms);
  release();
  EXPECT_EQ(value_of(get), "01");
  EXPECT_EQ(await<model::TxnReply>(both).value().values.at(1).value, "01");
}

TEST_F(SimTxnRules, a_waiting_read_is_not_overtaken_by_locks_on_its_other_keys) {
  hold_requests({"txn.resolve", "txn.status"});
  ASSERT_TRUE(commits(append_to_both()));
  auto request = numbered({{Kind::get, "q1", "b"}, {Kind::get, "q1", "c"}});
  request.age_ms = 10000;  // older than the next one, whatever the servers' clocks say
  const auto read = send_txn(request);
  pass(50ms);
  const auto later = send_txn(numbered({{Kind::put, "q0", "d", "1"}, {Kind::put, "q1", "c", "1"}}));
  pass(100ms);
  release();
  EXPECT_FALSE(await<model::TxnReply>(read).value().values.at(1).found);
  EXPECT_TRUE(commits(later));
}

TEST_F(SimTxnRules, two_leaders_without_a_link_commit_through_a_third_server) {
  world.network.cut_both("p1", "p2");
  pass(4s);
  ASSERT_EQ(world.leader(0), world.hosts[0].get());
  ASSERT_EQ(world.leader(1), world.hosts[1].get());
  EXPECT_TRUE(commits(append_to_both()));
  EXPECT_EQ(value_of("q1", "b"), "1");
}

TEST_F(SimTxnRules, a_read_notices_a_key_that_was_created_and_deleted_between_its_rounds) {
  const auto hold_read = [&](const std::string& key, bool second_round) {
    world.network.hold([key, second_round](const std::any& request, bool is_answer) {
      const auto& rpc = std::any_cast<const Rpc&>(request);
      if (is_answer || rpc.method != "txn.read") return false;
      const auto read = wire::decode<model::TxnPartRequest>(rpc.params).value();
      return read.ops.front().key == key && read.stamps_only == second_round;
    });
  };
  hold_read("z", false);
  const auto read = send_txn(numbered({{Kind::get, "q0", "a"}, {Kind::get, "q1", "b"}, {Kind::get, "q1", "z"}}));
  pass(50ms);
  ASSERT_TRUE(commits({{Kind::put, "q1", "b", "1"}, {Kind::put, "q1", "z", "1"}}));
  hold_read("b", true);
  pass(50ms);
  ASSERT_TRUE(commits({{Kind::del, "q1", "b"}, {Kind::del, "q1", "z"}}));
  release();
  const auto values = await<model::TxnReply>(read).value().values;
  EXPECT_EQ(values.at(1).found, values.at(2).found);
}

}  // namespace
}  // namespace cantle::sim
