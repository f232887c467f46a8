// Messages that explain why a split or merge is waiting or was aborted.
#pragma once

#include <string>

#include "lib/control/proto/reshape/driver.h"

namespace cantle::proto {

inline std::string wait_text(const driver::Waiting& waiting) {
  const auto servers = join(waiting.for_whom, ", ");
  return servers.empty() ? waiting.why : waiting.why + " (waiting for " + servers + ")";
}

// For an abort by another process, whose identity the map does not record. `last` is the last wait seen, if any.
inline std::string abort_text(model::Replication replication, const driver::Waiting& last = {},
                              bool may_be_merge = true) {
  std::string cause;
  if (replication == model::Replication::quorum) {
    cause = "it paused writes for too long (see pause-limit in the leaders' logs), ";
    if (may_be_merge) cause += "the leaders could not reach each other (see merge-refused), ";
    cause += "or ";
  }
  cause += "an operator rolled it back";
  return last.why.empty() ? cause : cause + "; last state: " + wait_text(last);
}

}  // namespace cantle::proto
