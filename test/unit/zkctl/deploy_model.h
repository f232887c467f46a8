// A model of a site's hosts and cluster, on which the steps of zkctl deploy take effect as in host_script.sh.
//
// The cluster has one table with one partition. A daemon works unless it was started with a file named "bad".
#pragma once

#include <optional>

#include "cmd/zkctl-site/deploy/logic/steps.h"
#include "cmd/zkctl-site/setup/plan.h"

namespace cantle::deploy {

using ModelFiles = std::map<std::string, std::string>;

struct ModelDirectory {
  zkctl::setup::Plan plan{};
  ModelFiles edits{};  // the versions of cantle.conf, zoo.cfg, roles.conf and host.pem
  Revisions revisions{};
  size_t peer_secret = 0;
  bool next_password = false;

  ModelFiles files(const zkctl::setup::Host& host) const;
  bool has_old_passwords() const;
  void commit();
};

struct ModelHost {
  bool up = true;
  ModelFiles files{};
  std::optional<ModelFiles> saved{};
  std::map<std::string, ModelFiles> running{};  // the files that each unit was started with
  std::set<std::string> enabled{}, pending{}, started{}, data{};
  std::set<std::string> hung{};  // units that are active, but do nothing until they restart
  std::set<size_t> members{};    // empty without ZooKeeper data
  Revision revision{};

  bool works(const std::string& unit) const;
  void start(const std::string& unit);
  void reboot();
};

struct SiteModel {
  std::map<size_t, ModelHost> hosts{};
  ClusterState cluster{};  // without `live`
  std::set<std::string> replicas{}, draining{};
  std::set<size_t> tls_only{};  // the members whose plaintext port is on loopback

  State survey(const ModelDirectory& directory, const std::set<size_t>& skip);
  bool perform(ModelDirectory& directory, const Step& step);
  // Whether ZooKeeper, the map and the partition have a majority.
  bool is_available(size_t without_host = 0) const;
  bool is_live(const std::string& id, size_t without_host = 0) const;

 private:
  bool has_quorum(size_t without_host = 0) const;
  bool serves(size_t host) const;
  HostState probe(const ModelDirectory& directory, const zkctl::setup::Host& planned);
  bool change_host(const ModelDirectory& directory, const Step& step);
  void bind(const ModelDirectory& directory, size_t member);
  bool change_cluster(const Words& command);
  bool move_replica(const std::string& id);
};

}  // namespace cantle::deploy
