// CatchUpRate: how many bytes per second all leaders of a server may send to lagging voters while it takes writes.
//
// The usual replication latency is the median before the catch-up, but at most 4/3 of any median since. The rate falls
// if most blocks take clearly longer than that, and rises otherwise. A minimum and a multiple of the write rate are
// always allowed, so that every catch-up ends. Every few seconds the rate drops to that minimum for a moment, because
// latency that is only ever measured beside the catch-up would count as usual. Latency that stays high for seconds at
// the minimum has another cause, and becomes the usual one.
#pragma once

#include <cstddef>
#include <cstdint>

#include "lib/common/base/time.h"

namespace cantle::proto::quorum {

class CatchUpRate {
 public:
  CatchUpRate();
  void wrote(base::Instant now, size_t bytes);
  void replicated(base::Instant now, base::Duration latency);
  // 0: no limit. Each call also records that a catch-up is in progress.
  uint64_t limit(base::Instant now);

 private:
  bool probing() const;

  base::Instant writing_until_{}, catching_up_until_{}, window_start_{};
  base::Duration median_latency_{}, usual_latency_{};
  uint64_t rate_, write_rate_ = 0;
  uint64_t windows_ = 0;                        // since the catch-up began
  uint64_t at_minimum_ = 0;                     // consecutive windows
  uint64_t written_ = 0, slow_ = 0, fast_ = 0;  // in this window
};

}  // namespace cantle::proto::quorum
