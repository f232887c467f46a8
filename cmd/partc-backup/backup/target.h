// The table that a backup is restored into.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cmd/partc-backup/backup/manifest.h"
#include "cmd/partc-backup/commands.h"
#include "lib/common/model/map/operation.h"

namespace cantle::backup {

base::Result<bool> table_exists(client::MdClient& md, const std::string& name, base::Duration timeout);

// How a new table differs from its manifest.
struct TargetOptions {
  bool fit_replicas = false;  // without --replicas, use fewer replicas if the cluster is too small
  std::map<std::string, std::string> options{};
  std::vector<model::Operation> operations{};  // committed together with the creation
};

// Creates the table as the manifest describes it, spread over this cluster's servers. An existing table is used as it
// is if it is empty; otherwise the result is `exists`.
base::Status prepare_target(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                            const RestoreFlags& flags, base::Duration timeout, const TargetOptions& target = {});

// Fails where prepare_target() would, but changes nothing.
base::Status check_target(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                          const RestoreFlags& flags, base::Duration timeout, const TargetOptions& target = {});

}  // namespace cantle::backup
