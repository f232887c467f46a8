// State: what a site should be, and what zkctl deploy found on its hosts and in its cluster.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "cmd/zkctl-site/deploy/logic/revisions.h"
#include "cmd/zkctl-site/deploy/logic/tls_stages.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::deploy {

using Words = std::vector<std::string>;

constexpr const char* kZooKeeperUnit = "cantle-zookeeper";
constexpr size_t kCopies = 3;  // the fewest that keep a majority when one is down

// The kinds of unit.
using UnitKind = bool (*)(const std::string& unit);
bool is_zookeeper(const std::string& unit);
bool is_server(const std::string& unit);
bool is_client(const std::string& unit);

// The output of the probe in host_script.sh, as the values of each kind of fact.
struct Facts {
  std::map<std::string, std::set<std::string>> values{};

  std::set<std::string> all(const std::string& kind) const {
    return values.contains(kind) ? values.at(kind) : std::set<std::string>();
  }
  bool has(const std::string& kind, const std::string& value) const {
    return values.contains(kind) && values.at(kind).contains(value);
  }
  std::string one(const std::string& kind) const { return all(kind).empty() ? "" : *values.at(kind).begin(); }
  // For facts of the form SUBJECT VALUE.
  Words about(const std::string& kind, const std::string& subject) const;
};

struct HostState {
  std::string address{};
  size_t number = 0;
  bool metadata = false;
  Words units{};                               // that it should run
  Words partds{};                              // IDs
  Words leaving_partds{};                      // removed from the plan, but not yet from the cluster
  std::map<std::string, std::string> disks{};  // of every partition server that it ever had
  std::map<std::string, Words> ports{};        // by unit
  Words needed_paths{};                        // that its settings name, and deploy does not install
  std::string unreachable{};                   // why there are no facts
  Facts facts{};
  std::set<std::string> changed_files{};
  int64_t clock_ahead_ms_min = 0, clock_ahead_ms_max = 0;  // of this machine's clock
  Words other_directories{};                               // for its backups and indexes
  std::string zookeeper_address{};                         // the operator's, from zoo.address
  Words addresses_here{};                                  // of its name on this machine, if it is the only host
  bool waits_for_address = false;                          // it has a zoo.sh, which reads zoo.address

  std::string mdserver() const { return "m" + std::to_string(number); }
  Words servers() const;         // its mdserver and partds, including the leaving ones
  Words unknown_partds() const;  // running, but never planned
  bool runs(const std::string& unit) const { return facts.has("running", unit); }
  bool has_zookeeper() const;  // in the plan
  bool has_data() const { return !facts.one("cluster").empty(); }
  bool is_healthy(const std::string& unit) const;
  Words stopped(UnitKind kind) const;  // or unhealthy, or not enabled
  Words broken(UnitKind kind) const;   // enabled, but unhealthy
  // What must restart to use a new version of the file: "cantle", "zookeeper" or nothing.
  std::string part_using(const std::string& file) const;
  std::set<std::string> outdated_parts() const;  // once its changed files are installed
  // Likewise. ZooKeeper reads its certificates only when it starts.
  bool has_old_certificates() const;
};

struct TableState {
  std::string name{};
  size_t replicas = 0;
  std::set<std::string> metadata_servers{};
};

struct ClusterState {
  std::string unreachable{};  // why the coordination service could not be read
  std::string uuid{};         // empty: there is no cluster
  uint32_t format = model::kFormatServed;
  // Server IDs. A retired server is marked dead and, if it is a partition server, drained.
  std::set<std::string> known{}, live{}, retired{};
  std::set<size_t> ensemble{};          // the numbers of ZooKeeper's members
  std::set<size_t> misbound_members{};  // those whose client address must change
  std::vector<TableState> tables{};
  // See site_record.h.
  Revision revision{};
  std::set<std::string> skipped{};
  bool ensemble_closed = false;
};

struct State {
  bool own_ensemble = false;
  Words backup_units{};                                // empty without a backup host
  std::string resp_table{};                            // empty without Redis gateways
  std::string package_hash{}, package_architecture{};  // empty without --package
  bool allow_downtime = false, force = false;
  size_t reset_zookeeper = 0;  // a host's number
  Revisions revisions{};
  bool old_passwords = false, old_ca = false;  // see setup/rotation.h
  std::vector<HostState> hosts{};
  std::vector<HostState> skipped{};  // without facts
  std::vector<HostState> leaving{};  // removed from the plan, but not yet from the cluster
  ClusterState cluster{};
  size_t package_mib = 0;  // once installed
  size_t tls_stage = kTlsRequired;
  bool plaintext_zookeeper = false, keeps_tls_stage = false, package_lacks_tls = false;

  bool any_host(const std::string& kind, const std::string& value) const;
  bool is_live(const HostState& host) const;
  // A leaving host needs its role until its replicas and maps have moved.
  bool keeps_role(const HostState& host) const;
  // Whether the host's embedded coordination data has yet to move to ZooKeeper.
  bool migrates(const HostState& host) const {
    return own_ensemble && host.has_data() && host.facts.has("pending", "embedded");
  }
  bool is_established(const HostState& host) const { return host.has_data() && !migrates(host); }
  bool has_established_host() const;
  bool needs_package(const HostState& host) const {
    return !package_hash.empty() && !host.facts.has("package", package_hash);
  }
  // Whether the release that it is going to run cannot reach ZooKeeper with TLS.
  bool lacks_tls(const HostState& host) const {
    return needs_package(host) ? package_lacks_tls : host.facts.has("lacks", "zookeeper-tls");
  }
  size_t tls_goal() const;
  // Most of ZooKeeper's members were removed and are down, or have lost their data; or a rebuild is unfinished.
  bool needs_rebuild() const;
  std::map<std::string, Revision> deployed_revisions() const;  // by where they were found
};

}  // namespace cantle::deploy
