#include "cmd/zkctl-site/setup/slot_order.h"

#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>

#include <cstdio>

#include "cmd/zkctl-site/setup/instances.h"

namespace cantle::zkctl::setup {
namespace {

// setup wrote the line between these two settings. Either may have been edited away since.
std::string without_generated_order(const std::string& config) {
  std::vector<std::string> lines = absl::StrSplit(config, '\n');
  for (size_t i = 1; i + 1 < lines.size(); ++i) {
    if (!lines[i].starts_with("pipeline-order = \"slot\"") || lines[i].contains('#')) continue;
    if (!lines[i - 1].starts_with("listen = ") && !lines[i + 1].starts_with("full-sweep-interval = ")) continue;
    lines.erase(lines.begin() + static_cast<std::ptrdiff_t>(i));
    break;
  }
  return absl::StrJoin(lines, "\n");
}

}  // namespace

base::Status remove_slot_order(const Site& site, const Plan& plan) {
  for (const auto& host : plan.current_hosts()) {
    const auto file = Site::host_directory(host) + "/cantle.conf";
    TRY_ASSIGN(const auto config, site.read_config(file));
    if (config_values(config, "respgate", "pipeline-order") != std::vector<std::string>{"slot"}) continue;
    const auto corrected = without_generated_order(config);
    if (corrected != config) TRY(site.write(file, corrected));
    std::fprintf(stderr, "zkctl: %s: %s pipeline-order = \"slot\", which lets Redis pipelines run out of order; %s\n",
                 site.path(file).c_str(), corrected != config ? "removed" : "kept your",
                 corrected != config ? "add it again if you want that" : "remove it unless you want that");
  }
  return base::ok();
}

}  // namespace cantle::zkctl::setup
