// Two production Redis gateways that are killed, paused and cut off, on a table under every fault of QuorumWorld.
//
// RespWorkload checks the replies. After the faults, every head must have its owner and pages, and the sweeper must
// delete all other owners and pages. RespPipelines is a second workload for the same world.
//
// The first workload uses paged collections, staged writes, scripts, MULTI and blocking moves. It checks strict
// serializability and that no job is lost. The second checks that readers see each merged pipeline in order. 60% of the
// seeds have all faults, and the rest have splits and merges.
#include <gtest/gtest.h>

#include <deque>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "lib/common/model/map/redis_format.h"
#include "test/sim/quorum/quorum_observer.h"
#include "test/sim/resp/resp_listeners.h"
#include "test/sim/resp/resp_pipelines.h"
#include "test/sim/resp/resp_workload.h"
#include "test/sim/rpc.h"

namespace cantle::sim {
namespace {

class RespWorld {
 public:
  // `by_slot`: with pipelines ordered by slot and a paced search for garbage, mostly on a table with hash slots.
  explicit RespWorld(uint64_t seed, bool large = false, bool by_slot = false)
      : random_((seed * 71) + 5),
        large_(large),
        by_slot_(by_slot),
        world_(seed, draw_chaos()),
        workload_(world_, random_, large) {
    options_.table = QuorumWorld::table_name(0);
    options_.timeout = 1s;
    options_.sweep_interval = random_.chance(0.5) ? 30ms : 300ms;
    options_.order_by_slot = by_slot;
    if (by_slot) options_.full_sweep_interval = 2s;
    world_.engine.segment_bytes = 256 << 10;
    world_.ledger.accept_any_records();
    world_.network.faults().late_max = kLateMax;
    // A repeated write must say so in `age_ms`, which the network's duplicates would not. TCP makes none.
    world_.network.never_double([](const std::any& request) {
      const auto& method = std::any_cast<const Rpc&>(request).method;
      return method == "txn" || method == "delete" || method == "touch" || method == "update" ||
             method.starts_with("put") || method.starts_with("batch") || method.starts_with("cas");
    });
    for (const auto* name : {"g1", "g2"}) gateways_.emplace_back(world_, name);
  }

  Verdict run() {
    // Gateways also serve a table that mdserver has not converted yet.
    const char* paged = random_.chance(0.5) ? model::kRedisPagedValue : "3";
    if (random_.chance(0.3)) {
      paged = model::kRedisPagedValue;
      workload_.use_field_ttls();
    }
    set_format(paged);
    world_.set_up();
    start_gateways();
    for (size_t log = 0; log < workload_.logs(); ++log) complete([&] { return workload_.fill(log); });
    complete(RespWorkload::fill_queue);
    for (size_t i = 0; i < kClients; ++i) plan_request();
    plan_strike();
    world_.run_faults();
    for (auto& host : world_.hosts) host->clock->wall_offset_ms = 0;
    world_.unsettled = [this, audited = false]() mutable {
      if (!std::exchange(audited, true)) audit();
      return "";
    };
    world_.finish();
    return world_.verdict();
  }

  Verdict run_pipelines() {
    set_format(model::kRedisPagedValue);
    options_.sweep_interval = {};
    world_.set_up();
    start_gateways();
    pipelines_.start();
    plan_strike();
    world_.run_faults();
    for (auto& host : world_.hosts) host->clock->wall_offset_ms = 0;
    world_.unsettled = [this, stopped = false]() mutable {
      for (auto& gateway : gateways_) gateway.process.kill();
      if (!std::exchange(stopped, true)) world_.scheduler.run_for(kPatience + kLateMax);
      return has_locks() ? "a lock remains" : "";
    };
    world_.finish();
    if (world_.violated().empty()) pipelines_.verify();
    return world_.verdict();
  }

  Verdict run_listeners() {
    set_format(model::kRedisPagedValue);
    options_.sweep_interval = {};
    world_.set_up();
    start_gateways();
    complete([] { return RespWorkload::Request{{{"CONFIG", "SET", "notify-keyspace-events", "E$x"}}}; });
    world_.scheduler.run_for(2s);
    listeners_.start();
    plan_strike();
    world_.run_faults();
    for (auto& host : world_.hosts) host->clock->wall_offset_ms = 0;
    world_.unsettled = [this, checked = false]() mutable {
      if (std::exchange(checked, true)) return "";
      world_.scheduler.run_for(kPatience + kLateMax);
      settle([this] { return listeners_.missing(); });
      for (auto& gateway : gateways_) gateway.process.kill();
      world_.scheduler.run_for(kPatience + kLateMax);
      settle([this] { return has_expiring_records() || has_locks() ? "a record or lock does not expire" : ""; });
      return "";
    };
    world_.finish();
    return world_.verdict();
  }

