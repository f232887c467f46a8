// The output of partc mirror, from the directory alone.
#pragma once

#include "cmd/partc-backup/mirror/mirror_directory.h"
#include "lib/control/partc/tool.h"

namespace cantle::mirror {

using Report = std::vector<std::pair<std::string, daemon::Cell>>;

base::Status print_status(partc::Tool& tool, const MirrorDirectory& directory, const Report& more);
// Warns of every table that a promotion from `segment` lacks, or has at an older instant. True if that is a loss.
bool report_uncovered(const partc::Tool& tool, const backup::Segment& segment);

}  // namespace cantle::mirror
