#include "cmd/zkctl-site/deploy/command.h"

#include <absl/strings/str_join.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <thread>

#include "cmd/zkctl-site/deploy/executor.h"
#include "cmd/zkctl-site/deploy/logic/checks.h"
#include "cmd/zkctl-site/deploy/logic/recovery.h"
#include "cmd/zkctl-site/deploy/lost_site.h"
#include "cmd/zkctl-site/deploy/survey.h"
#include "cmd/zkctl-site/setup/history.h"
#include "cmd/zkctl-site/setup/host_files.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/daemon/text_input.h"

namespace cantle::deploy {
namespace {

// Prints on stderr something that the user must know, although the command succeeds.
void print_note(daemon::Format format, const std::string& text) {
  if (format == daemon::Format::json)
    return daemon::print_error("zkctl", {base::Code::exists, "note: " + text}, format);
  std::fprintf(stderr, "zkctl: note: %s\n", base::printable(text).c_str());
}

using zkctl::setup::Site;

constexpr const char* kRebuildWarning =
    "ZooKeeper has lost its majority. The cluster can be rebuilt from the remaining hosts, without the writes that "
    "only the lost hosts had; first read Recover from the loss of most hosts in cantle-install(7)";
constexpr const char* kPlaintextWarning =
    "with zk://, ZooKeeper's password and the metadata cross the network in clear text; give ZooKeeper a TLS port and "
    "run zkctl setup DIRECTORY --coord zks://HOST:PORT,...";
constexpr auto kZooKeeperNoticeTime = std::chrono::seconds(5);  // twice its tickTime times syncLimit

// Prints each step as it happens, so that the output is complete even if zkctl is killed.
class StepReport {
 public:
  StepReport(daemon::Format format, const zkctl::setup::Plan& plan)
      : format_(format), plan_(plan), rows_(format, {"step", "state", "host", "action", "arguments"}) {}

  std::string describe(const Step& step) const { return (step.host == 0 ? "" : host(step) + ": ") + step.text(); }

  void print(size_t number, const char* state, const Step& step) {
    if (format_ == daemon::Format::table)
      daemon::print_line(state + (" " + std::to_string(number)) + "  " + base::printable(describe(step)));
    else
      rows_.row({number, state, step.host == 0 ? daemon::Cell(daemon::Missing{}) : daemon::Cell(host(step)),
                 step.action, absl::StrJoin(step.arguments, " ")});
  }

 private:
  const std::string& host(const Step& step) const { return plan_.hosts[step.host - 1].address; }

  daemon::Format format_;
  const zkctl::setup::Plan& plan_;
  daemon::Printer rows_;
};

class Deployment {
 public:
  Deployment(daemon::Format format, const DeployFlags& flags, const Site& site, const Remote& remote)
      : format_(format), flags_(flags), site_(site), remote_(remote), report_(format, payload_.plan) {}

  base::Result<int> run() {
    TRY_ASSIGN(payload_, Payload::load(site_, flags_.package));
    if (payload_.plan.has_plaintext_foreign_ensemble() && !flags_.plaintext_zookeeper)
      return base::fail(daemon::unsafe(kPlaintextWarning, "--plaintext-zookeeper"));
    TRY(read_host_flags());
    daemon::set_interrupt_note("run the command again to finish");
    auto status = converge();
    for (const size_t host : claimed_) (void)remote_.call(payload_.plan.hosts[host - 1], "release", {}, {});
    return status;
  }

 private:
  base::Status read_host_flags() {
    options_.claim = flags_.dry_run ? "" : flags_.force ? "force" : "try";
    for (const auto& name : zkctl::split_list(flags_.skip)) {
      TRY_ASSIGN(const auto* host, payload_.plan.find_host(name));
      options_.skip.insert(host->number);
    }
    if (options_.skip.size() == payload_.plan.current_hosts().size())
      return base::fail(base::Code::usage, "--skip must leave at least one host");
    if (flags_.reset_zookeeper.empty()) return base::ok();
    TRY_ASSIGN(const auto* host, payload_.plan.find_host(flags_.reset_zookeeper));
    if (!payload_.plan.own_ensemble || !host->metadata || options_.skip.contains(host->number))
      return base::fail(base::Code::usage, "--reset-zookeeper needs a host that runs ZooKeeper and is not skipped");
    reset_zookeeper_ = host->number;
    return base::ok();
  }

