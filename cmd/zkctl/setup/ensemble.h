// The files of a ZooKeeper ensemble that runs on the cluster's own hosts.
//
// Members change through ZooKeeper's dynamic reconfiguration, which rewrites the configuration file. The unit
// therefore runs from a copy in the data directory, and reads zoo.members only at the server's first start.
#pragma once

#include <cstdint>
#include <string>

#include "cmd/zkctl/setup/plan.h"

namespace cantle::zkctl::setup {

constexpr uint16_t kPortZooKeeper = 2181, kPortZooKeeperQuorum = 2888, kPortZooKeeperElection = 3888;
constexpr const char* kPeerSecretsFile = "zk-peers.auth";
// zkctl deploy writes these two from what it finds on the host.
constexpr const char *kZooKeeperAddressFile = "zoo.address", *kZooKeeperMountFile = "zoo.mount";

// `credentials` is the user:password that may change the members.
std::string ensemble_config(const std::string& credentials);
std::string ensemble_admin_line(const std::string& credentials);
std::string ensemble_member(const Host& host);  // server.N=...
std::string ensemble_members(const Plan& plan);
std::string ensemble_unit(const Plan& plan, const Host& host);

}  // namespace cantle::zkctl::setup