  const RespListeners& listeners() const { return listeners_; }
  const RespPipelines& pipelines() const { return pipelines_; }
  const RespWorkload::Counts& counts() const { return workload_.counts(); }
  size_t pages() const { return pages_; }

 private:
  static constexpr size_t kClients = 6;
  static constexpr Duration kLateMax = 500ms, kPatience = 1500ms, kSettleMax = 90s;

  QuorumChaos draw_chaos() {
    auto chaos = QuorumChaos::draw_everything(random_);
    chaos.lasts = 4s;
    // Without server faults, many more commands race with each other and with the sweeper.
    if (random_.chance(0.4)) {
      chaos = {};
      chaos.splits = chaos.merges = true;
      chaos.lossy = random_.chance(0.5);
      chaos.points = {"any"};  // a hash table then starts with two buckets
      chaos.lasts = 1500ms;
    }
    chaos.clients = 0;
    chaos.partitions = 1;
    chaos.last_table_hashed = true;
    if (by_slot_ && random_.chance(0.7)) chaos.hash_function = "slots";
    chaos.collects = true;  // the final comparison of replicas is limited to 1,000 rows
    return chaos;
  }

  Duration up_to(Duration most) { return world_.scheduler.between(1ms, most); }
  RespGateway& any_gateway() { return gateways_[random_.below(gateways_.size())]; }
  void set_format(const char* value) {
    CHECK(world_.commit(0, model::ops::SetOption{model::kRedisFormatOption, value}));
  }

  void start_gateways() {
    for (auto& gateway : gateways_) {
      options_.staging_bytes = std::array<size_t, 3>{0, 12000, model::kTxnBytesMax}[random_.below(3)];
      gateway.process.arm_crash(0);
      const size_t piece_ops = large_ && random_.chance(0.5) ? 2 + random_.below(10) : 0;
      gateway.start(options_, random_.chance(0.3) ? respgate::MemoryBudget(64 << 10) : respgate::MemoryBudget(),
                    piece_ops);
    }
  }

  void plan_strike() {
    world_.scheduler.after(up_to(600ms), [this] {
      if (!world_.striking()) return;
      start_gateways();
      auto& victim = any_gateway().process;
      auto& server = *world_.hosts[random_.below(world_.hosts.size())];
      if (random_.chance(0.2)) victim.pause(up_to(700ms));
      if (random_.chance(0.2)) victim.arm_crash(1 + random_.below(60));
      if (world_.chaos().cut && random_.chance(0.1)) world_.network.cut(victim.host(), server.id.name);
      if (random_.chance(0.1)) server.clock->wall_offset_ms = static_cast<int64_t>(random_.below(1000)) - 500;
      plan_strike();
    });
  }

  // The simulated clocks start in 2023, but a server that has just started may only know that 1970 has begun.
  void check_sampled_times() {
    for (const auto& gateway : gateways_)
      if (const auto time = gateway.sampled_time(); time != 0 && time < 1'000'000'000'000)
        world_.violation("a gateway took an unconfirmed clock for the servers' time");
  }

  void plan_request() {
    world_.scheduler.after(up_to(60ms), [this] {
      if (!world_.striking()) return;
      const auto request = workload_.draw();
      const auto patience = random_.chance(0.05) ? up_to(10ms) : kPatience;
      any_gateway().send(request.commands, patience, [this, request](const RedisReplies& replies) {
        workload_.answered(request, replies);
        check_sampled_times();
        plan_request();
      });
    });
  }

  // Repeats `attempt` until it reports no problem.
  void settle(const std::function<std::string()>& attempt) {
    for (const auto deadline = world_.scheduler.now() + kSettleMax; world_.violated().empty();) {
      for (auto& host : world_.hosts) world_.start(*host);
      const auto problem = attempt();
      if (problem.empty()) return;
      if (world_.scheduler.now() > deadline) return world_.violation(problem + world_.describe());
      world_.scheduler.run_for(300ms);
    }
  }

