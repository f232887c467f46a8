// A cluster of production servers loses a rack. Every partition must take writes again, and the decisions of routegen
// watch must bring it back to three replicas in distinct racks, each with all acknowledged writes.
//
// Environment: SERVERS and PARTITIONS set the size, and PLACEMENT the tables' option, which small runs otherwise
// choose at random. A rack has up to 10 servers and a table up to 1,000 partitions. One table uses push replication.
//
// `test/run.sh build/release large` simulates 300 servers and 30,000 partitions, and silences one rack of 10. Each
// partition gets two records, and repair starts right after the writes. Computation takes no simulated time. Every
// server fetches the maps, but they share one decoded copy of each.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <deque>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/routegen/logic/watch.h"
#include "lib/common/wire/map_sharing.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/partc/tool.h"
#include "test/drill/runner.h"
#include "test/sim/cluster.h"
#include "test/sim/daemons.h"
#include "test/sim/drill/mdserver_node.h"
#include "test/sim/drill/sim_program.h"
#include "test/sim/seeds.h"

namespace cantle::sim {
namespace {

using drill::Violation;

template <class T>
T checked(base::Result<T> result) {
  if (!result) throw Violation(to_string(result.error()));
  return std::move(*result);
}

struct RackParts {
  explicit RackParts(uint64_t seed) : scheduler(seed) {}
  wire::MapSharing map_sharing;
  Scheduler scheduler;
  Network network{scheduler};
  ClusterUser::Clusters clusters;
};

class RackWorld final : RackParts, ClusterUser {
 public:
  explicit RackWorld(uint64_t seed) : RackParts(seed), ClusterUser(scheduler, network, clusters, "operator") {
    context_of(loop_) = context();
    flags_.coord = kUrl;
    flags_.cluster = "c";
    replace_system_random(&process_.random());  // mdserver uses it
  }
  ~RackWorld() override { replace_system_random(nullptr); }

  Verdict run() {
    try {
      start_servers();
      partc::Tool tool(flags_, loop_);
      auto& writer = *checked(tool.client());
      client::Rebalancer cluster(tool.coordination(), tool.metadata());
      create_tables(cluster, tool.metadata());
      write_everywhere(writer, "before");
      lose_rack();
      write_everywhere(writer, "after");
      repair(cluster);
      for (const auto& map : checked(cluster.maps())) check_replicas(*map);
      report("checked all replicas");
    } catch (const Violation& violation) {
      failure_ = violation.what();
    }
    return {scheduler.trace_hash(), scheduler.events(), failure_};
  }

 private:
  static constexpr const char* kUrl = "file:///racks";

  static std::string table_name(size_t table) { return "t" + std::to_string(table); }
  static std::string first_key(size_t partition) { return partition == 0 ? "" : std::to_string(100000 + partition); }
  static std::string key_after(const std::string& first, const std::string& value) { return first + "-" + value; }
  static size_t number_of(const model::ServerId& id) { return std::stoul(id.name.substr(1)); }
  size_t rack_of(const model::ServerId& id) const { return number_of(id) % racks_; }

  HostParts parts_of(Host& host, Process& process) {
    return {process, network, coord_, times_, host.medium, host.index, &host.positions};
  }

  void start_servers() {
    init_cluster(coord_, model::ClusterUuid::draw(scheduler.random()));
    for (const char* name : {"m1", "m2", "m3"}) {
      auto& host = md_hosts_.emplace_back(scheduler, name);
      mdservers_.emplace_back(parts_of(host, host.partd));
    }
    for (size_t i = 0; i < servers_; i++) {
      auto& host = hosts_.emplace_back(scheduler, "p" + std::to_string(i));
      partd::Config config;
      config.rack = "rack" + std::to_string(rack_of(host.id));
      config.engine.emplace().segment_bytes = 1 << 20;
      host.medium.faults().bytes_max = 1 << 30;
      host.partd_node = std::make_unique<PartdNode>(
          parts_of(host, host.partd), std::move(config),
          [this, &host](const base::Error& error) { failure_ = host.id.name + " exited: " + error.text; });
      host.push_node = std::make_unique<PushNode>(parts_of(host, host.push));
    }
    for (auto& host : hosts_) wait(30s, host.id.name + " to start", [&] { return host.partd_node->serving(); });
    report("started the servers");
  }

  void create_tables(client::Rebalancer& cluster, client::MdClient& metadata) {
    const auto servers = checked(cluster.servers());
    const char* placement = std::getenv("PLACEMENT");
    if (placement == nullptr)
      placement = std::getenv("SERVERS") == nullptr && scheduler.random().chance(0.5) ? "copysets" : "spread";
    for (size_t table = 0; table < tables_; table++) {
      model::ops::CreateTable create;
      create.name = table_name(table);
      create.table = model::TableUuid::draw(scheduler.random());
      create.replication = table == 0 ? model::Replication::push : model::Replication::quorum;
      create.options["placement"] = placement;
      const route::Policy policy{.placement = route::placement_named(placement), .seed = scheduler.random().u64()};
      const auto rows = checked(route::place_new_table(servers, table_size_, policy));
      for (size_t i = 0; i < table_size_; i++) {
        auto& partition = create.partitions.emplace_back();
        partition.id = model::PartitionId::draw(scheduler.random());
        partition.interval = {first_key(i), first_key((i + 1) % table_size_)};
        for (const auto& id : rows[i])
          partition.assignments.push_back({id, model::AssignmentId::draw(scheduler.random())});
      }
      client::ChangeSpec change;
      change.table = create.name;
      change.operations.emplace_back(std::move(create));
      metadata.change(std::move(change), 30s, expect_success<model::MdChangeReply>("create " + table_name(table)));
    }
    wait(40s, "the tables", [this] { return pending_ == 0; });
    report("created the tables");
  }

