// StepList: a plan under construction, with the sequences of steps that change one host.
#pragma once

#include "cmd/zkctl-site/deploy/logic/steps.h"

namespace cantle::deploy {

class StepList {
 public:
  explicit StepList(const State& state) : state_(state) {}

  void on(const HostState& host, const char* action, Words arguments = {});
  void local(const char* action, Words arguments = {}) { steps.push_back({0, action, std::move(arguments)}); }
  void zkctl(Words arguments) { local("zkctl", std::move(arguments)); }
  // If the last step fails, the host gets its previous files back.
  void blame(const HostState& host) { steps.back().tests.insert(host.number); }

  void install_zookeeper(const HostState& host);
  // `on_trial`: the previous files are kept until confirm_files().
  void install_files(const HostState& host, const Words& files, bool on_trial);
  void confirm_files(const HostState& host);
  void stop_broken(const HostState& host);
  // "launch" or "start". False: no unit needed it.
  bool start(const HostState& host, UnitKind kind, const char* action);
  // For the servers that became ready, but that the cluster lists as down. False: there are none.
  bool restart_unregistered(const HostState& host);
  void await_servers(const HostState& host);
  void await_turn(const HostState& host);
  void restart(const HostState& host, const std::set<std::string>& parts);

  std::vector<Step> steps;

 private:
  const State& state_;
  std::map<size_t, bool> on_trial_;  // overrides the facts
};

}  // namespace cantle::deploy