  void complete(const std::function<RespWorkload::Request()>& make) {
    settle([&] {
      const auto request = make();
      const auto ok = std::make_shared<std::optional<bool>>();
      any_gateway().send(request.commands, kPatience,
                         [=, this](const RedisReplies& replies) { *ok = workload_.answered(request, replies); });
      world_.wait([&] { return ok->has_value(); }, 2 * kPatience);
      return ok->value_or(false) ? "" : "a command keeps failing without faults";
    });
  }

  void audit() {
    // New gateways have no cached pages. They sweep once they have seen a write.
    for (auto& gateway : gateways_) gateway.process.kill();
    world_.scheduler.run_for(kPatience + kLateMax);
    options_.sweep_interval = 200ms;
    start_gateways();
    complete([] { return RespWorkload::Request{{{"SET", "audit", "1"}}}; });
    settle([this] { return check_pages(); });
    complete([this] { return workload_.read_logs(); });
    complete(RespWorkload::read_queues);
    if (world_.violated().empty()) workload_.verify();
    for (auto& gateway : gateways_) gateway.process.kill();
    settle([this] { return has_expiring_records() ? "a record does not expire" : ""; });
  }

  // Only current replicas count: a removed one keeps its entries until its extent is freed.
  bool has_locks() {
    bool found = false;
    const auto note = [&](const std::string&, const model::TxnEntry&) { found = true; };
    for (const auto& host : world_.hosts) {
      if (!host->process.alive() || !host->node) continue;
      for (const auto& partition : world_.map(0)->partitions) {
        host->node->engine().txn_entries().each_lock(partition.id, {}, note);
        host->node->engine().txn_entries().each_decision(partition.id, note);
      }
    }
    return found;
  }

  // Such a record would be deleted while QuorumWorld compares the replicas.
  bool has_expiring_records() {
    bool found = false;
    for (const auto& partition : world_.map(0)->partitions) {
      auto* leader = world_.leader(partition.id);
      const auto examine = [&](std::string_view, const store::Found& row) {
        found = row.expires_ms != 0;
        return !found;
      };
      if (leader == nullptr || !leader->node->engine().readers().scan(partition.id, {}, examine) || found) return true;
    }
    return false;
  }

  base::Result<test::RedisRecords> read_table() {
    test::RedisRecords records;
    model::ScanRequest scan;
    scan.table = options_.table;
    do {
      const auto page = std::make_shared<std::optional<base::Result<model::ScanReply>>>();
      gateways_[0].direct_client().scan(scan, 1s, [page](const auto& reply) { *page = reply; });
      world_.wait([&] { return page->has_value(); }, 5s);
      TRY_ASSIGN(const auto reply, page->value_or(base::fail(base::Code::unavailable, "no reply")));
      for (const auto& record : reply.records) records[record.key] = record.value;
      scan.cursor = reply.cursor;
    } while (!scan.cursor.empty());
    return records;
  }

  std::string check_pages() {
    const auto records = read_table();
    if (!records) return "cannot read the table: " + records.error().text;
    if (records->contains("timed")) return "expired fields are not removed";
    std::set<std::string> used;
    for (const auto& [key, value] : *records) {
      if (!respgate::database_of(key) && !respgate::is_schedule_key(key)) continue;
      auto tree = test::follow_redis_tree(*records, key);
      if (!tree.intact) return "key " + base::escape(key) + " lacks a page or its owner";
      used.merge(tree.keys);
    }
    for (const auto& [key, value] : *records)
      if ((respgate::parse_page_key(key) || respgate::parse_owner_key(key)) && !used.contains(key))
        return "record " + base::escape(key) + " has leaked";
    pages_ = used.size();
    return "";
  }

