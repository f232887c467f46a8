// The part of partc's command line that partc-backup also parses: its own global flags, and the subcommands backup,
// restore, archive and mirror.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/daemon/program.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {
struct JobFlags {
  std::string name{}, max_age{};
};
}  // namespace cantle::partc

namespace cantle::backup {

constexpr uint32_t kRangeMibDefault = 128, kRangeMibMax = 4096;

struct BackupFlags : partc::CommonFlags {
  std::string directory;  // empty: `table` names a directory, to verify or for --all
  bool full = false, verify = false, progress = false, all = false;
  std::string keep{};
  partc::JobFlags job{};
  uint32_t range_mib = kRangeMibDefault;
  std::string reread_within = "0s";
};

struct ArchiveFlags : partc::CommonFlags {
  std::string directory;
  std::vector<std::string> tables;  // empty: all
  std::string interval = "10s", backup_every = "24h", keep = "7d";
  bool once = false, list = false, verify = false;
  partc::JobFlags job{};
  uint32_t range_mib = kRangeMibDefault;
  std::string reread_within = "0s";
};

struct RestoreFlags : partc::CommonFlags {
  std::string directory, replication;
  uint64_t number = 0;    // 0: the newest backup
  uint32_t replicas = 0;  // 0: as in the backup
  bool verify = false, progress = false;
  std::optional<std::string> at{}, prefix{};
  std::vector<std::string> tables{};  // in the archive; empty: all
  bool at_or_before = false;          // `at` may select any earlier instant
  bool accept_inconsistent = false, accept_unfenced = false;
  bool clear_ttl = false;
  bool check = false;  // only read the source, without a cluster
};

}  // namespace cantle::backup

namespace cantle::mirror {
struct MirrorFlags : partc::CommonFlags {
  std::string action;  // the subcommand
  std::string directory;
  std::vector<std::string> tables;
  std::string from, from_cluster, from_token_file, from_tls_ca, from_tls_cert, from_tls_key;
  std::string interval = "500ms";
  uint32_t replicas = 0;  // 0: as in the primary, if the standby has enough servers
  bool once = false, no_switch = false, accept_loss = false, accept_unfenced = false;
  partc::JobFlags job{};
  std::string to{};  // the target of a switchover; empty: the standby
};
}  // namespace cantle::mirror

namespace cantle::partc {

struct SharedFlags {
  daemon::GlobalFlags global;
  std::vector<std::string> endpoints;
  backup::BackupFlags backup;
  backup::ArchiveFlags archive;
  backup::RestoreFlags restore;
  mirror::MirrorFlags mirror;
};

void add_shared_flags(cli::App& app, SharedFlags& flags);
void add_backup_commands(cli::App& app, SharedFlags& flags);
// Gives --endpoints to the tool, unless --coord comes from a source of higher precedence.
base::Status apply_endpoints(Tool& tool, const daemon::Program& app, const SharedFlags& flags);

void add_table(cli::App* sub, CommonFlags& flags);
void add_timeout(cli::App* sub, CommonFlags& flags, const char* preset);
// For an option whose empty value differs from its absence.
cli::Option* add_optional(cli::App* sub, const char* name, std::optional<std::string>& value, const std::string& help);

}  // namespace cantle::partc
