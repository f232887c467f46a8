// zkctl cert and zkctl setup. They only write local files.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl::setup {

struct CertFlags {
  std::string directory = ".", name;
  std::vector<std::string> names, hosts;
  std::string valid;  // empty: the default for the kind of certificate
  std::string within = "30d";
};
base::Result<int> cert_ca(Tool& tool, const CertFlags& flags);
base::Result<int> cert_issue(Tool& tool, const CertFlags& flags);
base::Result<int> cert_renew(Tool& tool, const CertFlags& flags);
base::Result<int> cert_list(Tool& tool, const CertFlags& flags);

struct SetupFlags {
  std::string directory;
  std::vector<std::string> hosts;  // HOST or HOST=RACK
  std::string config_dir, user;    // empty: as before, or the default
  bool mirror = false;
  bool zookeeper = false, http = false, resp = false;
  std::vector<std::string> names{};
  std::string backup{}, replace{}, remove{};          // hosts
  std::string app{}, reads{}, writes{};               // an application and its comma-separated tables
  std::string revoke{}, rotate{}, finish_rotation{};  // principals
  size_t servers = 0, gateways = 0;                   // on each host; 0: as before
  std::optional<size_t> memory_mib{};
  std::string disks{}, replace_disk{};
  bool undo = false;
  bool metrics = false, no_metrics = false;
};
base::Result<int> write_setup(Tool& tool, const SetupFlags& flags);

}  // namespace cantle::zkctl::setup
