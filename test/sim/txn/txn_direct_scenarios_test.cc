// Forced schedules for the production client's direct reads and batches.
//
// The client uses table q1, in which p2 leads the keys below "m" and p3 the others.
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/wire/txn_get.h"
#include "test/sim/txn/library_client.h"
#include "test/sim/txn/txn_rules.h"

namespace cantle::sim {
namespace {

class SimTxnDirect : public SimTxnRules {
 protected:
  using Reply = base::Result<model::TxnReply>;
  using Started = std::shared_ptr<std::optional<Reply>>;
  using Sent = std::map<std::string, size_t>;

  void SetUp() override {
    SimTxnRules::SetUp();
    ASSERT_TRUE(make_leader(1, 1, *world.hosts[2]));
    pass(1s);
    world.network.taps().sent = [this](const std::string& from, const std::string& to, const std::any& request) {
      const auto& method = std::any_cast<const Rpc&>(request).method;
      if (from.starts_with("l1") && (method.starts_with("txn") || method == "batch"))
        ++sent[method + " " + to.substr(0, 2)];
    };
    ASSERT_TRUE(run({put("b", "0"), put("z", "0")}));
    pass(100ms);
    for (int i = 0; i < 3; ++i) ASSERT_EQ(read({"b", "z"}), "0 0");  // finds the leaders
    sent.clear();
  }

  static model::TxnOp put(const std::string& key, const std::string& value, std::optional<uint64_t> ttl_ms = {}) {
    return {.op = Kind::put, .table = "q1", .key = key, .value = value, .ttl_ms = ttl_ms};
  }
  static model::TxnOp del(const std::string& key) { return {Kind::del, "q1", key}; }
  static Ops gets(const std::vector<std::string>& keys) {
    Ops ops;
    for (const auto& key : keys) ops.push_back({Kind::get, "q1", key});
    return ops;
  }

  Started start(Ops ops, const client::TxnOptions& options = {}) {
    auto started = std::make_shared<Started::element_type>();
    library.txn(std::move(ops), options, [started](const Reply& reply) { *started = reply; });
    return started;
  }
  Reply finish(const Started& started) {
    world.wait([&] { return started->has_value(); }, 11s);
    return started->value_or(base::fail(base::Code::cancelled, "no answer"));
  }
  Reply run(Ops ops) { return finish(start(std::move(ops))); }
  std::string values_of(const Started& started) {
    const auto reply = finish(started);
    if (!reply) return to_string(reply.error());
    std::string text;
    for (const auto& state : reply->values)
      text.append(text.empty() ? "" : " ").append(state.skipped == true ? "skipped" : state.found ? state.value : "-");
    return text;
  }
  std::string read(const std::vector<std::string>& keys) { return values_of(start(gets(keys))); }
  Sent take_sent() { return std::exchange(sent, {}); }

  // By another client, and without a lock left.
  void write(Ops ops) {
    ASSERT_TRUE(commits(std::move(ops)));
    pass(100ms);
  }
  void hold_get(const std::string& key, bool second_round) {
    world.network.hold([key, second_round](const std::any& request, bool is_answer) {
      const auto& rpc = std::any_cast<const Rpc&>(request);
      if (is_answer || rpc.method != "txn.get") return false;
      const auto get = wire::decode<model::TxnGetRequest>(rpc.params).value();
      return get.keys.front() == key && get.heads.empty() != second_round;
    });
  }
  // Commits a write of "b" whose lock stays until release().
  void lock_b() {
    hold_requests({"txn.resolve", "txn.status"});
    ASSERT_TRUE(commits(append_to_both()));
  }