  base::SeededRandom random_;
  const bool large_;  // with trial runs and commits in pieces, which leave time for fewer commands
  const bool by_slot_;
  QuorumWorld world_;
  RespWorkload workload_;
  respgate::Options options_;
  std::deque<RespGateway> gateways_;
  RespPipelines pipelines_{world_, random_, gateways_, kPatience, by_slot_};
  RespListeners listeners_{world_, random_, gateways_, kPatience};
  size_t pages_ = 0;
};

Verdict run_resp_world(uint64_t seed) { return RespWorld(seed).run(); }
const Simulation resp_simulation("resp", run_resp_world);

TEST(SimResp, commands_are_serializable_and_no_page_is_lost_or_leaked) { run_seeds("resp", 100, run_resp_world); }

Verdict run_resp_large(uint64_t seed) { return RespWorld(seed, true).run(); }
const Simulation resp_large_simulation("resp_large", run_resp_large);

TEST(SimResp, large_runs_are_serializable) { run_seeds("resp_large", 100, run_resp_large); }

Verdict run_resp_slots(uint64_t seed) { return RespWorld(seed, seed % 4 == 0, true).run(); }
const Simulation resp_slots_simulation("resp_slots", run_resp_slots);

TEST(SimResp, hash_slots_and_the_paced_sweep_lose_and_leak_no_page) { run_seeds("resp_slots", 100, run_resp_slots); }

TEST(SimResp, the_workload_makes_progress_under_the_faults) {
  RespWorkload::Counts sum;
  size_t pages = 0;
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    RespWorld world(seed);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    sum.appends += world.counts().appends;
    sum.reads += world.counts().reads;
    sum.moves += world.counts().moves;
    sum.unknown += world.counts().unknown;
    pages += world.pages();
  }
  std::printf("resp: %zu appends, %zu reads, %zu moves, %zu unknown outcomes, %zu pages\n", sum.appends, sum.reads,
              sum.moves, sum.unknown, pages);
  // Under half of the usual counts, which vary with the servers' timing.
  EXPECT_GT(sum.appends, 70U);
  EXPECT_GT(sum.reads, 60U);
  EXPECT_GT(sum.moves, 30U);
  EXPECT_GT(sum.unknown, 20U);
  EXPECT_GT(pages, 300U);
}

Verdict run_resp_pipelines(uint64_t seed) { return RespWorld(seed).run_pipelines(); }
const Simulation resp_pipelines_simulation("resp_pipelines", run_resp_pipelines);

TEST(SimResp, pipelines_take_effect_in_order) { run_seeds("resp_pipelines", 100, run_resp_pipelines); }

Verdict run_resp_slot_order(uint64_t seed) { return RespWorld(seed, false, true).run_pipelines(); }
const Simulation resp_slot_order_simulation("resp_slot_order", run_resp_slot_order);

TEST(SimResp, divided_pipelines_keep_the_order_of_each_slot) { run_seeds("resp_slot_order", 100, run_resp_slot_order); }

Verdict run_resp_listeners(uint64_t seed) { return RespWorld(seed).run_listeners(); }
const Simulation resp_listeners_simulation("resp_listeners", run_resp_listeners);

TEST(SimResp, no_event_or_invalidation_is_missed) { run_seeds("resp_listeners", 100, run_resp_listeners); }

TEST(SimResp, listeners_hear_of_changes_under_the_faults) {
  size_t events = 0, invalidations = 0, rewritten = 0;
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    RespWorld world(seed);
    ASSERT_EQ(world.run_listeners().violation, "") << "seed " << seed;
    events += world.listeners().events();
    invalidations += world.listeners().invalidations();
    rewritten += world.listeners().rewritten_after_expiry();
  }
  std::printf("resp_listeners: %zu events, %zu invalidations\n", events, invalidations);
  EXPECT_GT(events, 100U);
  EXPECT_GT(invalidations, 20U);
  EXPECT_GT(rewritten, 20U);
}

TEST(SimResp, pipelines_make_progress_under_the_faults) {
  size_t reads = 0, writes = 0;
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    RespWorld world(seed);
    ASSERT_EQ(world.run_pipelines().violation, "") << "seed " << seed;
    reads += world.pipelines().reads();
    writes += world.pipelines().writes();
  }
  std::printf("resp_pipelines: %zu reads, %zu writes\n", reads, writes);
  EXPECT_GT(reads, 100U);
  EXPECT_GT(writes, 50U);
}

