// The settings in which a host's servers and gateways differ from its cantle.conf, as systemd drop-ins.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cmd/zkctl-site/setup/plan.h"

namespace cantle::zkctl::setup {

constexpr const char* kDropInSuffix = ".dropin";

// The values that a program takes from the text of a cantle.conf.
std::vector<std::string> config_values(const std::string& config, const std::string& program, const std::string& name);
// The addresses of one of the host's units, by setting.
std::map<std::string, std::vector<std::string>> unit_addresses(const Host& host, const std::string& config,
                                                               const std::string& unit);
// By file name. A unit that needs none has none.
std::map<std::string, std::string> drop_ins(const Plan& plan, const Host& host, const std::string& config);

}  // namespace cantle::zkctl::setup
