// Scrubber checks every local replica in the background, page by page (cmd/partd/repair/logic/scrub_schedule.h).
//
// Its position is kept in the file `scrub`. The file is not synced: if it is lost or damaged, the pass starts over.
#pragma once

#include "cmd/partd/repair/logic/scrub_schedule.h"
#include "cmd/partd/repair/page_checker.h"

namespace cantle::partd {

class Scrubber {
 public:
  Scrubber(const RepairParts& parts, PageChecker& checker, repair::ScrubOptions options);
  void report(model::StatusReply& status) const;

 private:
  void next_page();
  void measure();
  void sample_load();
  void checked(const base::Result<model::RepairCheckReply>& reply);

  io::Loop& loop_;
  store::Engine& engine_;
  store::Disk& disk_;
  PageChecker& checker_;
  repair::ScrubSchedule schedule_;
  std::function<bool()> congested_;
  base::Instant save_at_, measure_at_, sample_at_;
  uint64_t bytes_ = 0, skipped_ = 0;
  io::Timer timer_;
};

}  // namespace cantle::partd
