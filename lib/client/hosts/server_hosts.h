// ServerHosts: the host of each server, which is the host part of its advertised address. No I/O.
//
// A server without a known address gets the host of the servers that have the same system host name, if they agree,
// and otherwise that name.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "lib/coord/layout.h"
#include "lib/model/map/table_config.h"
#include "lib/route/host_quorum.h"

namespace cantle::hosts {

// In lower case, without brackets or a final dot.
std::string canonical_name(std::string host);

class ServerHosts {
 public:
  struct Server {
    coord::Role role = coord::Role::partd;
    std::string address{}, system_name{};  // empty if unknown
  };
  // Why a server's vote does not count now; empty if it does.
  using Check = std::function<std::string(const model::ServerId&)>;

  ServerHosts() = default;
  explicit ServerHosts(const std::map<model::ServerId, Server>& servers);

  std::string of(const model::ServerId& id) const;
  std::string of_system(const std::string& system_name) const;

  route::HostQuorum map_quorum(const model::TableConfig& config, const Check& check) const;
  route::HostQuorum partition_quorum(const std::vector<model::ServerId>& voters, size_t replicas,
                                     const Check& check) const;
  size_t designed_failures(size_t replicas) const { return route::designed_failures(replicas, partd_hosts_.size()); }

 private:
  route::HostQuorum majority_of(const std::vector<model::ServerId>& voters, size_t designed, const Check& check) const;

  std::map<model::ServerId, std::string> hosts_;
  std::map<std::string, std::set<std::string>> by_system_name_;
  std::set<std::string> partd_hosts_, mdserver_hosts_;
};

}  // namespace cantle::hosts
