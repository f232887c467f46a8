// Hold: one server's part in an attempt to take a mark. taker.h describes the protocol.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::proto::marks {

// A partition that this server leads under a lease, and that has no split or merge marker.
struct LeaderState {
  model::LogPoint end;
  uint64_t fence = 0;
  bool settled = false;  // everything up to `end` is committed and visible
  bool locked = false;   // a transaction has a write lock, committed or not
};

// The lapse for a leader whose commits may take this much longer than usual; 0 if they are not slow.
uint32_t lapse_for_allowance(base::Duration commit_allowance);

class Hold {
 public:
  // Begins the quiet step. `ranges` has the table and keys of each partition that the server leads.
  Hold(std::vector<model::MarkRange> ranges, const model::MarkRequest& request, base::Instant now);

  base::Status begin(model::MarkStep step, base::Instant now);
  // True if the step can be answered with ranges(). After an error, the server must resume.
  // `leaders` has one element per range.
  base::Result<bool> check(const std::vector<std::optional<LeaderState>>& leaders, base::Instant now);

  model::MarkStep step() const { return step_; }
  base::Instant lapses_at() const { return lapses_at_; }
  const std::vector<model::MarkRange>& ranges() const { return ranges_; }

 private:
  std::vector<model::MarkRange> ranges_;
  uint64_t fence_;
  bool snapshots_;
  uint32_t lapse_ms_;
  base::Instant lapses_at_;
  model::MarkStep step_ = model::MarkStep::quiet;
  bool answered_ = false;
};

// Limits marks to a quarter of a server's time, after a short burst, because any reader may ask for them. The next
// mark is reserved for the refused caller that has waited longest, or one that retries often would get them all.
class PauseBudget {
 public:
  bool admit(base::Instant now, base::Duration waited);
  void spend(base::Instant from, base::Instant to) { free_at_ = std::max(free_at_, from - kBurst) + (to - from) * 4; }
  // After a mark that slow hardware has prolonged. A proportional rest would outlast the callers' timeouts.
  void shorten_rest(base::Instant now) { free_at_ = std::min(free_at_, now + kSlowRest); }

 private:
  static constexpr base::Duration kBurst = std::chrono::seconds(3), kSlowRest = std::chrono::seconds(5);
  base::Instant free_at_{-kBurst}, reserved_until_{};
  base::Duration longest_wait_{};
};

}  // namespace cantle::proto::marks