TEST(SimResp, reads_of_several_keys_take_one_request_per_server_and_round) {
  QuorumChaos calm;
  calm.clients = 0;
  calm.points = {"k1", "k2", "k3"};
  calm.last_table_hashed = true;
  QuorumWorld world(1, calm);
  world.ledger.accept_any_records();
  RespGateway gateway(world, "g1");
  CHECK(world.commit(0, model::ops::SetOption{model::kRedisFormatOption, model::kRedisPagedValue}));
  world.set_up();
  for (size_t next = 0; const auto& partition : world.map(0)->partitions) {
    const auto& host = *world.hosts[next++ % world.hosts.size()];
    if (auto* old = world.leader(partition.id); old != &host)
      old->node->resign(partition.id, model::find_assignment(partition, host.id)->id);
    ASSERT_TRUE(world.wait([&] { return world.leader(partition.id) == &host; }, 10s));
  }
  gateway.start({.table = QuorumWorld::table_name(0)});
  std::map<std::string, size_t> requests;  // by method and server
  world.network.taps().sent = [&](const std::string& from, const std::string& to, const std::any& request) {
    const auto* call = std::any_cast<Rpc>(&request);
    if (call != nullptr && from.starts_with("g1") && call->params.contains("key:")) ++requests[call->method + " " + to];
  };
  const auto run = [&](const RedisPipeline& commands) {
    requests.clear();
    std::string text;
    gateway.send(commands, 1s, [&text](const RedisReplies& replies) { text = replies.value_or("lost"); });
    world.scheduler.run_for(2s);
    return text;
  };
  std::vector<std::string> mset{"MSET"}, mget{"MGET"}, exists{"EXISTS"};
  std::vector<std::string> eval{"EVAL", "return redis.call('MGET', unpack(KEYS))", "20"};
  for (int i = 0; i < 20; ++i) {
    const auto key = "key:" + std::to_string(i);
    mset.insert(mset.end(), {key, "v"});
    for (auto* command : {&mget, &exists, &eval}) command->push_back(key);
  }
  for (const auto& commands : {mset, mget, mget, mget}) run({commands});  // finds the leaders
  std::set<const QuorumHost*> leaders;
  for (const auto& partition : world.map(0)->partitions) leaders.insert(world.leader(partition.id));
  ASSERT_GT(leaders.size(), 1U);
  for (const auto& commands :
       std::vector<RedisPipeline>{{mget}, {exists}, {eval}, {{"MULTI"}, mget, exists, {"EXEC"}}}) {
    run({mset});
    for (const size_t rounds : {2, 1}) {
      EXPECT_NE(run(commands).find("20\r\n"), std::string::npos);
      EXPECT_EQ(requests.size(), leaders.size()) << commands[0][0];
      for (const auto& [request, count] : requests)
        EXPECT_TRUE(request.starts_with("txn.get ") && count == rounds)
            << commands[0][0] << " " << request << " " << count;
    }
  }
}

TEST(SimResp, concurrent_pipelines_share_transactions) {
  size_t transactions = 0, answered = 0;
  QuorumChaos calm;
  calm.clients = 0;
  calm.points = {"any"};
  calm.last_table_hashed = true;
  QuorumWorld world(1, calm);
  world.ledger.accept_any_records();
  RespGateway gateway(world, "g1");
  CHECK(world.commit(0, model::ops::SetOption{model::kRedisFormatOption, model::kRedisPagedValue}));
  world.set_up();
  gateway.start({.table = QuorumWorld::table_name(0)});
  world.network.hold([&](const std::any& request, bool is_answer) {
    const auto* call = std::any_cast<Rpc>(&request);
    // The gateway also has background transactions.
    transactions += call != nullptr && !is_answer && (call->method == "txn" || call->method == "txn.get") &&
                    call->params.contains("key:");
    return false;
  });
  constexpr size_t kConnections = 32;
  const auto count_transactions = [&](bool writes) {
    // After a pause, the gateway reads the table's settings before it writes.
    bool warm = false;
    gateway.send({{"SET", "warm", "1"}}, 20s, [&warm](const RedisReplies&) { warm = true; });
    EXPECT_TRUE(world.wait([&] { return warm; }, 20s));
    transactions = answered = 0;
    for (size_t i = 0; i < kConnections; ++i) {
      const auto a = "key:a" + std::to_string(i), b = "key:b" + std::to_string(i);
      const RedisPipeline sets{{"SET", a, "1"}, {"SET", b, "2"}}, gets{{"GET", a}, {"GET", b}};
      gateway.send(writes ? sets : gets, 20s, [&answered, writes](const RedisReplies& replies) {
        answered += replies && replies->starts_with(writes ? "+OK\r\n+OK\r\n" : "$1\r\n1\r\n$1\r\n2\r\n");
      });
    }
    EXPECT_TRUE(world.wait([&] { return answered == kConnections; }, 20s));
    world.scheduler.run_for(1s);
    return transactions;
  };
  EXPECT_GT(count_transactions(true), 0U);  // finds the leaders
  EXPECT_LT(count_transactions(true), kConnections / 4);
  EXPECT_LT(count_transactions(false), kConnections / 4);
}

}  // namespace
}  // namespace cantle::sim
