// Early collection of quorum tombstones, combined with repair, transactions, splits, merges and crashes.
//
// In each round a transaction reads an absent key and a range, and a replica starts to repair a record that it lost.
// Both are delayed while those keys are deleted and the tombstones collected. The transaction must then conflict, and
// every replica must hold exactly the records that were not deleted. A seed runs until each Event has happened.
//
// The scenarios check when collection starts, and the timing and count of expiries.
#include <gtest/gtest.h>

#include <algorithm>
#include <bitset>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cmd/partd/engine/index/expiry_finder.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "lib/common/model/messages/repair_messages.h"
#include "lib/common/model/messages/txn_messages.h"
#include "test/sim/daemons.h"
#include "test/sim/rpc.h"
#include "test/sim/seeds.h"
#include "test/sim/sorted_runs.h"
#include "test/sim/table_world.h"

namespace cantle::sim {
namespace {

// Three servers and one client, which waits for each request.
class AgingTable : protected TableWorld {
 protected:
  using Kind = model::TxnOpKind;
  using Keys = std::set<std::string>;
  using Pending = std::shared_ptr<std::optional<Network::Answer>>;

  explicit AgingTable(uint64_t seed = 1) : TableWorld(seed, model::Replication::quorum) {
    cluster_.engine.segment_bytes = 64 << 10;
    cluster_.engine.overlay_bytes = cluster_.engine.reserve_bytes = 256 << 10;
  }
  void create_table(std::optional<std::string> grace = {}) {
    start_cluster(3, {""});
    if (!commit(model::ops::SetOption{"tombstone_grace", std::move(grace)})) fail("cannot set tombstone_grace");
  }

  // Also restarts servers and advances splits and merges.
  bool wait(Duration limit, const std::function<bool()>& condition) {
    for (const auto end = scheduler_.now() + limit; !condition();) {
      if (scheduler_.now() >= end || !violation_.empty()) return false;
      scheduler_.run_for(50ms);
      drive_operations();
      for (const auto& [name, host] : cluster_.hosts) cluster_.start_partd(*host);
    }
    return true;
  }
  Pending send(Host& host, const char* method, std::string params) {
    auto pending = std::make_shared<Pending::element_type>();
    cluster_.network.call(client_, host.partd.name(), Rpc{method, std::move(params)}, 5s,
                          [pending](const Network::Answer& answer) { *pending = answer; });
    return pending;
  }
  template <class Reply>
  base::Result<Reply> await(const Pending& pending) {
    if (!wait(6s, [&] { return pending->has_value(); })) return base::fail(base::Code::cancelled, "no answer");
    return decode_answer<Reply>(**pending);
  }
  // Retries until it succeeds.
  template <class Reply, class Request>
  Reply ask(const char* method, const Request& request) {
    base::Result<Reply> reply;
    if (wait(60s, [&] { return (reply = await<Reply>(send(any_host(), method, wire::encode(request)))).has_value(); }))
      return *reply;
    fail(std::string(method) + " keeps failing: " + reply.error().text);
    return {};
  }
  model::TxnReply transact(std::vector<model::TxnOp> ops) {
    model::TxnRequest request;
    request.ops = std::move(ops);
    request.client = 7;
    request.series = ++series_;
    return ask<model::TxnReply>("txn", request);
  }
  void write(Kind kind, const Keys& keys, std::optional<uint64_t> ttl_ms = {}) {
    std::vector<model::TxnOp> ops;
    for (const auto& key : keys) ops.push_back({.op = kind, .table = "t", .key = key, .ttl_ms = ttl_ms});
    if (!transact(std::move(ops)).committed) fail("a write did not commit");
  }

  static store::Engine* engine_of(Host& host) {
    return host.partd.alive() && host.partd_node->serving() ? host.partd_node->engine() : nullptr;
  }
  // Nothing if a replica cannot be read now.
  std::optional<Keys> stored(Host& host, bool tombstones) {
    Keys keys;
    auto* engine = engine_of(host);
    store::ScanRange all;
    all.tombstones = tombstones;
    const auto current = map();
    const auto add = [&](std::string_view key, const store::Found&) { return keys.emplace(key).second; };
    for (const auto& p : current->partitions)
      if (engine == nullptr || !engine->readers().scan(p.id, all, add)) return std::nullopt;
    return keys;
  }
  bool all_store(const Keys& keys, bool tombstones) {
    return std::ranges::all_of(cluster_.hosts, [&](const auto& h) { return stored(*h.second, tombstones) == keys; });
  }
  uint64_t total(std::string_view counter) {
    uint64_t sum = 0;
    for (const auto& [name, host] : cluster_.hosts)
      if (const auto status = await<model::StatusReply>(send(*host, "status", wire::encode(model::StatusRequest{}))))
        for (const auto& count : status->counts) sum += count.name == counter ? count.value : 0;
    return sum;
  }

