// A shifted LSN is an LSN plus a base that grows with the timeline (timeline.h). The base of timeline 0 is 0.
//
// A quorum version starts with it. Clients that do not know about timelines compare that part of a version with marks
// and watch positions, so servers give them shifted LSNs there too.
#pragma once

#include <cstdint>

#include "lib/common/model/timeline.h"

namespace cantle::model {

// Small enough that Version::ms() is in the past, because clients pass any version that they have seen to push tables.
constexpr uint64_t lsn_base(Epoch epoch) { return uint64_t{timeline_rank(epoch)} << 24; }

constexpr Lsn shift_lsn(Epoch epoch, Lsn lsn) { return {lsn.value + lsn_base(epoch)}; }
// Leaves an LSN alone that is not shifted.
constexpr Lsn unshift_lsn(Epoch epoch, Lsn lsn) {
  const auto shift = lsn_base(epoch);
  return lsn.value >= shift && lsn.value < 2 * shift ? Lsn{lsn.value - shift} : lsn;
}

}  // namespace cantle::model
