// ServerHosts: the host and rack of each server, for both placement and status. No I/O.
//
// A host is named after the host part of its servers' advertised address, with three exceptions:
//   * Addresses with the same system host name are one host with several interfaces, named after the lowest address.
//     If their racks differ, or fewer than three hosts would remain, they are separate hosts with a copied name.
//   * If all servers advertise one loopback address but have different system host names, those names are the hosts.
//   * A server without a known address gets the host of the servers that have the same system host name, if they
//     agree, and otherwise that name.
//
// A host's rack is the one that most of its partition servers have, or the first by name if there is a tie. In a
// cluster of one host, each server keeps its own rack.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "lib/common/coord/layout.h"
#include "lib/common/model/map/table_config.h"
#include "lib/control/route/host_quorum.h"

namespace cantle::hosts {

// In lower case, without brackets or a final dot.
std::string canonical_name(std::string host);

class ServerHosts {
 public:
  struct Server {
    coord::Role role = coord::Role::partd;
    std::string address{}, system_name{};  // empty if unknown
    std::string rack{};
    bool dead = false;
  };
  // Why a server's vote does not count now; empty if it does.
  using Check = std::function<std::string(const model::ServerId&)>;

  ServerHosts() = default;
  explicit ServerHosts(const std::map<model::ServerId, Server>& servers);

  std::string of(const model::ServerId& id) const;
  std::string of_system(const std::string& system_name) const;
  std::string of_address(const std::string& name) const;
  // The host's name and its other addresses.
  std::set<std::string> names_of(const std::string& host) const;
  // The same as of(), but empty if the server may be on any of several hosts.
  std::string for_placement(const model::ServerId& id) const { return unlocated_.contains(id) ? "" : of(id); }
  std::string rack_of(const model::ServerId& id) const { return racks_.contains(id) ? racks_.at(id) : ""; }

  route::HostQuorum map_quorum(const model::TableConfig& config, const Check& check) const;
  route::HostQuorum partition_quorum(const std::vector<model::ServerId>& voters, size_t replicas,
                                     const Check& check) const;
  size_t designed_failures(size_t replicas) const { return route::designed_failures(replicas, partd_hosts_.size()); }

 private:
  using Servers = std::map<model::ServerId, Server>;

  void join_interfaces(const Servers& servers);
  void choose_racks(const Servers& servers, const std::set<model::ServerId>& without_address);
  route::HostQuorum majority_of(const std::vector<model::ServerId>& voters, size_t designed, const Check& check) const;

  std::map<model::ServerId, std::string> hosts_, racks_;
  std::set<model::ServerId> unlocated_;
  std::map<std::string, std::string> aliases_;  // address to host
  std::map<std::string, std::set<std::string>> by_system_name_;
  std::set<std::string> partd_hosts_, mdserver_hosts_;
};

// Replaces each partition server's rack by its host's.
ServerHosts locate(std::map<model::ServerId, coord::NodeInfo>& infos,
                   const std::map<model::ServerId, coord::Active>& actives);

}  // namespace cantle::hosts