  base::Result<int> converge() {
    for (int round = 1;; ++round) {
      TRY_ASSIGN(const auto state, checked_state());
      const auto steps = plan_steps(state);
      if (steps.empty()) break;
      if (round == kRoundsMax)
        return base::fail(base::Code::conflict,
                          "still needed: " + report_.describe(steps[0]) + "; check the host's journal");
      print_plan(steps);
      if (state.needs_rebuild() && !flags_.accept_loss)
        return base::fail(daemon::unsafe(kRebuildWarning, "--accept-loss"));
      if (const auto reason = downtime_reason(state, steps); !reason.empty() && !flags_.allow_downtime)
        return base::fail(daemon::unsafe(reason, "--allow-downtime"));
      if (flags_.dry_run) return daemon::kExitFindings;
      TRY(take_round(state, steps));
      if (!steps.back().changes_directory()) continue;
      TRY_ASSIGN(payload_, Payload::load(site_, flags_.package));
      TRY(zkctl::setup::forget_other_plans(site_));
      round = 0;
    }
    if (writable_) TRY(zkctl::setup::mark_deployed(site_));
    if (!flags_.recover_from.empty())
      advise("the hosts still trust the lost CA; give the applications their files from " + site_.path("apps") +
             ", then deploy again");
    if (format_ == daemon::Format::table)
      daemon::print_line(options_.skip.empty() ? "all hosts are up to date"
                                               : "all but the skipped hosts are up to date");
    return daemon::kExitDone;
  }

  std::string progress() const {
    return done_ == 0 ? "no step is done" : "steps 1 to " + std::to_string(done_) + " are done";
  }

  void advise(const std::string& text) {
    if (advice_.insert(text).second) print_note(format_, text);
  }

  void print_plan(const std::vector<Step>& steps) {
    for (size_t i = 0; i < steps.size(); ++i) report_.print(done_ + i + 1, "planned", steps[i]);
  }

  // Directly after the loss of its majority, a ZooKeeper server still answers, and the lost servers seem to run.
  base::Result<State> settled_survey() {
    auto state = survey(remote_, payload_, options_, claimed_);
    if (!state || !lacks_majority(*state) || !state->any_host("serving", "zookeeper")) return state;
    std::this_thread::sleep_for(kZooKeeperNoticeTime);
    return survey(remote_, payload_, options_, claimed_);
  }

  base::Result<State> read_state() {
    daemon::set_interrupt_progress(progress());
    TRY_ASSIGN(auto state, settled_survey());
    state.allow_downtime = flags_.allow_downtime;
    state.reset_zookeeper = reset_zookeeper_;
    state.plaintext_zookeeper = flags_.plaintext_zookeeper;
    if (read_only_ && state.tls_goal() != state.tls_stage)
      advise("the change of ZooKeeper's TLS settings waits until the directory is writable");
    if (read_only_ && (state.old_ca || state.old_passwords))
      advise("new secrets for the hosts wait until the directory is writable");
    // The applications need the new CA before the hosts use it.
    state.keeps_tls_stage = read_only_ || !flags_.recover_from.empty();
    if (state.keeps_tls_stage) state.old_ca = state.old_passwords = false;
    // A later conflict means that another deploy has taken over.
    state.force = done_ == 0 && (flags_.force || !flags_.recover_from.empty());
    if (!flags_.dry_run) options_.claim = "try";
    return state;
  }

  base::Result<State> checked_state() {
    TRY_ASSIGN(auto state, read_state());
    if (const auto problems = find_problems(state); !problems.empty()) {
      for (const auto& problem : problems)
        daemon::print_error("zkctl", {base::Code::condition_failed, problem}, format_);
      if (const auto text = partition_recovery_advice(state); !text.empty()) advise(text);
      const char* next = recovery_procedure(state).empty() ? "; fix the problems and run the command again" : "";
      return base::fail(base::Code::condition_failed, "the checks failed, and " + progress() + next);
    }
    for (const auto& text : find_advice(state)) advise(text);
    for (const auto& found : state.deployed_revisions()) payload_.revisions.adopt(found.second);
    state.revisions = payload_.revisions;
    if (writable_) TRY(zkctl::setup::write_revisions(site_, state.revisions));
    return state;
  }

