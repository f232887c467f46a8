// Large transactions, in small pieces. test/models/large_txn_test.cc lists the rules.
#include "lib/common/model/messages/mark_messages.h"
#include "test/sim/txn/pieces.h"
#include "test/sim/txn/txn_rules.h"

namespace cantle::sim {
namespace {

class SimTxnLarge : public SimTxnRules {
 protected:
  // The home key, and one span.
  static Ops three_appends() {
    return {{Kind::append, "q0", "a", "1"}, {Kind::append, "q1", "b", "1"}, {Kind::append, "q1", "d", "1"}};
  }
  std::string three_values() { return value_of("q0", "a") + value_of("q1", "b") + value_of("q1", "d"); }
  Pending send_large(const model::TxnRequest& request, size_t piece_ops = 2) {
    auto pending = std::make_shared<Pending::element_type>();
    PieceSender::send(world, client, request, piece_ops,
                      [pending](const Network::Answer& answer) { *pending = answer; });
    return pending;
  }
  base::Result<model::TxnReply> run(Ops ops, size_t piece_ops = 2) {
    return await<model::TxnReply>(send_large(numbered(std::move(ops)), piece_ops));
  }
  // Returns the piece that the server wants next, or its error code.
  std::string add(uint32_t index, const std::string& table, const std::string& key) {
    auto request = numbered({{Kind::append, table, key, "1"}});
    request.piece = {upload, index, 3};
    const auto reply = await<model::TxnReply>(send("p1", "txn.add", wire::encode(request)));
    return reply ? std::to_string(reply->next_piece.value_or(3)) : std::string(base::code_name(reply.error().code));
  }
  base::Result<model::Mark> mark() {
    model::MarkRequest request;
    for (size_t i = 0; i < 2; i++) request.tables.push_back({QuorumWorld::table_name(i), world.map(i)->table});
    return await<model::Mark>(send("p3", "mark", wire::encode(request)));
  }