 private:
  uint64_t series_ = 0;
};

class EarlyCollectionWorld : AgingTable {
 public:
  explicit EarlyCollectionWorld(uint64_t seed) : AgingTable(seed) {}

  Verdict run() {
    cluster_.engine.overlay_age = 50ms;
    cluster_.timing.early_grace = scheduler_.between(10ms, 400ms);
    cluster_.timing.stamp_hold = 0ms;  // as on a full disk
    cluster_.scrub = random_.chance(0.2);
    if (random_.chance(0.3)) use_sorted_runs(cluster_.engine);
    create_table();
    for (int n = 0; n < 40 && violation_.empty() && (n < 3 || !seen_.all()); n++) round("-" + std::to_string(n));
    if (!seen_.all()) fail("some events never happened: " + seen_.to_string());
    return {scheduler_.trace_hash(), scheduler_.events(), violation_};
  }

 private:
  enum Event { split, repair_stored, repair_refused, conflict_without_tombstone, check_passed, events };

  void round(const std::string& suffix) {
    const auto draw = [&](const char* name) { return std::to_string(random_.below(100)) + name + suffix; };
    const auto lost = draw("lost"), phantom = draw("phantom"), kept = draw("kept");
    write(Kind::put, {lost, kept});
    live_.insert({lost, kept});
    expect_live_records();
    const auto checks = read_absent(phantom);
    const auto repair = start_slow_repair(any_host(), lost);
    const bool disturbed = random_.chance(0.5);
    if (disturbed) scheduler_.after(scheduler_.between(0ms, 1200ms), [this] { disturb(); });

    const bool expires = random_.chance(0.3);
    write(Kind::put, {phantom}, expires ? 1 : 0);
    Keys deleted{lost};
    if (!expires) deleted.insert(phantom);
    if (live_.size() > 4) deleted.insert(*live_.begin());
    write(Kind::del, deleted);
    for (const auto& key : deleted) live_.erase(key);
    wait(random_.chance(0.8) ? Duration(1600ms) : scheduler_.between(0ms, 1s), [&] { return all_store(live_, true); });
    cluster_.network.hold(nullptr);
    if (const auto reply = await<model::RepairCheckReply>(repair))
      if (reply->skipped.contains("tombstones were collected")) seen_.set(repair_refused);

    if (all_store(live_, true) && !disturbed) seen_.set(conflict_without_tombstone);
    for (const auto& check : checks)
      if (transact({check, {Kind::put, "t", draw("wrong")}}).committed)
        fail("a conflict on " + phantom + " was missed");
    expect_live_records();
    if (transact(read_absent(phantom)).committed) seen_.set(check_passed);
    if (!seen_[repair_stored] || random_.chance(0.3)) damage_index();
    if (map()->partitions.size() > 1) seen_.set(split);
  }

  std::vector<model::TxnOp> read_absent(const std::string& key) {
    auto values = transact({{.op = Kind::get, .table = "t", .key = key, .with_stamp = true}}).values;
    values.resize(1);
    model::ScanRequest scan;
    scan.table = "t";
    scan.begin = key;
    scan.end = key + "!";
    scan.level = model::Level::linearizable;
    scan.with_stamp = true;
    const auto page = ask<model::ScanReply>("scan", scan);
    if (values[0].found || !page.records.empty()) fail("a read returned " + key);
    return {{.op = Kind::unchanged, .table = "t", .key = key, .stamp = values[0].stamp},
            {.op = Kind::unchanged, .table = "t", .stamp = page.stamp}};
  }

  // Removes the record from one replica, and delays the peers' replies that would restore it.
  Pending start_slow_repair(Host& host, const std::string& key) {
    const auto partition = map()->find(key)->id;
    cluster_.network.hold([](const std::any& request, bool is_answer) {
      const auto* rpc = std::any_cast<Rpc>(&request);
      return is_answer && rpc != nullptr && rpc->method == "repair.read" &&
             wire::decode<model::RepairRead>(rpc->params).value().hashes.size() != 1;
    });
    if (auto* engine = engine_of(host))
      engine->sweeper().sweep(partition,
                              {"", [key](std::string_view k, const store::Found&) { return k == key; }, true},
                              [](const auto&) {});
    scheduler_.run_for(100ms);
    auto reply = send(host, "repair.check", wire::encode(model::RepairCheck{partition, "", model::RepairMode::repair}));
    scheduler_.run_for(20ms);
    return reply;
  }

  void disturb() {
    const auto partitions = map()->partitions.size();
    const auto kind = random_.below(4);
    if (partitions == 1 || kind == 0) return reshape(random_.below(partitions), Reshape::split);
    if (kind == 1) return reshape(random_.below(partitions - 1), Reshape::merge);
    kind == 2 ? cluster_.power_cut(any_host()) : cluster_.kill_partd(any_host());
  }

