// The files of a ZooKeeper ensemble that runs on the cluster's own hosts.
//
// Members change through ZooKeeper's dynamic reconfiguration, which rewrites the configuration file. The unit
// therefore runs from a copy in the data directory, and reads zoo.members only at the server's first start.
#pragma once

#include <cstdint>
#include <string>

#include "cmd/zkctl-site/setup/plan.h"

namespace cantle::zkctl::setup {

constexpr uint16_t kPortZooKeeper = 2181, kPortZooKeeperQuorum = 2888, kPortZooKeeperElection = 3888;
constexpr uint16_t kPortZooKeeperLoopback = 2182;  // takes the place of the plaintext port once TLS is required
constexpr const char *kPeerSecretsFile = "zk-peers.auth", *kTlsStageFile = "zk.tls";
// zkctl deploy writes these two from what it finds on the host.
constexpr const char *kZooKeeperAddressFile = "zoo.address", *kZooKeeperMountFile = "zoo.mount";

// `credentials` is the user:password that may change the members.
std::string ensemble_config(const std::string& credentials);
std::string ensemble_admin_line(const std::string& credentials);
std::string ensemble_tls_stage(const Plan& plan);                 // the text of kTlsStageFile
std::string ensemble_member(const Plan& plan, const Host& host);  // server.N=...
// Whether a line of the running ensemble's configuration has a client address that the plan does not want.
bool is_misbound(const Plan& plan, const std::string& member);
std::string ensemble_members(const Plan& plan);
std::string ensemble_unit(const Plan& plan, const Host& host);

}  // namespace cantle::zkctl::setup