  model::AttemptId upload = model::AttemptId::draw(client.random());
};

TEST_F(SimTxnLarge, results_and_failures_refer_to_the_callers_order) {
  ASSERT_TRUE(commits({{Kind::put, "q1", "y", "text"}, {Kind::put, "q0", "n", "5"}}));
  Ops ops{{Kind::put, "q0", "k", "1"}, {Kind::get, "q1", "y"}, {Kind::incr, "q1", "c"},
          {Kind::incr, "q0", "n"},     {Kind::get, "q0", "n"}, {Kind::incr, "q0", "k"}};
  const auto reply = run(ops).value();
  EXPECT_EQ(reply.results, (std::vector<int64_t>{1, 6, 2}));
  EXPECT_EQ(reply.values.at(0).value + reply.values.at(1).value, "text5");
  ops[2].key = "y";
  const auto invalid = run(ops);
  ASSERT_FALSE(invalid);
  EXPECT_TRUE(invalid.error().text.starts_with("operation 3: ")) << invalid.error().text;
  ops[1] = {.op = Kind::compare, .table = "q1", .key = "z", .min = 1};
  EXPECT_EQ(run(ops, 1).value().failed, 1U);
  EXPECT_EQ(value_of("q0", "n"), "6");
}

class SimTxnLargeValues : public SimTxnLarge {
 protected:
  SimTxnLargeValues() { world.engine.segment_bytes = world.engine.overlay_bytes = 8 << 20; }
};

TEST_F(SimTxnLargeValues, appends_may_exceed_a_block) {
  Ops ops{{Kind::put, "q0", "a", "1"}};
  for (const char* key : {"b", "c", "d"}) {
    ASSERT_TRUE(commits({{Kind::put, "q1", key, std::string(800000, 'x')}}));
    ops.push_back({Kind::append, "q1", key, "y"});
  }
  EXPECT_TRUE(run(ops, 3).value().committed);
  EXPECT_EQ(value_of("q1", "d").size(), 800001U);
  // The final comparison of the replicas reads only one page.
  EXPECT_TRUE(commits({{Kind::del, "q1", "b"}, {Kind::del, "q1", "c"}}));
}

TEST_F(SimTxnLarge, nothing_runs_until_every_piece_has_arrived) {
  EXPECT_EQ(add(2, "q1", "d"), "0");
  EXPECT_EQ(add(0, "q0", "a"), "1");
  pass(31s);
  EXPECT_EQ(add(1, "q1", "b"), "0");
  EXPECT_EQ(add(0, "q0", "a"), "1");
  EXPECT_EQ(add(2, "q1", "d"), "1");
  EXPECT_EQ(add(1, "q1", "b"), "2");
  EXPECT_EQ(add(1, "q1", "b"), "2");
  EXPECT_EQ(value_of("q0", "a"), "NOT_FOUND");
  EXPECT_EQ(add(2, "q1", "d"), "3");
  EXPECT_EQ(three_values(), "111");
}

TEST_F(SimTxnLarge, a_key_must_be_in_one_piece_and_in_order) {
  for (const char* key : {"c", "b", "a"}) {
    EXPECT_EQ(add(0, "q0", "c"), "1");
    EXPECT_EQ(add(1, "q0", "b"), "2");
    EXPECT_EQ(add(2, "q0", key), "INVALID") << key;
  }
}

TEST_F(SimTxnLarge, two_uploads_of_one_request_commit_once) {
  const auto request = numbered(three_appends());
  EXPECT_TRUE(commits(send_large(as_retry(request))));
  for (const auto& again : {request, as_retry(request)})
    EXPECT_EQ(await<model::TxnReply>(send_large(again)).value().repeat, true);
  EXPECT_EQ(three_values(), "111");
}

TEST_F(SimTxnLarge, a_late_failed_check_prevents_every_write) {
  auto ops = three_appends();
  for (const char* key : {"e", "f", "g", "h", "i"}) ops.push_back({Kind::put, "q1", key, "1"});
  ops.push_back({.op = Kind::compare, .table = "q1", .key = "z", .min = 1});
  EXPECT_FALSE(run(ops, 1).value().committed);
  EXPECT_EQ(three_values(), "NOT_FOUNDNOT_FOUNDNOT_FOUND");
}

TEST_F(SimTxnLarge, a_span_excludes_the_locks_of_a_repeated_prepare) {
  ASSERT_TRUE(run(three_appends()).value().committed);
  const auto resolve = last_sent.at("txn.resolve");
  ASSERT_TRUE(await<model::TxnPartReply>(send("p2", "txn.prepare", last_sent.at("txn.prepare"))));
  ASSERT_TRUE(await<model::TxnPartReply>(send("p2", "txn.resolve", resolve)));
  EXPECT_EQ(three_values(), "111");
}

TEST_F(SimTxnLarge, a_span_excludes_the_locks_of_other_attempts) {
  auto other = about_lock(1, "c");
  other.home = std::exchange(other.locks, {}).front();
  other.ops = {{Kind::put, "", "c", "1"}};
  ASSERT_TRUE(await<model::TxnPartReply>(send("p2", "txn.prepare", wire::encode(other))));
  ASSERT_TRUE(run(three_appends()).value().committed);
  EXPECT_EQ(value_of("q1", "c"), "NOT_FOUND");
}

TEST_F(SimTxnLarge, a_span_is_resolved_after_a_split_and_a_change_of_coordinator) {
  pass(5s);  // a server that resigned during the set-up may lead again
  hold_requests({"txn.resolve"});
  send_large(numbered(three_appends()));
  ASSERT_TRUE(something_held());
  world.split(1, world.map(1)->partitions[0].id, "c");
  ASSERT_TRUE(world.wait([&] { return world.map(1)->partitions.size() == 3; }, 20s));
  ASSERT_TRUE(make_leader(0, 0, *world.hosts[2]));
  pass(3s);
  release();
  pass(3s);
  EXPECT_EQ(three_values(), "111");
}

TEST_F(SimTxnLarge, a_partition_confirms_no_span_that_leaves_it) {
  auto request = about_lock(1, "b");
  request.locks[0].end = "m";
  EXPECT_TRUE(await<model::TxnPartReply>(send("p2", "txn.resolve", wire::encode(request))));
  request.locks[0].end = "n";
  EXPECT_FALSE(await<model::TxnPartReply>(send("p2", "txn.resolve", wire::encode(request))));
}

TEST_F(SimTxnLarge, locks_stay_until_the_home_resolves_them) {
  hold_answers("txn.prepare");
  send_large(numbered(three_appends()));
  pass(1s);
  hold_requests({"txn.resolve"});
  pass(3s);  // the first resolve times out
  release();
  EXPECT_EQ(three_values(), "111");
}

TEST_F(SimTxnLarge, a_scan_waits_for_every_span) {
  hold_requests({"txn.resolve"});
  send_large(numbered(three_appends()));
  ASSERT_TRUE(something_held());
  model::ScanRequest request;
  request.table = "q1";
  request.level = model::Level::linearizable;
  const auto scan = send("p2", "scan", wire::encode(request));
  pass(20ms);
  auto half = wire::decode<model::TxnPartRequest>(last_sent.at("txn.resolve")).value();
  half.locks.at(0).end = "c";
  world.network.hold([whole = last_sent.at("txn.resolve")](const std::any& sent, bool) {
    return std::any_cast<const Rpc&>(sent).params == whole;
  });
  ASSERT_TRUE(await<model::TxnPartReply>(send("p2", "txn.resolve", wire::encode(half))));
  pass(20ms);
  release();
  EXPECT_EQ(await<model::ScanReply>(scan).value().records.size(), 2U);
}

TEST_F(SimTxnLarge, a_mark_waits_for_running_transactions_and_goes_before_new_ones) {
  hold_answers("txn.prepare");
  auto ops = three_appends();
  for (const char* key : {"e", "f", "g", "h", "i"}) ops.push_back({Kind::put, "q1", key, "1"});
  const auto running = send_large(numbered(ops), 1);
  ASSERT_TRUE(something_held());
  ASSERT_FALSE(mark());
  const auto later = send_large(numbered({{Kind::put, "q0", "x", "1"}, {Kind::put, "q1", "x", "1"}}));
  release();
  EXPECT_TRUE(commits(running));
  EXPECT_TRUE(commits(append_to_both()));
  pass(500ms);
  EXPECT_FALSE(later->has_value());
  EXPECT_TRUE(mark());
  EXPECT_TRUE(world.wait([&] { return later->has_value(); }, 500ms));
  EXPECT_TRUE(commits(later));
}

TEST_F(SimTxnLarge, a_reservation_is_renewed_until_the_commit) {
  auto read = numbered({{Kind::get, "q1", "b"}});
  read.reservation = {1, 0, 1000, 1000};
  read.renew = true;
  ASSERT_TRUE(commits(send_txn(read)));
  const auto write = send_append_b("2");
  pass(600ms);
  ASSERT_TRUE(commits(send_txn(read)));
  pass(600ms);
  hold_requests({"txn.prepare"});
  auto request = numbered(three_appends());
  request.reservation = {1, 0, 2200, 0};
  const auto txn = send_large(request);
  pass(700ms);
  release();
  EXPECT_TRUE(commits(txn));
  EXPECT_TRUE(world.wait([&] { return write->has_value(); }, 200ms));
  EXPECT_EQ(value_of("q1", "b"), "12");
}

}  // namespace
}  // namespace cantle::sim
