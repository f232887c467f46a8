#include "cmd/zkctl-site/deploy/remote.h"

#include <absl/strings/escaping.h>
#include <absl/strings/str_replace.h>
#include <absl/strings/str_split.h>

#include <cstdlib>
#include <utility>

#include "cmd/zkctl-site/deploy/host_script.h"
#include "lib/common/daemon/exit.h"

namespace cantle::deploy {
namespace {

constexpr base::Duration kReportingTime = std::chrono::seconds(30);  // for a command to report its own timeout
constexpr int kExitTimedOut = 124, kExitSshFailed = 255;

std::string shell_words(const Words& words) {
  std::string text;
  for (const auto& word : words) text += " '" + absl::StrReplaceAll(word, {{"'", "'\\''"}}) + "'";
  return text;
}

// The script ends with a null byte, so that a truncated one never runs.
std::string login_command(base::Duration timeout) {
  return R"(sh -c '[ $(id -u) = 0 ] || set -- sudo -n "$@"; exec "$@"' sh timeout )" +
         std::to_string(timeout / std::chrono::seconds(1)) +
         R"( flock -o /run/cantle-deploy.lock bash -c 'IFS= read -rd "" script && eval "$script"')";
}

}  // namespace

base::Result<std::string> Remote::call(const zkctl::setup::Host& host, const std::string& function,
                                       const Words& arguments, Variables variables, std::string_view input) const {
  variables["number"] = {std::to_string(host.number)};
  variables["address"] = {host.address};
  variables["owner"] = {owner};
  variables["lease_seconds"] = {std::to_string(2 * (timeout + kReportingTime) / std::chrono::seconds(1))};
  variables["directories"] = {zkctl::setup::kDefaultDisk + ("/m" + std::to_string(host.number))};
  for (const auto& server : host.layout.servers) variables["directories"].push_back(server.directory(host.number));
  std::string script;
  for (const auto& [name, values] : variables) script += name + "=(" + shell_words(values) + ")\n";
  script.append(host_script()).append(function + shell_words(arguments)).append(1, '\0').append(input);
  Words command{"ssh", "-T"};
  auto options = ssh_options;  // ssh uses the first value of each
  options.insert(options.end(), {"BatchMode=yes", "ConnectTimeout=10", "ServerAliveInterval=10"});
  for (const auto& option : options) command.insert(command.end(), {"-o", option});
  command.insert(command.end(), {"--", host.address, login_command(timeout)});
  TRY_ASSIGN(auto result, run_process(std::move(command), script, timeout + kReportingTime));
  if (result.status == 0) return std::move(result.output);
  if (result.status == kExitTimedOut)
    return base::fail(base::Code::cancelled,
                      "timed out (" + result.message + "); check the host's journal, or raise --timeout");
  return base::fail(result.status == kExitSshFailed ? base::Code::unavailable : base::Code::io_error, result.message);
}

base::Result<std::map<std::string, std::string>> Remote::fetch(const zkctl::setup::Host& host,
                                                               const std::string& function,
                                                               const Words& arguments) const {
  auto output = call(host, function, arguments, {});
  if (!output) return base::fail(std::move(output).error().wrap(host.address));
  std::map<std::string, std::string> files;
  for (const auto line : absl::StrSplit(*output, '\n')) {
    const size_t space = line.rfind(' ');
    std::string name(line.substr(0, space)), text;
    if (space != line.npos && name.find('/') == name.npos && absl::Base64Unescape(line.substr(space + 1), &text))
      files[name] = std::move(text);
  }
  return files;
}

base::Result<Exit> Remote::run_zkctl(Words arguments, base::Duration limit) const {
  arguments.insert(arguments.begin(),
                   {zkctl_path, "--config", admin_config, "--output=tsv", "--json=false", "--log-level=error"});
  return run_process(std::move(arguments), "", limit + kReportingTime);
}

base::Result<std::vector<Words>> Remote::query(const Words& arguments) const {
  TRY_ASSIGN(const auto result, run_zkctl(arguments, timeout));
  if (result.status == daemon::kExitNotThere) return base::fail(base::Code::not_found, result.message);
  if (result.status == daemon::kExitConfig) return base::fail(base::Code::identity, result.message);
  if (result.status != 0) return base::fail(base::Code::unavailable, result.message);
  std::vector<Words> rows;
  for (const auto line : absl::StrSplit(result.output, '\n', absl::SkipEmpty()))
    rows.push_back(absl::StrSplit(line, '\t'));
  return rows;
}

base::Result<std::map<size_t, std::string>> Remote::ensemble() const {
  constexpr std::string_view kPrefix = "server.";
  TRY_ASSIGN(const auto lines, query({"cat", "/zookeeper/config"}));
  std::map<size_t, std::string> members;
  for (const auto& line : lines)
    if (line[0].starts_with(kPrefix)) members[std::strtoul(line[0].c_str() + kPrefix.size(), nullptr, 10)] = line[0];
  if (members.empty()) return base::fail(base::Code::unavailable, "ZooKeeper lists no members in /zookeeper/config");
  return members;
}

}  // namespace cantle::deploy