  LibraryClient library{world, "l1"};
  Sent sent;  // by the library: "METHOD SERVER"
};

TEST_F(SimTxnDirect, a_read_takes_one_request_per_server_and_round) {
  const std::vector<std::string> keys{"a", "x", "b", "y", "c", "z"};
  EXPECT_EQ(read(keys), "- - 0 - - 0");
  EXPECT_EQ(take_sent(), (Sent{{"txn.get p2", 1}, {"txn.get p3", 1}}));
  write({put("b", "1")});
  EXPECT_EQ(read(keys), "- - 1 - - 0");
  EXPECT_EQ(take_sent(), (Sent{{"txn.get p2", 2}, {"txn.get p3", 2}}));
}

TEST_F(SimTxnDirect, a_read_of_one_servers_partitions_takes_one_request) {
  const Ops both{{Kind::get, "q0", "b"}, {Kind::get, "q0", "z"}};
  for (int i = 0; i < 2; ++i) EXPECT_EQ(values_of(start(both)), "- -");  // finds the map and the leader
  write({{Kind::put, "q0", "b", "1"}, {Kind::put, "q0", "z", "1"}});
  sent.clear();
  EXPECT_EQ(values_of(start(both)), "1 1");
  EXPECT_EQ(take_sent(), (Sent{{"txn.get p1", 1}}));
}

TEST_F(SimTxnDirect, reads_that_start_together_share_requests) {
  size_t answered = 0;
  library.process.after({}, [&] {
    for (int i = 0; i < 100; ++i)
      library.client().txn(gets({i % 2 == 0 ? "a" : "b", "z"}), {}, [&answered, i](const Reply& reply) {
        answered += reply && reply->values.at(0).found == (i % 2 != 0) && reply->values.at(1).found;
      });
  });
  EXPECT_TRUE(world.wait([&] { return answered == 100; }, 1s));
  EXPECT_EQ(take_sent(), (Sent{{"txn.get p2", 1}, {"txn.get p3", 1}}));
}

TEST_F(SimTxnDirect, a_read_never_returns_half_of_a_transaction) {
  hold_get("z", false);
  const auto both = start(gets({"b", "z"}));
  pass(20ms);
  write({put("b", "1"), put("z", "1")});
  release();
  EXPECT_EQ(values_of(both), "1 1");
}

TEST_F(SimTxnDirect, a_read_notices_a_key_that_was_created_and_deleted_between_its_rounds) {
  hold_get("y", false);
  const auto both = start(gets({"c", "y"}));
  pass(20ms);
  write({put("c", "1"), put("y", "1")});
  hold_get("c", true);
  pass(20ms);
  write({del("c"), del("y")});
  release();
  EXPECT_EQ(values_of(both), "- -");
}

TEST_F(SimTxnDirect, a_locked_key_is_left_to_a_coordinator_or_skipped) {
  lock_b();
  const auto waiting = start(gets({"b", "z"}));
  EXPECT_EQ(values_of(start(gets({"b", "z"}), {.partial = true})), "skipped 0");
  EXPECT_EQ(read({"c", "z"}), "- 0");
  EXPECT_FALSE(waiting->has_value());
  release();
  EXPECT_EQ(values_of(waiting), "01 0");
  EXPECT_EQ(sent["txn p2"], 1U);
}

TEST_F(SimTxnDirect, a_leader_without_a_lease_reads_nothing) {
  for (const auto& host : world.hosts) world.network.cut_both("p3", host->id.name);
  world.coord.cut("p3");
  const auto partition = world.map(1)->partitions[1].id;
  ASSERT_TRUE(world.wait([&] { return world.leader(partition) != world.hosts[2].get(); }, 5s));
  const auto answer = send("p3", "txn.get", wire::encode(model::TxnGetRequest{.table = "q1", .keys = {"z"}}));
  EXPECT_EQ(await<model::TxnGetReply>(answer).value().records.at(0).state, model::TxnGetRecord::State::unanswered);
}

TEST_F(SimTxnDirect, a_leader_that_only_the_client_cannot_reach_causes_no_long_wait) {
  world.network.cut_both("l1", "p3");
  const auto began = world.scheduler.now();
  for (int i = 0; i < 20; ++i) EXPECT_EQ(read({"b", "z"}), "0 0");
  EXPECT_LT(world.scheduler.now() - began, 1500ms);
}

TEST_F(SimTxnDirect, reads_become_direct_again_after_a_failover_and_a_split) {
  const auto is_direct = [&] {
    pass(100ms);
    sent.clear();
    EXPECT_EQ(read({"b", "p", "z"}), "0 - 0");
    return std::ranges::all_of(sent, [](const auto& entry) { return entry.first.starts_with("txn.get"); });
  };
  world.kill(*world.hosts[2]);
  int reads = 0;
  while (reads < 50 && !is_direct()) ++reads;
  EXPECT_LT(reads, 50);
  world.start(*world.hosts[2]);
  world.split(1, world.map(1)->partitions[1].id, "t");
  ASSERT_TRUE(world.wait([&] { return world.map(1)->partitions.size() == 3 && world.at_rest(1); }, 20s));
  pass(1s);
  for (reads = 0; reads < 10 && !is_direct();) ++reads;
  EXPECT_LT(reads, 10);
}

TEST_F(SimTxnDirect, heads_expiry_times_and_checks_give_the_coordinators_replies) {
  write({put("c", "long value", 3600000)});
  const auto stored = run(gets({"c"})).value().values.at(0);
  const auto check = [](const std::string& key, const model::Expect& expect) {
    return model::TxnOp{Kind::check, "q1", key, "", expect};
  };
  const model::TxnOp head{.table = "q1", .key = "c", .head = 4}, get{.table = "q1", .key = "z"};
  const model::Expect absent{{}, {}, true}, present{{}, {}, false, true}, same{stored.version, {}};
  auto never_expires = check("c", {{}, "long value"}), expires = never_expires;
  never_expires.expires_ms = 0;
  expires.expires_ms = stored.expires_ms;
  const std::vector<std::pair<Ops, bool>> cases{{{get, head, gets({"c"})[0], gets({"y"})[0]}, true},
                                                {{check("c", same), get, check("y", absent), head}, true},
                                                {{check("z", present), check("b", {{}, "0"}), expires}, true},
                                                {{get, check("b", same)}, false},
                                                {{get, check("b", absent)}, false},
                                                {{get, check("y", present)}, false},
                                                {{get, check("b", {{}, "1"})}, false},
                                                {{get, check("c", {{}, "long"})}, false},
                                                {{get, never_expires}, false}};
  for (const auto& [ops, direct] : cases) {
    const auto before = library.client().counts().direct_reads;
    const auto reply = run(ops).value();
    EXPECT_EQ(library.client().counts().direct_reads - before, direct ? 1U : 0U);
    EXPECT_EQ(wire::encode(reply), wire::encode(await<model::TxnReply>(send_txn(numbered(ops))).value()));
  }
}

TEST_F(SimTxnDirect, an_expired_record_is_left_to_a_coordinator_which_deletes_it) {
  ASSERT_TRUE(run({put("x", "soon gone", 1)}));
  pass(5ms);
  sent.clear();
  EXPECT_EQ(read({"b", "x"}), "0 -");
  EXPECT_EQ(sent["txn p2"], 1U);
}

TEST_F(SimTxnDirect, an_oversized_read_goes_to_a_coordinator_and_keeps_its_limit) {
  const std::string value(40000, 'v');
  write({put("c", value)});
  EXPECT_EQ(run(gets(std::vector<std::string>(100, "c"))).value().values.at(99).value, value);
  EXPECT_EQ(take_sent(), (Sent{{"txn p2", 1}, {"txn.get p2", 1}}));
  EXPECT_EQ(run(gets(std::vector<std::string>(110, "c"))).error().code, base::Code::too_large);
}

TEST_F(SimTxnDirect, each_read_counts_for_max_rate) {
  ASSERT_TRUE(world.commit(1, model::ops::SetOption{model::kMaxRateOption, "10"}));
  pass(2s);
  size_t answered = 0;
  library.process.after({}, [&] {
    for (int i = 0; i < 40; ++i)
      library.client().txn(gets({"b", "z"}), {}, [&answered](const Reply& reply) { answered += reply.has_value(); });
  });
  pass(1s);
  EXPECT_LE(answered, 21U);
  EXPECT_TRUE(world.wait([&] { return answered == 40; }, 10s));
  sent.clear();
  EXPECT_EQ(read({"b", "z"}), "0 0");
  EXPECT_FALSE(sent.contains("txn.get p2"));
}

TEST_F(SimTxnDirect, only_plain_writes_to_one_partition_are_a_batch) {
  auto keeps_ttl = put("c", "1");
  keeps_ttl.keep_ttl = true;
  const std::vector<std::pair<Ops, std::string>> cases{
      {{put("a", "1"), del("b"), put("c", "")}, "batch p2"},
      {{put("a", "1", 60000), put("b", "1", 0), put("c", "1", 60000)}, "batch p2"},
      {{put("a", "1", 60000), put("b", "1", 70000)}, "txn p2"},
      {{put("a", "1", 60000), put("b", "1")}, "txn p2"},
      {{put("a", "1"), put("a", "2")}, "txn p2"},
      {{put("a", "1"), put("z", "1")}, "txn p2"},
      {{put("a", "1"), {Kind::put, "q0", "b", "1"}}, "txn p2"},
      {{put("a", "1"), keeps_ttl}, "txn p2"},
      {{put("a", "1"), {Kind::incr, "q1", "b"}}, "txn p2"},
      {{put("a", "1"), b_is_absent()}, "txn p2"}};
  for (const auto& [ops, expected] : cases) {
    EXPECT_TRUE(run(ops));
    EXPECT_EQ(take_sent(), (Sent{{expected, 1}}));
    pass(100ms);
  }
}

TEST_F(SimTxnDirect, a_batch_gives_each_key_its_ttl) {
  ASSERT_TRUE(world.commit(1, model::ops::SetOption{"ttl", "7200"}));
  pass(2s);
  auto at_time = put("d", "1");
  at_time.expires_ms = library.process.wall_ms() + 5000000;
  ASSERT_TRUE(run({put("a", "1", 60000), put("b", "1", 0), put("c", "1", 60000), at_time}));
  ASSERT_TRUE(run({put("e", "1"), put("f", "1", 0)}));
  EXPECT_EQ(take_sent(), (Sent{{"batch p2", 2}}));
  const auto values = run(gets({"a", "b", "c", "d", "e", "f"})).value().values;
  const auto seconds_left = [&](size_t i) {
    return static_cast<double>(values[i].expires_ms.value_or(0) - library.process.wall_ms()) / 1000;
  };
  EXPECT_NEAR(seconds_left(0), 60, 5);
  EXPECT_EQ(values[2].expires_ms, values[0].expires_ms);
  EXPECT_EQ(values[3].expires_ms, at_time.expires_ms);
  EXPECT_NEAR(seconds_left(4), 7200, 5);
  EXPECT_FALSE(values[1].expires_ms || values[5].expires_ms);
}

TEST_F(SimTxnDirect, a_batch_with_a_lost_reply_is_applied_once_despite_a_split) {
  hold_answers("batch");
  const auto batch = start({put("a", "1"), put("k", "1")}, {.timeout = 20s});
  ASSERT_TRUE(something_held());
  library.process.pause(8s);
  write({put("a", "2"), put("k", "2")});
  world.split(1, world.map(1)->partitions[0].id, "f");
  ASSERT_TRUE(world.wait([&] { return world.map(1)->partitions.size() == 3 && world.at_rest(1); }, 7s));
  EXPECT_EQ(finish(batch).value().repeat, true);
  EXPECT_EQ(read({"a", "k"}), "2 2");
}

TEST_F(SimTxnDirect, a_batch_for_a_transaction_does_not_count_as_a_bulk_load) {
  pass(1s);
  for (int i = 0; i < 30; ++i) {
    ASSERT_TRUE(run({put("a", "1"), put("b", "1")}));
    pass(20ms);
  }
  EXPECT_EQ(take_sent(), (Sent{{"batch p2", 30}}));
  EXPECT_TRUE(await<model::ActivityReply>(send("p2", "activity", "\x80")).value().interactive);
}

TEST_F(SimTxnDirect, a_batch_that_meets_a_lock_becomes_a_transaction) {
  lock_b();
  const auto batch = start({put("b", "2"), put("c", "2")});
  pass(100ms);
  EXPECT_EQ(take_sent(), (Sent{{"batch p2", 1}, {"txn p2", 1}}));
  release();
  EXPECT_TRUE(finish(batch));
  EXPECT_EQ(read({"b", "c"}), "2 2");
}

}  // namespace
}  // namespace cantle::sim
