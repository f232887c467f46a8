// One forced schedule for each rule of the commit protocol; test/models/txn_test.cc lists the rules.
#include "test/sim/txn/txn_rules.h"

namespace cantle::sim {
namespace {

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

TEST_F(SimTxnRules, a_repeated_read_takes_a_second_round_only_after_a_change) {
  const std::vector<model::TxnOp> both{{Kind::get, "q0", "a"}, {Kind::get, "q1", "b"}};
  ASSERT_TRUE(commits({{Kind::put, "q0", "a", "1"}, {Kind::put, "q1", "b", "1"}}));
  ASSERT_TRUE(commits(both));
  world.network.hold([](const std::any& request, bool) {
    const auto& rpc = std::any_cast<const Rpc&>(request);
    return rpc.method == "txn.read" && wire::decode<model::TxnPartRequest>(rpc.params).value().stamps_only;
  });
  const auto unchanged = send_txn(numbered(both));
  pass(50ms);
  EXPECT_TRUE(unchanged->has_value());

  hold_requests({"txn.read"});
  const auto read = send_txn(numbered(both));
  pass(50ms);
  ASSERT_TRUE(commits({{Kind::del, "q0", "a"}, {Kind::del, "q1", "b"}}));
  release();
  const auto values = await<model::TxnReply>(read).value().values;
  EXPECT_EQ(values.at(0).found, values.at(1).found);
}

TEST_F(SimTxnRules, a_read_notices_a_key_that_was_created_and_deleted_between_its_rounds) {
  ASSERT_TRUE(make_leader(1, 1, *world.hosts[2]));  // so that each key has its own message
  pass(1s);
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
