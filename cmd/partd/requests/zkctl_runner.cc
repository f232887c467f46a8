#include "cmd/partd/requests/zkctl_runner.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <sstream>

#include "lib/client/json/fields.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"

namespace cantle::partd {
namespace {

constexpr base::Duration kChildPollEvery = std::chrono::milliseconds(5);

// With --json, an error is a line of JSON on stderr. The other lines are warnings, which go to the server's log.
base::Status zkctl_outcome(int exit_status, const std::string& output) {
  base::Error error(base::Code::outcome_unknown,
                    "zkctl ended with status " + std::to_string(exit_status) + "; see the server's log");
  std::istringstream lines(output);
  for (std::string line; std::getline(lines, line);) {
    const auto fields = client::parse_json_fields(line);
    if (exit_status != 0 && fields && fields->contains("code") && fields->contains("error"))
      error = {base::code_from_name(fields->at("code").text), fields->at("error").text};
    else
      base::log(base::Level::warn, "zkctl-output", {{"line", line}});
  }
  return exit_status == 0 ? base::ok() : base::fail(std::move(error));
}

}  // namespace

std::vector<std::string> zkctl_command(const daemon::GlobalFlags& flags) {
  std::error_code ignored;  // starting the child then fails, with the path in the error
  const auto directory = std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path();
  const auto& tls = flags.tls;
  const char* implied_mode = tls.ca.empty() && tls.cert.empty() && tls.key.empty() ? "off" : "require";
  std::vector<std::string> words{directory / "zkctl", "--json"};
  const auto add = [&](const char* flag, const std::string& value) { words.insert(words.end(), {flag, value}); };
  // The configuration file may have been edited since the server read it. Empty values override the environment.
  add("--config", "/dev/null");
  add("--log-level", "warn");
  add("--coord", flags.coord);
  add("--cluster", flags.cluster);
  add("--coord-auth-file", flags.coord_auth_file);
  add("--token-file", flags.token_file);
  add("--audit-log", flags.audit_log);
  add("--tls-mode", tls.mode.empty() ? implied_mode : tls.mode);
  add("--tls-ca", tls.ca);
  add("--tls-cert", tls.cert);
  add("--tls-key", tls.key);
  return words;
}

void ZkctlRunner::run(Job job) {
  if (waiting_.size() == kWaitingMax)
    return job.done(base::fail(base::Code::overloaded, "too many table changes are waiting on this server (limit " +
                                                           std::to_string(kWaitingMax) + "); retry later"));
  waiting_.push_back(std::move(job));
  if (!timer_.active()) timer_.start({}, kChildPollEvery);
}

void ZkctlRunner::poll() {
  running_.remove_if([this](Running& running) {
    const auto result = check(running);
    if (result) running.job.done(*result);
    return result.has_value();
  });
  std::erase_if(waiting_, [this](const Job& job) {
    if (loop_.now() < job.deadline) return false;
    job.done(base::fail(base::Code::overloaded, "timed out while waiting for other table changes; retry later"));
    return true;
  });
  // Only one per turn, because starting a program delays the loop a little.
  if (!waiting_.empty() && running_.size() < kRunningMax) {
    auto& running = running_.emplace_back();
    running.job = std::move(waiting_.front());
    waiting_.pop_front();
    if (const auto started = start(running); !started) {
      running.job.done(started);
      running_.pop_back();
    }
  }
  if (waiting_.empty() && running_.empty()) timer_.stop();
}

base::Status ZkctlRunner::start(Running& running) {
  auto command = running.job.command(running.job.deadline - loop_.now());
  if (command.empty()) return base::fail(base::Code::cancelled, "the request was abandoned");
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0)
    return base::fail(base::Code::unavailable, base::errno_error("cannot create a pipe for zkctl", errno).text);
  running.stderr_pipe.reset(ends[0]);
  ::fcntl(ends[0], F_SETFL, O_NONBLOCK);
  const auto started = running.child.start_isolated(std::move(command), ends[1]);
  ::close(ends[1]);
  if (started) return base::ok();
  return base::fail(base::Code::unavailable, started.error().text + "; check that zkctl is installed next to partd");
}

// Empty while the child runs.
std::optional<base::Status> ZkctlRunner::check(Running& running) {
  const bool late = loop_.now() >= running.job.deadline;
  if (late) ::kill(running.child.pid(), SIGKILL);
  const auto ended = running.child.poll();
  std::array<char, 4096> buffer{};
  for (size_t total = 0; total < kOutputMax; total += buffer.size()) {
    const auto size = ::read(running.stderr_pipe.get(), buffer.data(), buffer.size());
    if (size <= 0) break;
    running.output.append(buffer.data(), static_cast<size_t>(size));
  }
  if (running.output.size() > kOutputMax) running.output.erase(0, running.output.size() - kOutputMax);
  if (!ended) return base::fail(base::Code::outcome_unknown, ended.error().text);
  const auto status = *ended;
  if (!status) return std::nullopt;
  if (late && *status == 128 + SIGKILL)
    return base::fail(base::Code::outcome_unknown, "zkctl did not finish in time; check zkctl status and retry");
  return zkctl_outcome(*status, running.output);
}

}  // namespace cantle::partd
