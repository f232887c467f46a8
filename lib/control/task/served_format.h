// The first step of a starting mdserver or partd: read /format, and raise an older cluster to model::kFormatServed.
//
// Only running servers can delay the raise, so that a lost host does not block the start. A server of an older release
// that starts later reads the format and exits.
//
// The raise is one compare-and-swap, and the caller records the format in its id file afterwards. After a crash at any
// point, the next start repeats the remaining steps.
#pragma once

#include <optional>
#include <string>

#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/timers.h"
#include "lib/common/io/task.h"

namespace cantle::coord {

struct ClusterToJoin {
  std::string name, url;  // for errors
  std::string data_dir;
  std::optional<model::ClusterUuid> uuid;  // from the id file; empty at the first start
};

// Retries until the cluster has a format that this build serves. Meanwhile, it logs why the format cannot be raised and
// keeps that reason in `waiting`.
//   identity   there is no such cluster, the data directory belongs to another one, or its format is too new
io::Task<Format> await_served_format(Session& session, Timers& timers, ClusterToJoin cluster, std::string& waiting);

}  // namespace cantle::coord
