// Plan: the hosts of a cluster as zkctl setup remembers them, and the text of their configuration files.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/zkctl-site/deploy/logic/tls_stages.h"
#include "cmd/zkctl-site/setup/host_layout.h"
#include "lib/common/base/result.h"

namespace cantle::zkctl::setup {

constexpr const char* kAdminName = "admin";
constexpr const char* kMirrorName = "site-mirror";    // of its certificate and its principal
constexpr const char* kScraperName = "site-metrics";  // of Prometheus's certificate, which has no role
constexpr uint16_t kPortHttp = 7480, kPortResp = 6379;

struct Host {
  std::string address{}, rack{};
  size_t number = 0;      // in the IDs of its servers
  bool metadata = false;  // it runs a metadata server, and ZooKeeper if the plan has its own ensemble
  bool removed = false;
  HostLayout layout{};
  bool reuses_address = false;  // of a removed host, whose certificate must not get the role back

  std::string name() const;      // of its files
  std::string identity() const;  // the common name of its certificate
  std::string endpoint(uint16_t port) const;
};

struct Plan {
  std::string coord{}, cluster{};
  std::string config_dir = "/etc/cantle", user = "cantle";
  std::vector<Host> hosts{};  // removed hosts stay, so that their numbers are never reused
  bool own_ensemble = false;  // `coord` is derived from the hosts
  bool http = false, resp = false;
  std::vector<std::string> names{};  // further names in every host's certificate
  std::string backup{};              // the address of the host that runs the backup jobs
  size_t rotation_stages = 0;        // that were written so far; see rotation.h
  size_t revoked_hosts = 0;          // how many hosts had been removed when the last rotation began
  size_t earlier_clusters = 0;       // whose backups are on the backup host
  bool metrics = false;
  // What 0.8.0 and 0.9.0 stored. It is written back unchanged until the next zkctl setup clears it.
  struct {
    bool scale_out = false, order_reviewed = false;  // see remove_slot_order()
    size_t profile = 0;
  } retired{};
  size_t tls_stage = deploy::kTlsOff;  // of its own ensemble

  bool uses_zookeeper() const;
  // Whether the password travels over a network in clear text, to an ensemble that the site does not run.
  bool has_plaintext_foreign_ensemble() const;
  void set_tls_stage(size_t stage);
  std::vector<Host> current_hosts() const;
  // HOST or HOST=RACK. A host that is already in the plan is not added again.
  base::Status add_host(const std::string& argument);
  // These two succeed without a change if they are repeated, unless a host replaces itself.
  base::Status remove_host(const std::string& address);
  base::Status replace_host(const std::string& address, const std::string& argument);
  base::Result<Host*> find_host(const std::string& argument);
  base::Status set_backup(const std::string& address);
  // Call after changing the hosts. Fills the vacant places for metadata and ZooKeeper servers, across racks.
  void assign_servers();
  base::Status validate() const;
  // Grows with each change that cannot be undone once it is deployed.
  size_t permanent_changes() const;
  std::string job_suffix() const { return earlier_clusters == 0 ? "" : std::to_string(earlier_clusters + 1); }

  std::vector<std::string> unit_names(const Host& host) const;
  std::string units(size_t index) const;
  // These two add what `existing` lacks, and keep the operator's edits. It is empty for a new file.
  std::string host_config(size_t index, std::string existing = "") const;
  // `directory` is the absolute path of the setup directory.
  base::Result<std::string> admin_config(const std::string& directory, std::string existing = "") const;
  // Points a configuration file at `coord`. `directory` holds zk.auth.
  std::string with_coord(std::string config, const std::string& directory) const;

  std::string first_roles() const;
  static std::string role(const std::string& principal, const char* name, const std::string& value);
  static std::string host_role(const Host& host);
  static std::string backup_role();
  static std::string mirror_role(const std::string& token_hash);

  std::string text() const;
  static base::Result<Plan> parse(std::string_view text);
};

}  // namespace cantle::zkctl::setup
