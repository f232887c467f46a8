// TTLs in both kinds of table, under crashes, network cuts, stepping clocks, splits, merges and moves.
//
// Each key is written twice, with or without TTLs, and is then read at level majority. A read must return the second
// value or nothing, as its TTL says within the clock error, and never a record that an earlier read found expired.
// In the end every replica must have deleted the expired records and collected their tombstones.
#include <gtest/gtest.h>

#include <deque>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "test/sim/daemons.h"
#include "test/sim/seeds.h"
#include "test/sim/table_world.h"

namespace cantle::sim {
namespace {

class TtlWorld : TableWorld {
 public:
  TtlWorld(uint64_t seed, model::Replication replication) : TableWorld(seed, replication) {}

  Verdict run() {
    set_up();
    for (int tick = 0; tick < 500 && violation_.empty(); tick++) {
      if (tick % 5 == 0) write_key();
      if (tick % 10 == 0) drive_operations();
      if (tick > 100 && random_.chance(0.02)) strike();
      if (random_.chance(0.1)) any_host().clock->wall_offset_ms = static_cast<int64_t>(random_.below(kSkewMs));
      read_key();
      scheduler_.run_for(25ms);
    }
    cluster_.network.faults() = {};
    for (int round = 0; round < 240 && violation_.empty() && !unsettled().empty(); round++) {
      drive_operations();
      scheduler_.run_for(500ms);
    }
    if (const auto why = unsettled(); !why.empty()) fail(why);
    if (answered_reads_ == 0) fail("no read was answered");
    return {scheduler_.trace_hash(), scheduler_.events(), violation_};
  }

  // For scenarios, which use one key. Each request takes one second.
  Cluster& start_without_faults() {
    set_up();
    cluster_.network.faults() = {};
    return cluster_;
  }
  void put_at(const char* server, const char* value, uint64_t ttl_ms) {
    model::PutRequest put;
    put.value = value;
    put.ttl_ms = ttl_ms;
    EXPECT_TRUE(ask<model::WriteReply>(server, "put.ttl", put));
  }
  std::string get_at(const char* server, model::Level level) {
    model::GetRequest get;
    get.level = level;
    const auto reply = ask<model::GetReply>(server, "get", get);
    return reply ? reply->value : reply.error().text;
  }

 private:
  static constexpr uint64_t kSkewMs = 2000, kLongTtlMs = 3600000;
  static constexpr uint64_t kErrorMs = kSkewMs + 10;
  struct Key {
    std::string name;
    uint64_t ttl_ms = 0;
    base::WallMs sent = 0, acknowledged = 0;
    bool seen_absent = false;
  };

  void strike() {
    auto& host = any_host();
    const size_t at = random_.below(map()->partitions.size());
    switch (const auto kind = random_.below(6)) {
      case 0: cluster_.power_cut(host); break;
      case 1: cluster_.kill_partd(host); break;
      case 2: cluster_.network.cut_both(host.id.name, "*"); break;
      default: reshape(at, static_cast<Reshape>(kind - 3));
    }
    scheduler_.after(scheduler_.between(100ms, 2500ms), [this, &host] {
      cluster_.network.heal();
      start(host);
    });
  }

  template <class Reply, class Request, class Done>
  void call(const char* method, Request request, Done done) {
    request.table = "t";
    cluster_.network.call(client_, any_host().partd.name(), Rpc{method, wire::encode(request)}, 3s,
                          [done](const Network::Answer& answer) { done(decode_answer<Reply>(answer)); });
  }

  template <class Reply, class Request>
  base::Result<Reply> ask(const char* server, const char* method, Request request) {
    request.table = "t";
    request.key = "k";
    base::Result<Reply> reply = base::fail(base::Code::cancelled, "no answer");
    cluster_.network.call(client_, cluster_.host(server).partd.name(), Rpc{method, wire::encode(request)}, 900ms,
                          [&](const Network::Answer& answer) { reply = decode_answer<Reply>(answer); });
    scheduler_.run_for(1s);
    return reply;
  }

  uint64_t draw_ttl() {
    if (random_.chance(0.3)) return random_.chance(0.5) ? 0 : kLongTtlMs;
    return 1 + random_.below(random_.chance(0.8) ? 2000 : 9000);
  }

  // A key is checked only if both writes are acknowledged.
  void write_key() {
    model::PutRequest put;
    put.key = std::to_string(random_.below(100)) + "-" + std::to_string(written_++);
    put.value = "old";
    put.ttl_ms = draw_ttl();
    call<model::WriteReply>("put.ttl", put, [this, put](const base::Result<model::WriteReply>& first) {
      if (!first) return;
      Key key{put.key, draw_ttl()};
      client_.after(scheduler_.between(0ms, 800ms), [this, key, again = put, after = first->version]() mutable {
        again.value = "new";
        again.ttl_ms = key.ttl_ms;
        again.after = after;
        key.sent = client_.wall_ms();
        call<model::WriteReply>("put.ttl", again, [this, key](const base::Result<model::WriteReply>& second) {
          if (second) keys_.emplace_back(key).acknowledged = client_.wall_ms();
        });
      });
    });
  }

