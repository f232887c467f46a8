// A site directory's revisions, and the snapshots that zkctl setup --undo returns to.
#pragma once

#include <map>
#include <string>

#include "cmd/zkctl-site/deploy/logic/revisions.h"
#include "cmd/zkctl-site/setup/site.h"

namespace cantle::zkctl::setup {

using Snapshot = std::map<std::string, std::string>;  // contents by path

base::Result<Snapshot> take_snapshot(const Site& site);
// Ends with the present files, whether or not that revision has been written.
base::Result<deploy::Revisions> read_revisions(const Site& site);
base::Status write_revisions(const Site& site, const deploy::Revisions& revisions);

base::Status save_for_undo(const Site& site, const Snapshot& snapshot);
// Returns to the newest saved snapshot that differs from the present files.
base::Status undo(const Site& site);
// Call before the first change to a host. Servers and passwords cannot be taken back after that, but edits can.
base::Status forget_other_plans(const Site& site);
// Makes the present files the only saved snapshot.
base::Status mark_deployed(const Site& site);

}  // namespace cantle::zkctl::setup
