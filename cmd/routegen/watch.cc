// routegen watch: the I/O layer around route::Watch.
#include "cmd/routegen/logic/watch.h"

#include "cmd/routegen/commands.h"
#include "cmd/routegen/connection.h"
#include "lib/client/replica_choice.h"
#include "lib/common/base/log.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/common/io/held_signal.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/control/cluster/op_driver.h"

namespace cantle::routegen {
namespace {

using route::Watch;

constexpr base::Duration kIntervalMin = std::chrono::milliseconds(10), kIntervalMax = Watch::kGapMax / 2;
constexpr base::Duration kRepeatWarning = std::chrono::minutes(1);
constexpr base::Duration kMeasureEveryMin = std::chrono::seconds(1), kMeasureEveryMax = std::chrono::minutes(1);

struct WatchSettings {
  route::WatchOptions options;
  std::string level;
  base::Duration interval;
};

base::Result<WatchSettings> parse_settings(const WatchFlags& flags) {
  using route::Level;
  const std::map<std::string, Level> levels{
      {"off", Level::off}, {"repair", Level::repair}, {"steady", Level::steady}, {"lively", Level::lively}};
  route::WatchOptions options{.level = levels.at(flags.level)};
  TRY_ASSIGN(options.dead_timeout, daemon::parse_period("--dead-timeout", flags.dead_timeout));
  TRY_ASSIGN(options.hold_down, daemon::parse_period("--hold-down", flags.hold_down));
  TRY_ASSIGN(options.settle, daemon::parse_duration(flags.settle));
  TRY_ASSIGN(const auto interval, daemon::parse_duration(flags.interval));
  if (interval < kIntervalMin || interval > kIntervalMax)
    return base::fail(base::Code::usage, "--interval must be from 10ms to 30s");
  return WatchSettings{options, flags.level, interval};
}

class Watcher {
 public:
  Watcher(Connection& connection, const WatchSettings& settings) : c_(connection), settings_(settings) {}

  const std::string& role() const { return role_; }

  void collect(metrics::Scrape& scrape) const {
    scrape.add("cantle_coordination_connected", c_.session().session().connected());
    scrape.add("cantle_controller_active", role_ == "active");
    scrape.add("cantle_controller_rounds_total", rounds_);
    scrape.add("cantle_controller_failures_total", failures_);
    scrape.add("cantle_planned_moves_total", repair_moves_, {"repair"});
    scrape.add("cantle_planned_moves_total", rebalance_moves_, {"rebalance"});
    scrape.add("cantle_servers_marked_dead_total", marked_dead_);
  }

  void poll() {
    rounds_++;
    if (const auto done = run_once(); !done) {
      machine_.reset();  // servers may have been up while we could not see them
      warn(done.error().text);
    }
  }

 private:
  base::Status run_once() {
    TRY_ASSIGN(const bool active, hold_task());
    if (!active) return base::ok();
    Watch::Observed seen;
    TRY_ASSIGN(const auto names, c_.cluster->table_names());
    for (const auto& name : names) {
      if (auto map = c_.cluster->map(name)) {
        if ((*map)->replicas < client::kReplicasDefault) {
          TRY_ASSIGN(const auto record, client::read_replica_choice(c_.session(), c_.clients.layout(), name));
          if (record.choice == client::ReplicaChoice::automatic) seen.wanted_replicas[name] = client::kReplicasDefault;
        }
        seen.tables.push_back(std::move(*map));
      } else if (map.error().code != base::Code::no_such_table) {
        warn("table " + name + ": " + map.error().text);
        seen.complete = false;
      }
    }
    if (settings_.options.level != route::Level::off && c_.loop.refresh_now() >= measure_at_) {
      sizes_ = c_.sizes();
      measure_at_ = c_.loop.refresh_now() + std::clamp(settings_.options.settle, kMeasureEveryMin, kMeasureEveryMax);
    }
    seen.sizes = sizes_;
    seen.now = c_.loop.refresh_now();
    TRY_ASSIGN(seen.servers, c_.cluster->servers());
    if (!machine_ || machine_->options() != settings_.options) machine_.emplace(settings_.options);
    for (const auto& effect : machine_->step(seen)) {
      TRY_ASSIGN(const bool still_active, hold_task());
      if (!still_active || !machine_) break;
      if (const auto done = std::visit([&](const auto& e) { return perform(e); }, effect); !done)
        warn(done.error().text);
    }
    return base::ok();
  }

