// The part of zkctl's command line that zkctl-site also parses: the global flags, and the subcommands cert, setup and
// deploy. It also has the two helpers that subcommands of both programs use.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/random.h"
#include "lib/common/daemon/app.h"
#include "lib/common/daemon/cli/app.h"

namespace cantle::zkctl::setup {

constexpr size_t kHostServersMax = 32, kHostGatewaysMax = 16;

struct CertFlags {
  std::string directory = ".", name;
  std::vector<std::string> names, hosts;
  std::string valid;  // empty: the default for the kind of certificate
  std::string within = "30d";
};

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

}  // namespace cantle::zkctl::setup

namespace cantle::deploy {
struct DeployFlags {
  std::string directory, package;
  std::vector<std::string> ssh_options;
  std::string timeout = "10m";
  bool dry_run = false, allow_downtime = false, force = false, accept_loss = false, plaintext_zookeeper = false;
  std::string skip, reset_zookeeper, recover_from;  // hosts
};
}  // namespace cantle::deploy

namespace cantle::zkctl {

struct SharedFlags {
  daemon::GlobalFlags global;
  setup::CertFlags cert;
  setup::SetupFlags setup;
  deploy::DeployFlags deploy;
};

void add_site_commands(cli::App& app, SharedFlags& flags);

std::vector<std::string> split_list(const std::string& text);  // "a,b , c"
std::string random_secret(base::Random& random);               // 256 bits in hexadecimal

}  // namespace cantle::zkctl
