// Batched steps, queueing for locks, and the options that gateways use for merged commands.
#include "test/sim/txn/txn_rules.h"

namespace cantle::sim {
namespace {

class SimTxnQueues : public SimTxnRules {
 protected:
  static Ops append_everywhere(const std::string& value) {
    Ops ops;
    for (const char* table : {"q0", "q1"})
      for (const char* key : {"b", "z"}) ops.push_back({Kind::append, table, key, value});
    return ops;
  }
  void expect_everywhere(const std::string& value) {
    for (const auto& op : append_everywhere("")) EXPECT_EQ(value_of(op.table, op.key), value) << op.table << op.key;
  }
  // Well before a wait for a lock would time out.
  bool answers_soon(const Pending& pending) {
    return world.wait([&] { return pending->has_value(); }, 500ms);
  }
  Pending send_partial(Ops ops) {
    auto request = numbered(std::move(ops));
    request.partial = true;
    return send_txn(request);
  }
  std::string values_of(const Pending& read) {
    const auto reply = await<model::TxnReply>(read).value();
    std::string text;
    for (const auto& got : reply.values) text += (got.skipped == true ? "skipped" : got.value) + ";";
    return text;
  }
};

TEST_F(SimTxnQueues, each_step_sends_one_message_to_a_leader) {
  ASSERT_TRUE(commits(append_everywhere("1")));
  pass(500ms);
  EXPECT_EQ(values_of(send_txn(numbered({{Kind::get, "q0", "b"}, {Kind::get, "q1", "b"}, {Kind::get, "q1", "z"}}))),
            "1;1;1;");
  EXPECT_EQ(times_sent["txn.prepare"], 1U);
  EXPECT_EQ(times_sent["txn.resolve"], 1U);
  EXPECT_EQ(times_sent["txn.read"], 2U);
  EXPECT_TRUE(wire::decode<model::TxnPartRequest>(last_sent.at("txn.read")).value().parts.value().at(1).since);
}

TEST_F(SimTxnQueues, a_part_of_a_batch_follows_its_leader) {
  hold_requests({"txn.prepare"});
  const auto txn = send_txn(numbered(append_everywhere("1")));
  ASSERT_TRUE(something_held());
  ASSERT_TRUE(make_leader(1, 1, *world.hosts[2]));
  release();
  ASSERT_TRUE(commits(txn));
  EXPECT_FALSE(wire::decode<model::TxnPartRequest>(last_sent.at("txn.prepare")).value().parts);
  expect_everywhere("1");
}

TEST_F(SimTxnQueues, a_batch_confirms_only_valid_parts_within_one_partition) {
  auto request = about_lock(1, "b");
  const auto low = std::exchange(request.locks, {}).front(), high = about_lock(1, "z").locks.front();
  request.parts = {{.locks = {low}}, {.locks = {low, high}}, {}};
  const auto parts = await<model::TxnBatchReply>(send("p2", "txn.resolve", wire::encode(request))).value().parts;
  EXPECT_TRUE(parts.at(0).reply);
  EXPECT_FALSE(parts.at(1).reply);
  EXPECT_TRUE(parts.at(2).error);
}

TEST_F(SimTxnQueues, writes_queue_in_order_without_a_second_attempt) {
  hold_answers("txn.prepare");
  std::vector<Pending> txns;
  for (const char* value : {"1", "2", "3"}) {
    txns.push_back(send_txn(numbered(append_everywhere(value))));
    pass(50ms);
  }
  release();
  for (const auto& txn : txns) EXPECT_TRUE(commits(txn));
  EXPECT_EQ(times_sent["txn.prepare"], 3U);
  expect_everywhere("123");
}

TEST_F(SimTxnQueues, one_of_two_writers_that_wait_for_each_other_yields) {
  hold_requests({"txn.prepare"});  // so that each coordinator locks its own table first
  auto reversed = append_everywhere("2");
  std::ranges::reverse(reversed);
  const auto first = send_txn(numbered(append_everywhere("1"))), second = send_txn(numbered(reversed));
  pass(50ms);
  release();
  for (const auto& txn : {first, second}) EXPECT_TRUE(answers_soon(txn) && commits(txn));
  const auto order = value_of("q0", "b");
  EXPECT_TRUE(order == "12" || order == "21") << order;
  expect_everywhere(order);
}

TEST_F(SimTxnQueues, a_queued_write_lets_a_waiting_get_go_first) {
  hold_requests({"txn.resolve", "txn.status"});
  ASSERT_TRUE(commits(append_to_both()));
  const auto get = send_get("q1", "b"), queued = send_txn(numbered(append_to_both()));
  pass(100ms);
  hold_answers("txn.prepare");
  EXPECT_TRUE(answers_soon(get));
  release();
  EXPECT_EQ(value_of(get), "1");
  EXPECT_TRUE(commits(queued));
}

TEST_F(SimTxnQueues, a_partial_read_skips_locked_keys) {
  hold_requests({"txn.resolve", "txn.status"});
  ASSERT_TRUE(commits(append_to_both()));
  EXPECT_EQ(values_of(send_partial({{Kind::get, "q0", "a"}, {Kind::get, "q1", "b"}, {Kind::get, "q1", "c"}})),
            "1;skipped;;");
  EXPECT_FALSE(await<model::TxnReply>(send_partial({{Kind::put, "q0", "c", "1"}})));
}

TEST_F(SimTxnQueues, a_partial_read_skips_keys_that_change_between_its_rounds) {
  ASSERT_TRUE(commits({{Kind::put, "q0", "a", "1"}, {Kind::put, "q0", "b", "1"}}));
  hold_requests({"txn.read"});
  const auto read = send_partial({{Kind::get, "q0", "a"}, {Kind::get, "q0", "b"}, {Kind::get, "q1", "b"}});
  pass(50ms);
  ASSERT_TRUE(commits(append_to_both()));
  pass(100ms);
  release();
  EXPECT_EQ(values_of(read), "skipped;1;1;");
}

TEST_F(SimTxnQueues, fail_fast_does_not_wait_for_an_unavailable_table) {
  ASSERT_TRUE(drained());
  auto request = numbered(append_to_both());
  request.fail_fast = true;
  const auto txn = send_txn(request);
  ASSERT_TRUE(answers_soon(txn));
  const auto reply = await<model::TxnReply>(txn);
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, base::Code::unavailable);
  EXPECT_EQ(value_of("q1", "b"), "NOT_FOUND");
}

}  // namespace
}  // namespace cantle::sim
