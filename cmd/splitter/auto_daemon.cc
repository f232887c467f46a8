#include "cmd/splitter/auto_daemon.h"

#include <csignal>

#include "cmd/splitter/group.h"
#include "cmd/splitter/logic/auto_split.h"
#include "cmd/splitter/neighbours.h"
#include "cmd/splitter/wave.h"
#include "lib/common/base/log.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/common/io/signal.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/control/cluster/op_driver.h"
#include "lib/control/cluster/sizes.h"
#include "lib/control/route/sizing.h"

namespace cantle::splitter {
namespace {

namespace auto_split = proto::auto_split;

constexpr std::string_view kAutoTask = "splitter-auto";
constexpr base::Duration kIntervalMin = std::chrono::milliseconds(100);
constexpr base::Duration kMeasureTimeout = std::chrono::seconds(3);
constexpr base::Duration kAutoWaveLimit = std::chrono::seconds(30);
constexpr const char* kMergeMoveLimit = "2m";

struct AutoCounters {
  uint64_t rounds = 0, failures = 0, splits = 0, merges = 0;
};

// One round for one table.
class TableRound {
 public:
  TableRound(Cluster& cluster, proto::AutoSplit& machine, AutoCounters& counters, std::string table)
      : cluster_(cluster), machine_(machine), counters_(counters), table_(std::move(table)) {}

  void run(const auto_split::Measured& measured) {
    feed(measured);
    if (cluster_.interrupted()) return;
    const auto results = run_wave(cluster_, table_, wave_, kAutoWaveLimit);
    for (size_t i = 0; i < results.size(); i++)
      if (!results[i]) failed(subjects_[i], results[i].error());
  }

 private:
  void feed(const auto_split::Input& input) {
    for (const auto& effect : machine_.step(input))
      if (!cluster_.interrupted()) std::visit([this](const auto& e) { perform(e); }, effect);
  }

  void failed(const model::PartitionId& partition, const base::Error& error) {
    if (error.code != base::Code::cancelled) counters_.failures++;  // cancelled: the metadata servers finish it
    feed(auto_split::Failed{cluster_.loop().now(), partition, error.text});
  }

  void perform(const auto_split::Split& e) {
    counters_.splits++;
    SplitFlags flags;
    flags.table = table_;
    flags.partition = to_string(e.partition);
    const auto made = make_plan(cluster_, flags);
    if (!made) return failed(e.partition, made.error());
    base::log(base::Level::notice, "auto-split",
              {{"table", table_}, {"partition", flags.partition}, {"bytes", e.bytes}, {"writes_per_s", e.writes}});
    wave_.emplace_back(made->plan.split);
    subjects_.push_back(e.partition);
  }

  void perform(const auto_split::Merge& e) {
    counters_.merges++;
    const auto made = prepare(e);
    if (!made) return failed(e.low, made.error());
    base::log(base::Level::notice, "auto-merge",
              {{"table", table_}, {"low", to_string(e.low)}, {"high", to_string(e.high)}});
    if (made->moves.empty()) {
      wave_.emplace_back(made->merge);
      subjects_.push_back(e.low);
    } else if (const auto merged = move_and_merge(e, *made); !merged) {
      failed(e.low, merged.error());
    }
  }

  void perform(const auto_split::Warn& e) {
    base::log(base::Level::warn, "auto-skipped",
              {{"table", table_}, {"partition", to_string(e.partition)}, {"reason", e.reason}});
  }

  base::Result<MergePlan> prepare(const auto_split::Merge& e) {
    MergeFlags flags;
    flags.table = table_;
    flags.low = to_string(e.low);
    flags.high = to_string(e.high);
    return make_merge(cluster_, flags);
  }

  // The merge does not wait for the wave, because a rebalance might undo the moves.
  base::Status move_and_merge(const auto_split::Merge& e, const MergePlan& plan) {
    TRY(move_replicas(cluster_, table_, plan.moved, plan.servers, {.timeout = kMergeMoveLimit}));
    TRY_ASSIGN(const auto moved, prepare(e));
    if (!moved.moves.empty())
      return base::fail(base::Code::conflict, "replicas still have to move: " + to_string(moved.moves));
    return run_wave(cluster_, table_, {moved.merge}, kAutoWaveLimit).front();
  }

  Cluster& cluster_;
  proto::AutoSplit& machine_;
  AutoCounters& counters_;
  std::string table_;
  std::vector<model::Operation> wave_;
  std::vector<model::PartitionId> subjects_;  // one for each operation
};

class AutoDaemon {
 public:
  explicit AutoDaemon(Cluster& cluster) : cluster_(cluster) {}

  void round() {
    counters_.rounds++;
    const auto active = hold_task();
    if (!active) counters_.failures++;
    if (!active || !*active) {
      machines_.clear();
      return active ? report(base::Level::notice, "standby") : report(base::Level::warn, active.error().text);
    }
    if (!state_.starts_with("active")) report(base::Level::notice, "active");
    const auto done = visit_tables();
    if (!done) counters_.failures++;
    done ? report(base::Level::notice, "active") : report(base::Level::warn, "active; " + done.error().text);
  }

