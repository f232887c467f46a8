// The part of respgate's command line that respgate-transfer also parses: the global flags, which cantle.conf can set,
// and the subcommands import and export.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cmd/respgate/server/server.h"
#include "cmd/respgate/transfer/transfer.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/metrics/flags.h"
#include "lib/gateway/setup.h"

namespace cantle::respgate {

struct CommandLine {
  daemon::GlobalFlags global;
  metrics::Flags monitoring;
  Options options;
  std::vector<std::string> listen{"127.0.0.1:6379"}, endpoints;
  gateway::ListenerCertificate certificate{"resp", "", ""};
  std::string timeout = "10s", idle_timeout = "0", sweep_interval = "10m", full_sweep_interval = "7d";
  std::string pipeline_order = "connection";
  size_t max_buffer_mib = Options().buffered_bytes_max >> 20;
  uint32_t drain_seconds = 30;
  std::string drain_delay = "3s";
  std::string announce, cluster_listen, cluster_replica_listen, sentinel_listen, replica_listen;
  bool no_cluster_replica = false;
  std::string forget_after = "24h";
  std::vector<std::string> local_servers;
  transfer::Flags import_flags, export_flags;  // separate: CLI11 also applies the environment to the unused subcommand
};

void add_shared_flags(cli::App& app, CommandLine& flags);
void add_transfer_commands(cli::App& app, CommandLine& flags);

}  // namespace cantle::respgate
