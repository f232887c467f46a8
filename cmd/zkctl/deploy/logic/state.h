// State: what a site should be, and what zkctl deploy found on its hosts and in its cluster.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace cantle::deploy {

using Words = std::vector<std::string>;

constexpr const char* kZooKeeperUnit = "cantle-zookeeper";

// The output of the probe in host_script.sh, as the values of each kind of fact.
struct Facts {
  std::map<std::string, std::set<std::string>> values{};

  std::set<std::string> all(const std::string& kind) const {
    return values.contains(kind) ? values.at(kind) : std::set<std::string>();
  }
  bool has(const std::string& kind, const std::string& value) const { return all(kind).contains(value); }
  std::string one(const std::string& kind) const { return all(kind).empty() ? "" : *values.at(kind).begin(); }
};

struct HostState {
  std::string address{};
  size_t number = 0;
  bool metadata = false;
  Words units{};                         // that it should run
  std::map<std::string, Words> ports{};  // by unit
  std::string unreachable{};             // why there are no facts
  Facts facts{};
  std::set<std::string> changed_files{};
  int64_t clock_ahead_ms_min = 0, clock_ahead_ms_max = 0;  // of this machine's clock

  std::string partd() const { return "p" + std::to_string(number); }
  std::string mdserver() const { return "m" + std::to_string(number); }
  bool runs(const std::string& unit) const { return facts.has("running", unit); }
  bool has_data() const { return !facts.one("cluster").empty(); }
};

struct TableState {
  std::string name{};
  size_t replicas = 0;
  std::set<std::string> metadata_servers{};
};

struct ClusterState {
  std::string unreachable{};  // why the coordination service could not be read
  std::string uuid{};         // empty: there is no cluster
  // Server IDs. A retired server is marked dead and, if it is a partition server, drained.
  std::set<std::string> known{}, live{}, retired{};
  std::set<size_t> ensemble{};  // the numbers of ZooKeeper's members
  std::vector<TableState> tables{};
  bool has_format_7 = true;  // as a new cluster does
};

struct State {
  bool own_ensemble = false, has_backup_host = false;
  std::string resp_table{};                            // empty without Redis gateways
  std::string package_hash{}, package_architecture{};  // empty without --package
  bool allow_downtime = false;
  std::vector<HostState> hosts{};
  std::vector<HostState> leaving{};  // removed from the plan, but not yet from the cluster
  ClusterState cluster{};

  bool is_live(const HostState& host) const {
    return cluster.live.contains(host.partd()) || cluster.live.contains(host.mdserver());
  }
  // A leaving host needs its role until its replicas and maps have moved.
  bool keeps_role(const HostState& host) const { return is_live(host) && !cluster.retired.contains(host.partd()); }
  // Whether the host's embedded coordination data has yet to move to ZooKeeper.
  bool migrates(const HostState& host) const {
    return own_ensemble && host.has_data() && host.facts.has("pending", "embedded");
  }
};

}  // namespace cantle::deploy
