// Pass: decides when a replica is searched for expired records, and which of them to delete.
//
// partd uses an expiry index instead; this class remains for programs that were written against it.
// A pass reads every key of the replica. One starts only if a record can have expired, and the pause after it grows
// with the number of pages in which it found nothing.
#pragma once

#include <optional>
#include <vector>

#include "lib/base/time.h"
#include "lib/model/horizon.h"

namespace cantle::proto::expiry {

constexpr base::Duration kPassPause = std::chrono::milliseconds(500);
constexpr base::Duration kPausePerIdlePage = std::chrono::milliseconds(20);

class Pass {
 public:
  // Returns whether a pass starts. `fingerprint` changes with the set of records that have a TTL; `earliest_ms` is a
  // lower bound of their expiry times.
  bool start(base::Instant now, base::WallMs wall, uint64_t fingerprint, base::WallMs earliest_ms);
  // Takes the records of a page that have a TTL, and returns those that have expired.
  std::vector<model::RowVersion> page(base::WallMs wall, std::vector<model::RowVersion> rows);
  void finish(base::Instant now, bool complete);

 private:
  bool running_ = false;
  std::optional<uint64_t> fingerprint_;  // at the start of the last pass, unless that failed
  base::WallMs earliest_ms_ = 0;         // of the records that it kept
  int64_t idle_pages_ = 0;
  base::Instant pause_until_;
};

}  // namespace cantle::proto::expiry