  void read_key() {
    if (keys_.empty()) return;
    auto& key = keys_[keys_.size() - 1 - random_.below(std::min<size_t>(keys_.size(), 12))];
    const auto saw = [this, &key, was_absent = key.seen_absent, began = client_.wall_ms()](const std::string& value) {
      answered_reads_++;
      if (value.empty()) {
        key.seen_absent = true;
        if (key.ttl_ms == 0 || client_.wall_ms() + kErrorMs < key.sent + key.ttl_ms) fail(key.name + " expired early");
        return;
      }
      if (value != "new") fail("an older version of " + key.name + " was read");
      if (was_absent) fail(key.name + " reappeared");
      if (key.ttl_ms != 0 && began > key.acknowledged + key.ttl_ms + kErrorMs) fail(key.name + " was read too late");
    };
    const auto kind = random_.below(quorum() ? 3 : 2);
    if (kind == 0) {
      model::GetRequest get;
      get.key = key.name;
      get.level = model::Level::majority;
      call<model::GetReply>("get", get, [saw](const base::Result<model::GetReply>& reply) {
        if (reply || reply.error().code == base::Code::not_found) saw(reply ? reply->value : "");
      });
    } else if (kind == 1) {
      model::ScanRequest scan;
      scan.begin = key.name;
      scan.limit = 3;
      scan.level = model::Level::majority;
      call<model::ScanReply>("scan", scan, [saw, &key](const base::Result<model::ScanReply>& page) {
        if (page) saw(!page->records.empty() && page->records[0].key == key.name ? page->records[0].value : "");
      });
    } else {
      model::CasRequest cas;
      cas.key = key.name;
      cas.expect.value = "neither";
      call<model::WriteReply>("cas", cas, [saw](const base::Result<model::WriteReply>& reply) {
        if (!reply && reply.error().code == base::Code::condition_failed)
          saw(reply.error().detail.empty() ? "" : "new");
      });
    }
  }

  // Empty once all replicas are equal and hold only the records that stay.
  std::string unsettled() {
    const auto current = map();
    if (!proto::operations_of(*current).empty()) return "an operation did not finish";
    for (const auto& p : current->partitions) {
      std::set<std::map<std::string, base::WallMs>> contents;
      for (const auto& replica : p.assignments) {
        auto& host = *cluster_.find(replica.server);
        if (!host.partd.alive() || !host.partd_node->serving()) return host.id.name + " is not serving";
        store::ScanRange all;
        all.tombstones = true;
        std::map<std::string, base::WallMs> rows;
        const auto end = host.partd_node->engine()->readers().scan(
            p.id, all,
            [&](std::string_view key, const store::Found& f) { return rows.emplace(key, f.expires_ms).second; });
        if (!end) return host.id.name + ": " + end.error().text;
        for (const auto& key : keys_) {
          if (!p.interval.contains(key.name)) continue;
          const bool stays = key.ttl_ms == 0 || key.ttl_ms == kLongTtlMs;
          if (rows.contains(key.name) != stays) return host.id.name + (stays ? " lost " : " still has ") + key.name;
          if (stays && (rows[key.name] == 0) != (key.ttl_ms == 0)) return key.name + " has the wrong expiry time";
        }
        contents.insert(std::move(rows));
      }
      if (contents.size() > 1) return "replicas differ";
    }
    return "";
  }

  std::deque<Key> keys_;
  size_t written_ = 0, answered_reads_ = 0;
};

Verdict run_push_ttl(uint64_t seed) { return TtlWorld(seed, model::Replication::push).run(); }
Verdict run_quorum_ttl(uint64_t seed) { return TtlWorld(seed, model::Replication::quorum).run(); }
const Simulation push_ttl("push_ttl", run_push_ttl), quorum_ttl("quorum_ttl", run_quorum_ttl);

TEST(SimTtl, records_of_a_push_table_expire_on_time_and_never_return) { run_seeds("push_ttl", 100, run_push_ttl); }
TEST(SimTtl, records_of_a_quorum_table_expire_on_time_and_never_return) {
  run_seeds("quorum_ttl", 100, run_quorum_ttl);
}

TEST(SimTtl, an_expired_record_is_deleted_although_the_disks_are_full) {
  for (const auto replication : {model::Replication::push, model::Replication::quorum}) {
    TtlWorld world(1, replication);
    auto& cluster = world.start_without_faults();
    world.put_at("p1", "v", 20000);
    cluster.scheduler.run_for(2s);
    for (const auto& [name, host] : cluster.hosts) host->medium.faults().bytes_max = 0;
    cluster.scheduler.run_for(30s);
    EXPECT_EQ(cluster.host("p1").partd_node->engine()->sweeper().expiring().size(), 0U);
    EXPECT_EQ(world.get_at("p1", model::Level::majority), "no such key");
  }
}

TEST(SimTtl, an_isolated_push_replica_cannot_expire_a_renewed_record) {
  TtlWorld world(1, model::Replication::push);
  auto& cluster = world.start_without_faults();
  world.put_at("p1", "old", 1500);
  for (const char* peer : {"p2", "p3"}) cluster.network.cut_both("p1", peer);
  world.put_at("p2", "renewed", 0);
  EXPECT_EQ(world.get_at("p1", model::Level::one), "no such key");
  cluster.network.heal();
  cluster.scheduler.run_for(20s);
  for (const char* server : {"p1", "p2", "p3"}) EXPECT_EQ(world.get_at(server, model::Level::one), "renewed");
}

}  // namespace
}  // namespace cantle::sim