  // Whether this process is the active one. Takes the task if it is free.
  base::Result<bool> hold_task() {
    const auto path = c_.clients.layout().task(kWatchTask);
    TRY(c_.session().sync(path));
    auto stat = c_.session().exists(path);
    if (!stat && stat.error().code == base::Code::not_found) {
      machine_.reset();
      const auto made = c_.session().create(path, coord::task_text({client::this_process(), "", "watch"}),
                                            coord::CreateMode::ephemeral);
      if (!made && made.error().code != base::Code::exists) return base::fail(made.error());
      stat = c_.session().exists(path);
    }
    if (!stat) return base::fail(stat.error());
    const bool active = stat->ephemeral_owner == c_.session().session().session_id();
    // Tells zkctl status to report it if this task has no holder.
    if (active && role_ != "active")
      TRY(c_.session().set(c_.clients.layout().tasks(), coord::Lines().add("expected", kWatchTask).text(),
                           coord::kAnyVersion));
    if (const char* role = active ? "active" : "standby"; role_ != role) {
      role_ = role;
      base::log(base::Level::notice, role_, {{"level", settings_.level}});
    }
    return active;
  }

  base::Status edit(const char* event, const model::ServerId& id, void (*change)(coord::NodeInfo&)) {
    TRY(c_.cluster->edit_server(id, change));
    base::log(base::Level::notice, event, {{"server", id.name}});
    return base::ok();
  }
  base::Status perform(const Watch::MarkDead& e) {
    TRY(edit("marked-dead", e.server, [](coord::NodeInfo& info) {
      if (!info.dead) info.dead = info.timed_out = true;
    }));
    marked_dead_++;
    return base::ok();
  }
  base::Status perform(const Watch::Revive& e) {
    return edit("rejoined", e.server, [](coord::NodeInfo& info) {
      if (info.timed_out) info.dead = info.timed_out = false;
    });
  }
  base::Status perform(const Watch::Enlist& e) {
    return edit("reserve-promoted", e.server, [](coord::NodeInfo& info) { info.reserve = false; });
  }
  base::Status perform(const Watch::Commit& e) {
    auto txnseq = c_.cluster->commit(e.table, {e.goals});
    if (!txnseq) return base::fail(std::move(txnseq).error().wrap("table " + e.table));
    (e.repair ? repair_moves_ : rebalance_moves_) += e.moves;
    if (!e.relieves.name.empty())
      base::log(base::Level::warn, "relieving-full-server", {{"server", e.relieves.name}, {"table", e.table}});
    base::log(base::Level::notice, e.repair ? "repair" : "rebalance",
              {{"table", e.table}, {"moves", e.moves}, {"txnseq", txnseq->value}});
    return base::ok();
  }
  base::Status perform(const Watch::Warn& e) {
    warn(e.text);
    return base::ok();
  }

  void warn(const std::string& text) {
    failures_++;
    const auto now = c_.loop.now();
    std::erase_if(warned_, [&](const auto& entry) { return now - entry.second >= kRepeatWarning; });
    if (warned_.try_emplace(text, now).second) base::log(base::Level::warn, "watch", {{"problem", text}});
  }

  Connection& c_;
  const WatchSettings& settings_;  // changed by SIGHUP
  std::string role_ = "starting";
  std::optional<Watch> machine_;
  route::Sizes sizes_;
  base::Instant measure_at_;
  std::map<std::string, base::Instant> warned_;
  uint64_t rounds_ = 0, failures_ = 0, repair_moves_ = 0, rebalance_moves_ = 0, marked_dead_ = 0;
};

}  // namespace

base::Result<int> watch(const daemon::GlobalFlags& global, const WatchFlags& flags) {
  TRY_ASSIGN(auto settings, parse_settings(flags));
  TRY(daemon::adopt_token(global));
  const auto apply = [&]() -> base::Status {
    TRY_ASSIGN(settings, parse_settings(flags));
    return base::ok();
  };
  const auto reload = [&] {
    return daemon::reload_with_token(global, {"level", "dead-timeout", "hold-down", "settle", "interval"}, apply);
  };
  io::hold_signal(SIGHUP);
  daemon::await_addresses({}, flags.monitoring.listen);
  Connection c(global);
  TRY(c.open());
  Watcher watcher(c, settings);
  metrics::Endpoint endpoint(c.loop, "routegen", std::bind_front(&Watcher::collect, &watcher));
  TRY(endpoint.listen(flags.monitoring));
  std::function<void()> stopped;
  daemon::Supervisor life(c.loop, {.name = "routegen watch",
                                   .drain = [&](auto done) { stopped = std::move(done); },
                                   .reload = reload,
                                   .status = [&] { return watcher.role() + ", level " + settings.level; }});
  life.ready();
  while (!life.stopping()) {
    watcher.poll();
    c.loop.run_for(settings.interval, [&] { return life.stopping(); });
  }
  stopped();
  return daemon::kExitDone;
}

}  // namespace cantle::routegen
