#include "cmd/zkctl/deploy/command.h"

#include <absl/strings/str_join.h>

#include <filesystem>

#include "cmd/zkctl/deploy/executor.h"
#include "cmd/zkctl/deploy/logic/checks.h"
#include "cmd/zkctl/deploy/survey.h"
#include "lib/base/printable.h"
#include "lib/daemon/duration.h"
#include "lib/daemon/interrupt.h"

namespace cantle::deploy {
namespace {

// A round can reveal more work, such as the tables of a cluster that was down. The last one must find none.
constexpr int kRoundsMax = 4;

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
  Deployment(daemon::Format format, const DeployFlags& flags, const Remote& remote, const Payload& payload)
      : format_(format), flags_(flags), remote_(remote), payload_(payload), report_(format, payload.plan) {}

  base::Result<int> run() {
    daemon::set_interrupt_note("run the command again to finish");
    for (int round = 1;; ++round) {
      TRY_ASSIGN(const auto state, checked_state());
      const auto steps = plan_steps(state);
      if (steps.empty()) break;
      if (round == kRoundsMax)
        return base::fail(base::Code::conflict,
                          "still needed: " + report_.describe(steps[0]) + "; check the host's journal");
      for (size_t i = 0; i < steps.size(); ++i) report_.print(done_ + i + 1, "planned", steps[i]);
      if (const auto reason = downtime_reason(state, steps); !reason.empty() && !flags_.allow_downtime)
        return base::fail(daemon::unsafe(reason, "--allow-downtime"));
      if (flags_.dry_run) return daemon::kExitFindings;
      for (const auto& step : steps) TRY(take(state, step));
    }
    if (format_ == daemon::Format::table) daemon::print_line("all hosts are up to date");
    return daemon::kExitDone;
  }

 private:
  std::string progress() const {
    return done_ == 0 ? "no step is done" : "steps 1 to " + std::to_string(done_) + " are done";
  }

  base::Result<State> checked_state() const {
    daemon::set_interrupt_progress(progress());
    TRY_ASSIGN(auto state, survey(remote_, payload_));
    state.allow_downtime = flags_.allow_downtime;
    const auto problems = find_problems(state);
    if (problems.empty()) return state;
    for (const auto& problem : problems) daemon::print_error("zkctl", {base::Code::condition_failed, problem}, format_);
    return base::fail(base::Code::condition_failed,
                      "the checks failed, and " + progress() + "; fix the problems and run the command again");
  }

  base::Status take(const State& state, const Step& step) {
    daemon::set_interrupt_progress(progress());
    if (const auto status = perform(remote_, payload_, state, step); !status) {
      report_.print(done_ + 1, "failed", step);
      return base::fail(status.error().code, report_.describe(step) + ": " + status.error().text + "; " + progress() +
                                                 "; run the command again to finish");
    }
    report_.print(++done_, "done", step);
    return base::ok();
  }

  daemon::Format format_;
  const DeployFlags& flags_;
  const Remote& remote_;
  const Payload& payload_;
  StepReport report_;
  size_t done_ = 0;
};

}  // namespace

base::Result<int> run_deploy(zkctl::Tool& tool, const DeployFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  if (timeout < std::chrono::seconds(1)) return base::fail(base::Code::usage, "--timeout must be at least 1s");
  const zkctl::setup::Site site(flags.directory);
  if (!site.has("plan"))
    return base::fail(base::Code::not_found, site.path("plan") + " does not exist; create the site with zkctl setup");
  TRY_ASSIGN(const auto lock, site.lock());
  TRY_ASSIGN(const auto payload, Payload::load(site, flags.package));
  std::error_code error;
  const auto program = std::filesystem::read_symlink("/proc/self/exe", error);
  if (error) return base::fail(base::errno_error("cannot read /proc/self/exe", error.value()));
  const Remote remote{program, site.path("admin.conf"), flags.ssh_options, timeout};
  return Deployment(tool.format(), flags, remote, payload).run();
}

}  // namespace cantle::deploy
