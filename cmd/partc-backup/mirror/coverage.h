// Coverage: what a failover would promote and leave out, according to a mirror's segment.
#pragma once

#include <map>
#include <set>

#include "cmd/partc-backup/backup/segment.h"
#include "cmd/partc-backup/mirror/state.h"

namespace cantle::mirror {

struct Coverage {
  struct Stop {
    std::string reason;
    uint64_t instant_ms = 0;
  };
  std::set<std::string> promotable{};
  std::map<std::string, Stop> stopped{};              // promotable, but at an older instant
  std::map<std::string, std::string> not_mirrored{};  // with the reason
  uint64_t oldest_ms = 0;                             // the promotable tables have every write up to this time
};
Coverage coverage_of(const backup::Segment& segment);
bool is_promotable(const backup::SegmentTable& entry);

// The `base_id` of a complete copy: the identity of the standby's table.
std::string copy_id(const model::TableUuid& table, uint64_t timeline);

std::string explain(const std::string& reason);
// An error that names the commands which decide, or ok if the mirror needs no decision for this reason.
base::Status needs_decision(const std::string& table, const std::string& reason, const Site& standby,
                            const std::string& directory);

}  // namespace cantle::mirror
