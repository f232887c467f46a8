// partc mirror: keeps quorum tables current in a second cluster, and changes the roles of the two.
#pragma once

#include "cmd/partc-backup/jobs.h"
#include "lib/control/partc/tool.h"

namespace cantle::mirror {

struct MirrorFlags : partc::CommonFlags {
  std::string action;  // the subcommand
  std::string directory;
  std::vector<std::string> tables;
  std::string from, from_cluster, from_token_file, from_tls_ca, from_tls_cert, from_tls_key;
  std::string interval = "500ms";
  uint32_t replicas = 0;  // 0: as in the primary, if the standby has enough servers
  bool once = false, no_switch = false, accept_loss = false, accept_unfenced = false;
  partc::JobFlags job{};
  std::string to{};  // the target of a switchover; empty: the standby
};
base::Result<int> run_mirror(partc::Tool& tool, const MirrorFlags& flags);

}  // namespace cantle::mirror
