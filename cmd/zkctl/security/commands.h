// The subcommands of cantle-security(7).
#pragma once

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

struct SecurityFlags {
  std::string roles_file;
  std::string principal;
  std::string reads, writes;  // comma-separated tables
  bool is_operator = false, is_server = false;
  bool force = false;
  std::string timeout = "5s";
  bool ensemble = false;
};

base::Result<int> token_create(Tool& tool, const SecurityFlags& flags);
base::Result<int> roles_check(Tool& tool, const SecurityFlags& flags);
base::Result<int> roles_status(Tool& tool, const SecurityFlags& flags);
base::Result<int> acl_secure(Tool& tool, const SecurityFlags& flags);
base::Result<int> acl_open(Tool& tool, const SecurityFlags& flags);
base::Result<int> acl_check(Tool& tool, const SecurityFlags& flags);

}  // namespace cantle::zkctl
