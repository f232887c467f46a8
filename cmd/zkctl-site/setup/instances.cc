#include "cmd/zkctl-site/setup/instances.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_replace.h>

#include <cstdlib>

#include "lib/common/daemon/config_syntax.h"
#include "lib/common/io/address.h"
#include "lib/control/zkctl/command_line.h"

namespace cantle::zkctl::setup {
namespace {

constexpr size_t kMetricsPortStep = 100;  // the programs' usual metrics ports are only 10 apart

// A directory that is missing, as on a disk that is not mounted, keeps the unit from starting.
constexpr const char* kOtherDisk = R"(StateDirectory=
StateDirectory=cantle cantle-index
ReadWritePaths={disk}/%i
ExecStart=
ExecStart={program} run --id %i --data-dir {disk}/%i --socket %t/cantle/{program}-%i.sock {peer}-%i.sock

[Unit]
RequiresMountsFor={disk}
)";

std::string program_of(const std::string& unit) { return unit.substr(0, unit.find_first_of("@-")); }

const HostServer* server_of(const Host& host, const std::string& unit) {
  for (const auto& server : host.layout.servers)
    if (unit.ends_with("@" + server.id(host.number))) return &server;
  return nullptr;
}

size_t unit_port_offset(const Host& host, const std::string& unit) {
  if (const auto* server = server_of(host, unit)) return server->port_offset();
  return !unit.contains("gate@") ? 0 : std::strtoul(&unit[unit.find('@') + 1], nullptr, 10) - 1;
}

std::string shifted_address(const std::string& text, size_t offset) {
  const auto address = io::parse_address(text);
  if (!address || offset == 0) return text;
  if (address->kind != io::Address::Kind::tcp) return text + "." + std::to_string(offset + 1);
  return address->port == 0 ? text : text.substr(0, text.rfind(':') + 1) + std::to_string(address->port + offset);
}

std::string environment_line(const std::string& name, const std::string& value) {
  return "Environment=\"CANTLE_" + absl::AsciiStrToUpper(absl::StrReplaceAll(name, {{"-", "_"}})) + "=" +
         absl::StrReplaceAll(value, {{"%", "%%"}}) + "\"\n";
}

std::string instance_settings(const Host& host, const std::string& config, const std::string& unit) {
  const auto program = program_of(unit);
  std::string text;
  if (unit_port_offset(host, unit) != 0)
    for (const auto& [name, addresses] : unit_addresses(host, config, unit))
      text += environment_line(name, absl::StrJoin(addresses, ","));
  const auto* server = server_of(host, unit);
  if (server == nullptr) return text;
  if (program == "partd" && host.layout.memory_mib != 0)
    text += environment_line("memory-mib", std::to_string(host.layout.memory_mib / host.layout.current().size()));
  const auto index = config_values(config, "partd", "index-dir");
  if (!index.empty() && server->index != 0)
    text += environment_line("index-dir", index[0] + "/" + server->id(host.number));
  const char* peer = program == "partd" ? "--pusher %t/cantle/replpush" : "--partd %t/cantle/partd";
  if (server->disk != kDefaultDisk)
    text += absl::StrReplaceAll(kOtherDisk, {{"{disk}", server->disk}, {"{program}", program}, {"{peer}", peer}});
  if (!index.empty() && index[0].starts_with('/'))
    text += "\n[Unit]\nRequiresMountsFor=\"" + absl::StrReplaceAll(index[0], {{"%", "%%"}}) + "\"\n";
  return text;
}

}  // namespace

std::vector<std::string> config_values(const std::string& config, const std::string& program, const std::string& name) {
  std::vector<std::string> own, shared;
  for (const auto& line : daemon::parse_config(config).value_or(std::vector<daemon::ConfigLine>())) {
    if (line.name != name || (!line.sections.empty() && line.sections != std::vector{program})) continue;
    std::ranges::copy(line.values, std::back_inserter(line.sections.empty() ? shared : own));
  }
  return own.empty() && name != "listen" && name != "advertise" ? shared : own;
}

std::map<std::string, std::vector<std::string>> unit_addresses(const Host& host, const std::string& config,
                                                               const std::string& unit) {
  std::map<std::string, std::vector<std::string>> addresses;
  for (const std::string name : {"listen", "advertise", "cluster-listen", "cluster-replica-listen", "sentinel-listen",
                                 "replica-listen", "metrics-listen"}) {
    const size_t offset = unit_port_offset(host, unit) * (name == "metrics-listen" ? kMetricsPortStep : 1);
    for (const auto& text : split_list(absl::StrJoin(config_values(config, program_of(unit), name), ",")))
      addresses[name].push_back(shifted_address(text, offset));
  }
  return addresses;
}

std::map<std::string, std::string> drop_ins(const Plan& plan, const Host& host, const std::string& config) {
  std::map<std::string, std::string> files;
  for (const auto& unit : plan.unit_names(host))
    if (const auto text = instance_settings(host, config, unit); !text.empty())
      files[unit + kDropInSuffix] =
          "# Written by zkctl setup. Use the unit's .env file to change a setting.\n[Service]\n" + text;
  return files;
}

}  // namespace cantle::zkctl::setup
