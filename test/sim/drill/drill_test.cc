// The operator drill (test/drill) on simulated clusters. Backups and mirror directories are real files.
//
// It runs the production mdserver and the main() of partc, zkctl and splitter. With TRACE=1, SERVER_LOGS=1 adds the
// servers' logs.
#include <absl/strings/str_split.h>
#include <gtest/gtest.h>

#include "cmd/partd/monitoring/job_reports.h"
#include "cmd/partd/service.h"
#include "test/drill/runner.h"
#include "test/sim/daemons.h"
#include "test/sim/drill/mdserver_node.h"
#include "test/sim/drill/sim_program.h"
#include "test/sim/seeds.h"

namespace cantle::sim {

using namespace drill;

namespace {

struct DrillMachine {
  DrillMachine(Scheduler& scheduler, const std::string& id)
      : process(scheduler, id, id.starts_with('m') ? "mdserver" : "partd"), medium(scheduler, id) {}
  Process process;
  Medium medium;
  Medium::Image copied_files;
  store::MemIndexFiles index, copied_index;
  std::shared_ptr<void> node;
  std::optional<partd::JobReports> jobs;
};

struct DrillParts {
  explicit DrillParts(uint64_t seed) : scheduler(seed) {}
  Scheduler scheduler;
  Network network{scheduler};
  ClusterUser::Clusters clusters;
};

class DrillWorld final : public drill::World, DrillParts, ClusterUser {
 public:
  explicit DrillWorld(uint64_t seed) : DrillParts(seed), ClusterUser(scheduler, network, clusters, "clients") {
    SimProgram::take_over_system(process_);
    context_of(loop_) = context();
    scheduler.set_tracing(false);  // TRACE=1 prints the action log instead
    if (scheduler.random().chance(0.3)) network.faults().slow = 0.01;
    for (const Site site : {0, 1})
      clusters.try_emplace(url(site), scheduler).first->second.faults().close_at_death = scheduler.random().chance(0.9);
  }

  io::Loop& loop() override { return loop_; }
  bool has_real_files() const override { return false; }
  uint64_t finish() override { return scheduler.trace_hash(); }

  daemon::GlobalFlags client_flags(Site site) override {
    daemon::GlobalFlags flags;
    flags.coord = url(site);
    flags.cluster = "c";
    return flags;
  }

  std::shared_ptr<Program> start(const Command& command) override {
    auto started = std::make_shared<SimProgram>(scheduler, network, clusters, "t" + std::to_string(programs_.size()));
    started->fault = command.fault;
    started->start(absl::StrSplit(
        command.line + " --config /dev/null --log-level panic --cluster c --coord " + url(command.site), ' '));
    programs_.push_back(started);
    running_.push_back(started.get());
    return started;
  }

  std::string host_name(size_t host) const override { return "db" + std::to_string(host + 1); }
  void silence_server(Site, const std::string& id) override { machines_.at(id).process.pause(24h); }

  void start_server(Site site, size_t host, const std::string& id) override {
    auto& machine = machines_.try_emplace(id, scheduler, id).first->second;
    machine.process.restart();
    network.set_speed(id, link_speed_);
    machine.process.on_log([this, id](std::string_view event, Process::LogFields fields) {
      if (!server_logs_) return;
      auto line = id + " " + std::string(event);
      for (const auto& field : fields) line.append(" ").append(field.key).append("=").append(field.value);
      drill::log(loop_.wall_ms(), line);
    });
    const HostParts parts{machine.process, network, clusters.at(url(site)), times_, machine.medium, machine.index};
    // The simulated network routes by port alone.
    auto advertised = network.address_of(machine.process.name());
    advertised.replace(0, advertised.find(':'), host_name(host));
    if (id.starts_with('m')) {
      machine.node = std::make_shared<MdserverNode>(parts, advertised);
      return;
    }
    partd::Config config;
    config.rack = id;
    config.own.advertise = advertised;
    config.engine.emplace().segment_bytes = 512 << 10;  // holds a full batch of a restore
    config.engine->overlay_bytes = config.engine->reserve_bytes = 256 << 10;
    config.engine->retention_bytes = 64 << 20;
    const auto node = std::make_shared<PartdNode>(
        parts, std::move(config), [this, id](const base::Error& error) { failure_ = id + " exited: " + error.text; });
    machine.node = node;
    if (!machine.process.alive()) return;
    auto& service = node->service();
    machine.jobs.emplace(loop_, *service.session(), service.layout()).start(service.server(), false);
  }

  void kill_server(const std::string& id) override {
    machines_.at(id).process.kill();
    machines_.at(id).jobs.reset();
    machines_.at(id).node.reset();
  }
  void copy_data(const std::string& id) override {
    auto& machine = machines_.at(id);
    machine.copied_files = machine.medium.image();
    machine.copied_index = machine.index;
  }
  void restore_copy(const std::string& id) override {
    auto& machine = machines_.at(id);
    machine.medium.restore(machine.copied_files);
    machine.index = machine.copied_index;
  }

  void set_sync_time(const std::string& id, Duration time) override { machines_.at(id).process.set_sync_time(time); }
  bool set_link_rate(uint64_t mbit) override {
    link_speed_ = {mbit, mbit == 0 ? 0ms : scheduler.between(0ms, 10ms)};
    for (const auto& [id, machine] : machines_) network.set_speed(id, link_speed_);
    return true;
  }

 private:
  static std::string url(Site site) { return "file:///" + kSiteNames[site]; }

  bool run_until(const std::function<bool()>& done, Instant deadline) override {
    while (!done()) {
      if (!failure_.empty()) throw Violation(std::exchange(failure_, ""));
      if (scheduler.now() >= deadline) return false;
      scheduler.run_for(1ms);
      for (auto* command : running_) command->resume_if_ready();
      std::erase_if(running_, [](SimProgram* command) { return command->exit_status().has_value(); });
    }
    return true;
  }

  const bool server_logs_ = std::getenv("SERVER_LOGS") != nullptr;
  SimExecutor::Times times_;
  LinkSpeed link_speed_;
  io::Loop loop_;
  std::map<std::string, DrillMachine> machines_;
  std::vector<std::shared_ptr<SimProgram>> programs_;
  std::vector<SimProgram*> running_;
  std::string failure_;
};

std::unique_ptr<drill::World> make_drill_world(uint64_t seed) { return std::make_unique<DrillWorld>(seed); }

const Simulation drill_simulation("drill", [](uint64_t seed) {
  return Verdict{.violation = Runner(make_drill_world).run(seed).violation};
});

TEST(SimDrill, commands_report_every_loss_and_claim_only_what_is_true) {
  const Runner runner(make_drill_world);
  run_seeds("drill", narrow(10), [&](uint64_t seed) {
    const auto outcome = runner.run(seed);
    std::fputs(outcome.log.c_str(), stderr);
    return Verdict{outcome.trace_hash, 0, outcome.violation};
  });
  EXPECT_TRUE(runner.report_counts());
}

}  // namespace
}  // namespace cantle::sim
