// Remote: reaches a site's hosts through ssh, and its cluster through zkctl with the site's admin.conf.
//
// The command line on a host is fixed but for its time limit. Names and secrets travel quoted on standard input.
#pragma once

#include <map>
#include <string>

#include "cmd/zkctl-site/deploy/process.h"
#include "cmd/zkctl-site/setup/plan.h"

namespace cantle::deploy {

struct Remote {
  using Variables = std::map<std::string, Words>;

  std::string zkctl_path{}, admin_config{};
  Words ssh_options{};
  base::Duration timeout{};
  std::string owner{};  // of the hosts' leases: a unique word for this copy of the directory, then a description

  // Calls a function of host_script.sh, after any call that an earlier run left unfinished. Returns its output.
  base::Result<std::string> call(const zkctl::setup::Host& host, const std::string& function, const Words& arguments,
                                 Variables variables, std::string_view input = {}) const;
  // For a function that prints lines of NAME BASE64.
  base::Result<std::map<std::string, std::string>> fetch(const zkctl::setup::Host& host, const std::string& function,
                                                         const Words& arguments) const;
  base::Result<Exit> run_zkctl(Words arguments, base::Duration limit) const;
  // The lines that a zkctl command prints, split at tabs. not_found: there is no such cluster or znode.
  base::Result<std::vector<Words>> query(const Words& arguments) const;
  // ZooKeeper's server.N=... lines, by N.
  base::Result<std::map<size_t, std::string>> ensemble() const;
};

}  // namespace cantle::deploy
