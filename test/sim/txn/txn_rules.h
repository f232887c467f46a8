// The fixture of the transaction scenarios.
//
// p1 leads table q0, which has the home key, and p2 leads q1. Each table has two partitions, split at "m".
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <optional>

#include "lib/common/model/messages/txn_peer_messages.h"
#include "test/sim/quorum/quorum_observer.h"
#include "test/sim/txn/txn_clients.h"

namespace cantle::sim {

class SimTxnRules : public testing::Test {
 protected:
  using Ops = std::vector<model::TxnOp>;
  using Kind = model::TxnOpKind;
  using Pending = std::shared_ptr<std::optional<Network::Answer>>;

  explicit SimTxnRules(bool collects = false) : world(1, two_tables(collects)) {}

  void SetUp() override {
    world.ledger.accept_any_records();
    world.network.taps().sent = [this](const auto&, const auto&, const std::any& request) {
      const auto& rpc = std::any_cast<const Rpc&>(request);
      last_sent[rpc.method] = rpc.params;
      ++times_sent[rpc.method];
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
  static QuorumChaos two_tables(bool collects) {
    QuorumChaos chaos;
    chaos.clients = 0;
    chaos.partitions = 2;
    chaos.points = {"m"};
    chaos.collects = collects;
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

  QuorumWorld world;
  Process client{world.scheduler, "c0", "client"};
  std::map<std::string, std::string> last_sent;  // parameters, by method
  std::map<std::string, size_t> times_sent;
  uint64_t series = 0;
};

}  // namespace cantle::sim
