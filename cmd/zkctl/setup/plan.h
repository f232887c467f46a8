// Plan: the hosts of a cluster as zkctl setup remembers them, and the text of their configuration files.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/result.h"

namespace cantle::zkctl::setup {

constexpr const char* kAdminName = "admin";
constexpr const char* kMirrorName = "site-mirror";  // of its certificate and its principal

struct Host {
  std::string address{}, rack{};
  // Of its certificate and its directory.
  std::string name() const;
};

struct Plan {
  std::string coord{}, cluster{};
  std::string config_dir = "/etc/cantle", user = "cantle";
  std::vector<Host> hosts{};  // only ever appended to, because the position gives the server IDs

  bool uses_zookeeper() const { return coord.starts_with("zk://"); }
  // HOST or HOST=RACK. A host that is already in the plan is not added again.
  base::Status add_host(const std::string& argument);
  base::Status validate() const;

  std::string units(size_t host) const;
  std::string host_config(size_t host) const;
  // `directory` is the absolute path of the setup directory.
  base::Result<std::string> admin_config(const std::string& directory) const;
  std::string first_roles() const;
  static std::string host_role(const Host& host);
  static std::string backup_role();
  static std::string mirror_role(const std::string& token_hash);

  std::string text() const;
  static base::Result<Plan> parse(std::string_view text);
};

}  // namespace cantle::zkctl::setup