  void collect(metrics::Scrape& scrape) const {
    scrape.add("cantle_coordination_connected", cluster_.coord().session().connected());
    scrape.add("cantle_controller_active", state_.starts_with("active"));
    scrape.add("cantle_controller_rounds_total", counters_.rounds);
    scrape.add("cantle_controller_failures_total", counters_.failures);
    scrape.add("cantle_auto_operations_total", counters_.splits, {"split"});
    scrape.add("cantle_auto_operations_total", counters_.merges, {"merge"});
  }

 private:
  using Loads = std::map<model::TableUuid, std::map<model::AssignmentId, auto_split::ReplicaLoad>>;

  // Two active daemons, as after an unnoticed session expiry, do no harm: each operation names what it expects.
  base::Result<bool> hold_task() {
    auto& session = cluster_.coord();
    const auto path = cluster_.layout().task(kAutoTask);
    const auto stat = session.exists(path);
    if (stat) return stat->ephemeral_owner == session.session().session_id();
    if (stat.error().code != base::Code::not_found) return base::fail(stat.error());
    const auto made = session.create(path, coord::task_text({client::this_process(), "", "splitter auto"}),
                                     coord::CreateMode::ephemeral);
    if (!made && made.error().code != base::Code::exists) return base::fail(made.error());
    return made.has_value();
  }

  // A table that cannot be read does not hold up the others.
  base::Status visit_tables() {
    TRY_ASSIGN(const auto tables, cluster_.tables());
    std::erase_if(machines_,
                  [&](const auto& entry) { return std::count(tables.begin(), tables.end(), entry.first) == 0; });
    TRY_ASSIGN(const auto servers, cluster_.partition_servers());
    const auto now = cluster_.loop().refresh_now();
    auto loads = measure();
    std::set<std::string> secondaries;
    base::Status status = base::ok();
    for (const auto& table : tables) {
      if (cluster_.interrupted()) break;
      if (secondaries.contains(table)) continue;
      auto maps = groups(cluster_).with(table);
      if (!maps) {
        if (maps.error().code != base::Code::no_such_table)
          status = base::fail(std::move(maps).error().wrap("table " + table));
        continue;
      }
      auto_split::Measured measured{now, maps->front(), loads[maps->front()->table], route::count_members(servers)};
      for (const auto& map : std::span(*maps).subspan(1)) {
        secondaries.insert(map->name);
        auto_split::add_secondary(measured, {now, map, loads[map->table]});
      }
      if (measured.map->name == table) TableRound(cluster_, machines_[table], counters_, table).run(measured);
    }
    return status;
  }

  Loads measure() {
    Loads loads;
    const auto statuses =
        client::read_statuses(cluster_.loop(), cluster_.servers(), cluster_.identity(), kMeasureTimeout);
    for (const auto& status : statuses)
      for (const auto& table : status.tables)
        for (const auto& p : table.partitions)
          if (p.bytes && p.state == "serving") loads[table.uuid][p.assignment] = {*p.bytes, p.records, p.end.lsn};
    return loads;
  }

  void report(base::Level level, const std::string& state) {
    if (state == state_) return;
    state_ = state;
    base::log(level, "auto", {{"state", state}});
    daemon::notify_manager("STATUS=" + state);
  }

  Cluster& cluster_;
  std::map<std::string, proto::AutoSplit> machines_;
  std::string state_;
  AutoCounters counters_;
};

}  // namespace

base::Result<int> run_auto(const daemon::GlobalFlags& global, const AutoFlags& flags) {
  TRY_ASSIGN(const auto interval, daemon::parse_duration(flags.interval));
  if (interval < kIntervalMin) return base::fail(base::Code::usage, "--interval must be at least 100ms");
  daemon::await_addresses({}, flags.monitoring.listen);
  TRY(daemon::adopt_token(global));
  Cluster cluster(global);
  // The thresholds need no reload: they are table options, which every round reads again.
  const io::Signal hangup(cluster.loop(), SIGHUP, [&] {
    if (const auto status = daemon::reload_with_token(global, {}); !status)
      return base::log(base::Level::error, "reload-refused", {{"error", status.error().text}});
    base::log(base::Level::notice, "reloaded");
  });
  TRY(cluster.connect());
  const bool& stopped = cluster.interrupted();
  AutoDaemon splitter(cluster);
  metrics::Endpoint endpoint(cluster.loop(), "splitter", std::bind_front(&AutoDaemon::collect, &splitter));
  TRY(endpoint.listen(flags.monitoring));
  daemon::notify_manager("READY=1");
  while (!cluster.interrupted()) {
    splitter.round();
    cluster.loop().run_for(interval, [&] { return stopped; });
  }
  daemon::notify_manager("STOPPING=1");
  return daemon::kExitDone;
}

}  // namespace cantle::splitter
