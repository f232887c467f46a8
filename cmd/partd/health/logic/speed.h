// Speed: decides whether this server is slow, by comparing its journal syncs and event loop pauses with its peers'.
//
// Each server measures only itself, so distance and congested links never make one slow. A disk is tested with extra
// syncs only while some server's syncs are slow.
//
// Invariants
//   * A server becomes slow only if more than half of its peers have been several times faster for several seconds.
//   * A single pause of the process never makes it slow, however long it is.
#pragma once

#include <deque>
#include <optional>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/control/model/health_messages.h"

namespace cantle::proto::health {

class Speed {
 public:
  // Syncs do not overlap. `test`: made only because of wants_test_sync().
  void sync_started(base::Instant at, bool test);
  void sync_finished(base::Instant at);
  // A timer fired `late`, and the event loop has used `cpu` since it was set. Returns the delay for the next one.
  base::Duration timer_fired(base::Instant now, base::Duration late, base::Duration cpu);
  // A peer needs a current measurement of this server's disk.
  void comparison_requested(base::Instant now);
  // Call several times a second, with the reports of the reachable peers.
  void compare(base::Instant now, const std::vector<model::SpeedReport>& peers);

  bool slow() const { return slow_; }
  bool disk_is_cause() const { return disk_is_cause_; }
  model::SpeedReport report(base::Instant now) const;
  bool wants_comparison(base::Instant now) const;
  // The disk may have stalled, or stands out already, so the comparison cannot wait.
  bool comparison_urgent(base::Instant now) const;
  bool wants_test_sync(base::Instant now) const;
  bool disk_fast(base::Instant now) const;  // no recent sync took long
  // Whether writes that wait for this server's disk would fare better on the peer. `asked`: when its probe was sent.
  bool disk_outpaced_by(base::Instant now, const model::SpeedReport& peer, base::Instant asked) const;
  // The age of the sync in progress, or zero.
  base::Duration pending_sync(base::Instant now) const;
  base::Duration median_sync() const;
  // How much longer than on a fast disk an election should wait for a step that needs a sync.
  base::Duration disk_allowance(base::Instant now) const;

 private:
  struct Interval {
    base::Instant end;
    base::Duration length;
  };
  base::Duration longest_sync(base::Instant now) const;
  static base::Duration recent_total(const std::deque<Interval>& pauses, base::Instant now);

  std::deque<Interval> syncs_;   // oldest first, as are the next two
  std::deque<Interval> delays_;  // late timers
  std::deque<Interval> pauses_;  // the long delays that the loop's own work does not explain
  Interval peak_{};              // a long sync, and until when it is reported
  std::optional<base::Instant> syncing_since_;
  base::Instant compared_at_, compare_until_, test_until_, writing_until_;
  base::Duration score_{};
  bool testing_ = false, slow_ = false, disk_suspect_ = false, disk_is_cause_ = false;
};

}  // namespace cantle::proto::health