  base::Status take_round(const State& state, const std::vector<Step>& steps) {
    if (writable_) TRY(zkctl::setup::forget_other_plans(site_));
    for (const auto& step : steps) {
      const auto status = take(state, step);
      if (status) continue;
      const auto text = status.error().text + "; " + progress() + "; ";
      return base::fail(status.error().code, text + handle_failure(state, step));
    }
    return base::ok();
  }

  // Returns what the operator should do next. Hosts may have been lost since `planned` was read.
  std::string handle_failure(const State& planned, const Step& failed) {
    const char* repeat = "run the command again to finish";
    if (failed.tests.empty() && !planned.has_established_host()) return repeat;
    const auto state = read_state();
    if (state && state->needs_rebuild() && !planned.needs_rebuild())
      return kRebuildWarning + std::string(", then pass --accept-loss");
    if (auto procedure = state ? recovery_procedure(*state) : ""; !procedure.empty()) return procedure;
    base::Result<bool> restored = false;
    if (!failed.tests.empty()) restored = state ? roll_back(*state, failed) : base::fail(state.error());
    if (!restored) return "the rollback failed too (" + restored.error().text + "); correct the cause and deploy again";
    if (*restored) return "the previous files are back; correct the new ones and deploy again";
    const auto advice = state ? partition_recovery_advice(*state) : "";
    return advice.empty() ? repeat : advice;
  }

  // False: no host had new files.
  base::Result<bool> roll_back(const State& before, const Step& failed) {
    const auto rollback = plan_rollback(before, failed);
    if (rollback.empty()) return false;
    print_plan(rollback);
    for (const auto& step : rollback) TRY(take(before, step));
    TRY_ASSIGN(const auto after, read_state());
    const auto restarts = plan_restarts(after, rollback);
    print_plan(restarts);
    for (const auto& step : restarts) TRY(take(after, step));
    return true;
  }

  base::Status take(const State& state, const Step& step) {
    daemon::set_interrupt_progress(progress());
    if (auto status = Executor(site_, remote_, payload_, state).perform(step); !status) {
      report_.print(done_ + 1, "failed", step);
      return base::fail(std::move(status).error().wrap(report_.describe(step)));
    }
    if (step.host == reset_zookeeper_ && (step.action == "join-zookeeper" || step.action == "begin-rebuild"))
      reset_zookeeper_ = 0;
    report_.print(++done_, "done", step);
    return base::ok();
  }

  daemon::Format format_;
  const DeployFlags& flags_;
  const Site& site_;
  const Remote& remote_;
  const bool read_only_ = ::access(site_.path("").c_str(), W_OK) != 0, writable_ = !read_only_ && !flags_.dry_run;
  Payload payload_;
  StepReport report_;
  SurveyOptions options_;
  std::set<size_t> claimed_;
  std::set<std::string> advice_;
  size_t reset_zookeeper_ = 0, done_ = 0;
};

// The directory's own lock excludes a second run, so a run can take over from a killed one at once.
base::Result<std::string> lease_owner(const Site& site) {
  TRY_ASSIGN(const auto directory, site.absolute_path());
  TRY_ASSIGN(const auto name, daemon::read_text("/proc/sys/kernel/hostname", 256));
  const auto machine = daemon::read_text("/etc/machine-id", 256).value_or("");
  return base::sha256_hex(machine).substr(0, 16) + " " +
         base::printable(directory + " on " + name.substr(0, name.find('\n')));
}

}  // namespace

base::Result<int> run_deploy(const daemon::GlobalFlags& global, const DeployFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  if (timeout < std::chrono::seconds(1)) return base::fail(base::Code::usage, "--timeout must be at least 1s");
  const Site site(flags.directory);
  if (!flags.recover_from.empty())
    TRY(site.make_directory(""));
  else if (!site.has("plan"))
    return base::fail(base::Code::not_found, site.path("plan") + " does not exist; create the site with zkctl setup");
  TRY_ASSIGN(const auto lock, site.lock());
  TRY_ASSIGN(const auto program, cli::sibling_program("zkctl"));
  TRY_ASSIGN(const auto owner, lease_owner(site));
  const Remote remote{program, site.path("admin.conf"), flags.ssh_options, timeout, owner};
  if (!flags.recover_from.empty()) TRY(zkctl::setup::recover_site(site, remote, flags.recover_from));
  TRY(zkctl::setup::relocate(site));
  return Deployment(global.format, flags, site, remote).run();
}

}  // namespace cantle::deploy
