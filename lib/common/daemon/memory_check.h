// A limit for tools whose memory grows with their input, so that they stop with advice before the kernel kills them.
#pragma once

#include <sys/resource.h>
#include <uv.h>

#include <algorithm>
#include <string>

#include "lib/common/base/result.h"

namespace cantle::daemon {

// The limit is `ulimit -m`, or three quarters of the host's or cgroup's memory if that is less. Reads /proc.
// `planned` bytes are about to be allocated.
inline base::Status check_memory_use(const std::string& advice, size_t planned = 0) {
  static const uint64_t limit = [] {
    rlimit resident{RLIM_INFINITY, RLIM_INFINITY};
    ::getrlimit(RLIMIT_RSS, &resident);
    uint64_t least = resident.rlim_cur;
    for (const uint64_t bytes : {uv_get_total_memory(), uv_get_constrained_memory()})
      if (bytes != 0) least = std::min(least, bytes / 4 * 3);
    return least;
  }();
  size_t used = 0;
  if (uv_resident_set_memory(&used) != 0 || used + planned <= limit) return base::ok();
  return base::fail(base::Code::too_large,
                    "the input needs more than " + std::to_string(limit >> 20) + " MiB of memory; " + advice);
}

}  // namespace cantle::daemon