  // Always on one server, so that intact copies remain.
  void damage_index() {
    cluster_.host("p1").index.flip_bit(records_db(cluster_.engine), random_.u64());
    expect_live_records();
    if (total("damage_repaired") > 0) seen_.set(repair_stored);
  }

  void expect_live_records() {
    if (wait(60s, [&] { return all_store(live_, false); })) return;
    for (const auto& [name, host] : cluster_.hosts)
      for (const auto& key : stored(*host, false).value_or(Keys{}))
        if (!live_.contains(key)) fail("the deleted key " + key + " returned on " + name);
    fail("a replica is unreadable or has lost a record");
  }

  Keys live_;
  std::bitset<events> seen_;
};

Verdict run_early_collection(uint64_t seed) { return EarlyCollectionWorld(seed).run(); }
const Simulation early_collection("early_collection", run_early_collection);

TEST(SimEarlyCollection, no_deleted_key_returns_and_no_conflict_is_missed) {
  run_seeds("early_collection", 100, run_early_collection);
}

class SimAgingTable : public testing::Test, protected AgingTable {
 protected:
  void TearDown() override { EXPECT_EQ(violation_, ""); }
  void put_with_ttl(const std::string& key, uint64_t ttl_ms) {
    model::PutRequest put;
    put.table = "t";
    put.key = key;
    put.ttl_ms = ttl_ms;
    ask<model::WriteReply>("put.ttl", put);
  }
  uint64_t collected_after(Duration time) {
    scheduler_.run_for(time);
    return total("tombstones_collected");
  }
  // Readers on every server race with each other and with the background search.
  void expect_exact_count() {
    create_table();
    for (const char* key : {"a", "b", "c"}) {
      put_with_ttl(key, 100);
      scheduler_.run_for(100ms);
      model::GetRequest get;
      get.table = "t";
      get.key = key;
      get.level = model::Level::majority;
      for (int i = 0; i < 6; i++) send(any_host(), "get", wire::encode(get));
    }
    put_with_ttl("unread", 100);
    scheduler_.run_for(10s);
    EXPECT_EQ(total("records_expired"), 4U);
  }
};

TEST_F(SimAgingTable, tombstones_go_after_30_seconds_once_they_are_dense) {
  create_table();
  write(Kind::put, {"1", "2", "3", "4", "5", "6", "7", "8"});
  write(Kind::del, {"deleted"});
  EXPECT_EQ(collected_after(40s), 0U);
  put_with_ttl("expired", 1);
  EXPECT_EQ(collected_after(29s), 0U);
  write(Kind::del, {"recent"});
  EXPECT_EQ(collected_after(10s), 2U * 3);
}

TEST_F(SimAgingTable, a_repair_from_a_pruned_epoch_is_retried) {
  create_table();
  write(Kind::put, {"k"});
  scheduler_.run_for(1s);
  model::RepairRead request;  // its sender no longer knows the epoch of the LSN
  request.partition = map()->find("k")->id;
  request.lsn = {1};
  const auto reply = await<model::RepairReadReply>(send(any_host(), "repair.read", wire::encode(request)));
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, base::Code::unavailable) << reply.error().text;
}

TEST_F(SimAgingTable, an_explicit_grace_period_is_kept) {
  create_table("86400");
  write(Kind::del, {"deleted"});
  EXPECT_EQ(collected_after(40s), 0U);
}

TEST_F(SimAgingTable, a_push_table_keeps_its_tombstones) {
  replication_ = model::Replication::push;
  create_table();
  put_with_ttl("expired", 1);
  EXPECT_EQ(collected_after(40s), 0U);
  EXPECT_TRUE(all_store({"expired"}, true));
}

TEST_F(SimAgingTable, a_quorum_expiry_counts_once) { expect_exact_count(); }

TEST_F(SimAgingTable, a_push_expiry_counts_once) {
  replication_ = model::Replication::push;
  expect_exact_count();
}

TEST_F(SimAgingTable, followers_are_ready_to_expire_records_after_a_restart_and_a_split) {
  create_table();
  const auto written = scheduler_.now();
  const auto written_ms = client_.wall_ms();
  write(Kind::put, {"!", "z"}, 20000);
  scheduler_.run_for(2s);
  for (const auto& [name, host] : cluster_.hosts) cluster_.kill_partd(*host);
  reshape(0, Reshape::split);
  wait(15s, [] { return false; });
  for (const auto& [name, host] : cluster_.hosts) {
    const auto due = host->partd_node->engine()->expiry_finder().next_expiries();
    EXPECT_EQ(due.size(), 2U) << name;
    for (const auto& [partition, due_ms] : due) EXPECT_GE(due_ms, written_ms + 19000) << name;
  }
  EXPECT_TRUE(wait(written + 22s - scheduler_.now(), [&] { return all_store({}, false); }));
}

}  // namespace
}  // namespace cantle::sim
