// ScrubSchedule decides which page the scrubber checks next, and when.
//
// A pass visits the replicas in partition ID order, one page at a time, so a position is all that a restart needs.
// The cost per second is bounded by the rate, whatever the number of partitions.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"

namespace cantle::proto::repair {

constexpr base::Duration kPagePause = std::chrono::milliseconds(50);  // the minimum at 1 MiB/s; it scales with the rate
constexpr base::Duration kScrubStartDelay = std::chrono::seconds(10);

struct ScrubOptions {
  uint32_t rate_kib = 1024;    // per second; 0: no scrubbing
  uint32_t interval_s = 3600;  // between passes
  bool follows_size = true;    // the rate is a minimum; see ScrubSchedule::set_size()
};

struct ScrubPosition {
  model::PartitionId partition;
  std::string key;
  CANTLE_FIELDS(partition, key)
  bool operator==(const ScrubPosition&) const = default;
};

class ScrubSchedule {
 public:
  ScrubSchedule(ScrubOptions options, ScrubPosition saved) : options_(options), position_(std::move(saved)) {}

  base::Duration start_delay() const { return std::min(kScrubStartDelay, interval()); }
  base::Duration interval() const { return std::chrono::seconds(options_.interval_s); }
  bool in_pass() const { return !remaining_.empty(); }
  // The first pass skips what precedes the saved position.
  void begin_pass(std::set<model::PartitionId> partitions);
  // Raises the rate so that a pass over this much data takes about a week.
  void set_size(uint64_t bytes, uint64_t records);
  uint32_t rate_kib() const { return std::max(options_.rate_kib, options_.follows_size ? sized_rate_kib_ : 0); }
  // `operations` counts the server's reads and writes. A busy server scrubs more slowly, as far as a pass still takes
  // no more than a week.
  void note_load(base::Instant now, uint64_t operations);
  // The pause to take instead of `pause` under the current load.
  base::Duration paced(base::Duration pause, bool overloaded) const;
  // The page at position() was checked; an empty `resume` ends its partition. Returns the pause before the next page.
  base::Duration checked(std::string resume, uint64_t bytes);
  // The page could not be read. It is retried a few times before the rest of its partition is skipped.
  base::Duration failed(const base::Error& error);

  const ScrubPosition& position() const { return position_; }
  uint64_t passes() const { return passes_; }

 private:
  ScrubOptions options_;
  ScrubPosition position_;
  std::set<model::PartitionId> remaining_;
  uint64_t passes_ = 0;
  int failures_ = 0;
  uint32_t sized_rate_kib_ = 0;
  base::Instant load_at_{};
  uint64_t operations_ = 0;
  bool busy_ = false;
};

}  // namespace cantle::proto::repair