  void write_everywhere(client::Client& writer, const std::string& value) {
    for (size_t table = 0; table < tables_; table++)
      for (size_t i = 0; i < table_size_; i++)
        writer.put(table_name(table), key_after(first_key(i), value), value, {.timeout = 10s},
                   expect_success<model::WriteReply>("write " + value + " the loss"));
    wait(20s, "the writes", [this] { return pending_ == 0; });
    report("wrote to every partition");
  }

  // The rack's servers fall silent, without closing their connections.
  void lose_rack() {
    lost_rack_ = scheduler.random().below(racks_);
    for (auto& host : hosts_) {
      if (rack_of(host.id) != lost_rack_) continue;
      host.partd.pause(24h);
      host.push.pause(24h);
    }
  }

  void repair(client::Rebalancer& cluster) {
    route::Watch watch({.level = route::Level::repair, .dead_timeout = 100ms});
    for (const auto deadline = scheduler.now() + 60s;; scheduler.run_for(200ms)) {
      const route::Watch::Observed seen{scheduler.now(), checked(cluster.servers()), checked(cluster.maps())};
      size_t left = 0;
      for (const auto& map : seen.tables)
        for (const auto& p : map->partitions) left += is_repaired(p) ? 0 : 1;
      report(std::to_string(left) + " partitions need repair");
      if (left == 0) return;
      if (scheduler.now() > deadline) throw Violation(std::to_string(left) + " partitions are not repaired");
      for (const auto& effect : watch.step(seen)) {
        if (const auto* dead = std::get_if<route::Watch::MarkDead>(&effect))
          checked(cluster.edit_server(dead->server, [](coord::NodeInfo& info) { info.dead = info.timed_out = true; }));
        // Watch repeats a commit that fails.
        if (const auto* commit = std::get_if<route::Watch::Commit>(&effect))
          (void)cluster.commit(commit->table, {commit->goals});
      }
    }
  }

  bool is_repaired(const model::Partition& p) const {
    std::set<size_t> racks;
    for (const auto& assignment : p.assignments) racks.insert(rack_of(assignment.server));
    return !route::in_transition(p) && racks.size() == 3 && !racks.contains(lost_rack_);
  }

  void check_replicas(const model::Metadata& map) {
    for (const auto& p : map.partitions)
      for (const auto& assignment : p.assignments)
        for (const char* value : {"before", "after"}) {
          const auto key = key_after(p.interval.begin, value);
          wait(10s, "key " + key + " of " + map.name + " on " + assignment.server.name, [&] {
            const auto found = hosts_[number_of(assignment.server)].partd_node->engine()->readers().get(p.id, key);
            return found && *found && (*found)->value == value;
          });
        }
  }

  template <class Reply>
  client::Done<Reply> expect_success(const std::string& action) {
    pending_++;
    return [this, action](const base::Result<Reply>& reply) {
      pending_--;
      if (!reply) failure_ = "cannot " + action + ": " + to_string(reply.error());
    };
  }

  void wait(Duration limit, const std::string& what, const std::function<bool()>& done) {
    if (!loop_.run_for(limit, [&] { return !failure_.empty() || done(); }))
      throw Violation("timed out waiting for " + what);
    if (!failure_.empty()) throw Violation(failure_);
  }

  bool run_until(const std::function<bool()>& done, Instant deadline) override {
    while (!done() && scheduler.now() < deadline) scheduler.run_for(200us);
    return done();
  }

  void report(const std::string& step) const {
    if (std::getenv("SERVERS") == nullptr) return;
    rusage usage{};
    getrusage(RUSAGE_SELF, &usage);
    std::fprintf(stderr, "%6ld ms simulated, %4ld s of CPU, %5ld MiB, %9lu messages: %s\n",
                 base::to_ms(scheduler.now() - began_), usage.ru_utime.tv_sec + usage.ru_stime.tv_sec,
                 usage.ru_maxrss >> 10, network.messages(), step.c_str());
  }

  const size_t servers_ = drill::number_in_environment("SERVERS", 12);
  const size_t partitions_ = drill::number_in_environment("PARTITIONS", 60);
  const size_t racks_ = std::max<size_t>(4, (servers_ + 9) / 10);
  const size_t tables_ = std::max<size_t>(2, (partitions_ + 999) / 1000);
  const size_t table_size_ = (partitions_ + tables_ - 1) / tables_;
  const Instant began_ = scheduler.now();
  CoordService& coord_ = clusters.try_emplace(kUrl, scheduler).first->second;
  SimExecutor::Times times_;
  std::deque<Host> md_hosts_, hosts_;
  std::deque<MdserverNode> mdservers_;
  io::Loop loop_;
  daemon::GlobalFlags flags_;
  size_t lost_rack_ = 0, pending_ = 0;
  std::string failure_;
};

TEST(SimRacks, a_cluster_recovers_from_the_loss_of_a_rack) {
  if (std::getenv("SERVERS") != nullptr)
    EXPECT_EQ(RackWorld(drill::number_in_environment("SEED", 1)).run().violation, "");
  else
    run_seeds("rack_loss", narrow(10), [](uint64_t seed) { return RackWorld(seed).run(); });
}

}  // namespace
}  // namespace cantle::sim
