// Payload: the plan, files and package that zkctl deploy sends to the hosts. They are read and checked once.
#pragma once

#include <map>
#include <string>

#include "cmd/zkctl-site/deploy/logic/state.h"
#include "cmd/zkctl-site/setup/site.h"

namespace cantle::deploy {

constexpr const char* kPlanCopyFile = "site.plan";  // on each host, for recovering a lost directory

struct Payload {
  using Files = std::map<std::string, std::string>;  // contents by name

  zkctl::setup::Plan plan{};
  Revisions revisions{};
  bool old_passwords = false, old_ca = false;
  std::map<size_t, Words> needed_paths{};  // by host number
  std::map<size_t, Files> host_files{};    // by host number
  std::string roles{}, roles_checksum{}, zookeeper_credentials{};
  std::string package{}, package_hash{}, package_architecture{}, package_control{};
  size_t package_mib = 0;  // once installed

  // `package_path` may be empty.
  static base::Result<Payload> load(const zkctl::setup::Site& site, const std::string& package_path);
  // ZooKeeper also gets its address and mount point, which depend on the facts.
  // The roles file also admits the leaving hosts that still need their role. Those get only that file.
  Files files_for(size_t host, const State& state) const;
};

}  // namespace cantle::deploy
