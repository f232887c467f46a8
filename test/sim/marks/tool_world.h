// ToolWorld: runs production partc commands against bank clusters that get bursts of every fault of QuorumWorld.
//
// The commands keep their files in a real directory, so a kill never interrupts a file operation.
#pragma once

#include <gtest/gtest.h>
#include <unistd.h>

#include <deque>
#include <exception>
#include <filesystem>

#include "lib/common/base/check.h"
#include "lib/control/partc/tool.h"
#include "test/sim/io/context.h"
#include "test/sim/marks/bank_cluster.h"

namespace cantle::sim {

class ToolWorld : public ToolHost {
 public:
  ToolWorld(const ToolWorld&) = delete;
  ToolWorld& operator=(const ToolWorld&) = delete;

 protected:
  // The commands sync a file for each mark, which is fastest in memory.
  ToolWorld(uint64_t seed, uint16_t clusters)
      : path_((access("/dev/shm", W_OK) == 0 ? "/dev/shm/" : testing::TempDir()) + "cantle-sim-XXXXXX") {
    CHECK(mkdtemp(path_.data()) != nullptr);
    for (uint16_t i = 0; i < clusters; i++) sites_.emplace_back(seed, i);
  }
  ~ToolWorld() override {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }

  static std::string coord_url(size_t site) { return "file:///" + std::to_string(site); }
  QuorumWorld& first() { return sites_.front().world; }
  Instant now() { return std::max(first().scheduler.now(), sites_.back().world.scheduler.now()); }
  bool violated() {
    return std::ranges::any_of(sites_, [](BankCluster& site) { return !site.world.violated().empty(); });
  }

  void start_faults() { toggle_at_ = now() + 1s; }
  bool has_faults() const { return toggle_at_.has_value(); }
  // Stops the clients and the faults, and runs the final checks of each cluster.
  void calm_down() {
    toggle_at_.reset();
    for (auto& site : sites_) site.writing = false;
    advance(now() + 2s);
    for (auto& site : sites_) site.world.finish();
  }

  // The worlds run in step, at most a millisecond apart.
  void advance(Instant until) {
    for (auto next = now(); next < until && !violated();) {
      if (toggle_at_ && next >= *toggle_at_) toggle_faults();
      next = next + 1ms;
      for (auto& site : sites_) site.world.scheduler.run_until(next);
    }
  }

  // Kills the command after `lifetime`.
  base::Status run_tool(const daemon::GlobalFlags& flags, Duration lifetime,
                        const std::function<base::Status(partc::Tool&)>& command) {
    kill_at_ = now() + lifetime;
    for (auto& site : sites_) site.tool.restart();
    io::Loop loop;
    context_of(loop) = {&sites_.front().tool, &first().network, {}, this};
    partc::Tool tool(flags, loop);
    base::Status status = base::ok();
    try {
      status = command(tool);
    } catch (const Killed&) {
      status = base::fail(base::Code::cancelled, "killed");
    }
    kill_tool();
    return status;
  }

  std::deque<BankCluster> sites_;
  std::string path_;

 private:
  struct Killed {};

  // Under constant faults, a command would rarely finish its first copy.
  void toggle_faults() {
    const bool start = !first().striking();
    for (auto& site : sites_) start ? site.world.run_faults() : site.world.stop_faults();
    toggle_at_ = now() + first().scheduler.between(1s, start ? 2s : 4s);
  }
  void kill_tool() {
    for (auto& site : sites_) site.tool.kill();
  }

  bool run_until(const std::function<bool()>& done, Instant deadline) override {
    while (!done()) {
      if (now() >= kill_at_ || violated()) {
        kill_tool();
        if (std::uncaught_exceptions() > 0) return false;  // a destructor of the killed command is waiting
        throw Killed();
      }
      if (sites_.front().tool.now() >= deadline) return false;
      advance(now() + 1ms);
    }
    return true;
  }
  LoopContext route(uint16_t port) override {
    auto& site = sites_.at(port / BankCluster::kPorts);
    return {&site.tool, &site.world.network};
  }
  std::unique_ptr<coord::Session> open_coordination(const std::string& url) override {
    auto& site = sites_.at(url == coord_url(0) ? 0 : 1);
    return site.world.coord.open(site.tool);
  }

  Instant kill_at_{};
  std::optional<Instant> toggle_at_;  // none once the faults have ended
};

}  // namespace cantle::sim
