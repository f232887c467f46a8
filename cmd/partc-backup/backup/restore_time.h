// RestoreTime: the time that a restore asks for, and whether a stored instant can stand for it.
#pragma once

#include "cmd/partc-backup/archive/archive.h"
#include "cmd/partc-backup/commands.h"

namespace cantle::backup {

class RestoreTime {
 public:
  // `flags.at` is set. Keeps references to both arguments.
  static base::Result<RestoreTime> resolve(partc::Tool& tool, const RestoreFlags& flags);
  uint64_t ms() const { return ms_; }

  // For --at now: moves to an instant with all writes so far. Waits for one, and reopens the archive, if an archiver
  // seems to be running.
  base::Status follow_archiver(Archive& archive);

  // The newest instant at or before the time, and what is known of the time after it.
  struct Candidate {
    Segment instant;                // with the selected tables
    std::optional<Segment> next{};  // the instant that follows it, if there is one
  };
  // not_found: the tables may have changed between the instant and the time. The error names the nearest instants.
  base::Status accept(const Candidate& candidate) const;

 private:
  RestoreTime(partc::Tool& tool, const RestoreFlags& flags) : tool_(&tool), flags_(&flags) {}
  bool is_unchanged(const Candidate& candidate) const;
  base::Status require_current(const Segment& instant) const;

  partc::Tool* tool_;
  const RestoreFlags* flags_;
  base::Duration timeout_{};
  uint64_t ms_ = 0;
  uint64_t slack_ms_ = 0;  // how much earlier an instant may be
  bool now_ = false;
};

// Leaves the tables that --table selects.
Segment select_tables(Segment segment, const RestoreFlags& flags);

}  // namespace cantle::backup
