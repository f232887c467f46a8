// LogRepair: knows whether a replica's log is intact, and completes it from other replicas: with unreadable blocks
// (Mend), with a snapshot (Rebuild), or with a longer log during an election (Borrow).
//
// Invariants
//   * The follower leaves its leader before the log is replaced, so that the stream is opened again for the new log.
#pragma once

#include <optional>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_borrow.h"
#include "cmd/partd/quorum/logic/quorum_follower.h"
#include "cmd/partd/quorum/logic/quorum_mend.h"
#include "cmd/partd/quorum/logic/quorum_rebuild.h"
#include "cmd/partd/quorum/logic/replica/member_planner.h"
#include "cmd/partd/quorum/logic/replica/types.h"

namespace cantle::proto::quorum {

struct RebuiltLog {
  model::LogPoint end;
  model::Lsn commit;
  std::vector<model::EpochStart> epochs;
  std::vector<model::CutMark> cuts{};
};
struct MendedLog {
  std::optional<model::LogGap> next;
  RebuiltLog log;
};

class LogRepair {
 public:
  LogRepair(const ReplicaSelf& self, Log& log, Follower& follower, const Election& election,
            const MemberPlanner& planner)
      : log_(log),
        follower_(follower),
        election_(election),
        planner_(planner),
        rebuild_(self.snapshot),
        mend_(self.gap),
        known_(self.who.whole),
        hole_(self.who.hole) {}

  void tick(base::Instant now, Effects& out);
  void marked_whole(const base::Status& status);
  void mended(base::Instant now, uint64_t number, base::Result<MendedLog> result, Effects& out);

  // A leader has tried to open a stream to a log with a hole.
  void open_refused(base::Instant now, const model::Hop& leader, Effects& out);
  void snapshot_required(base::Instant now, const model::QuorumOutside& m, Effects& out);
  void snapshot_pulled(base::Instant now, uint64_t number, const base::Result<model::SnapshotPlace>& place,
                       Effects& out) {
    rebuild_.pulled(now, number, place, out);
  }
  void snapshot_installed(base::Instant now, base::Result<RebuiltLog> log, Effects& out);
  void cancel_snapshot() { rebuild_.stop(); }

  void borrow(const election::Borrow& request, Effects& out);
  void lent(uint64_t number, const base::Result<Lent>& lent, bool leads, Effects& out);
  base::Result<model::Lsn> may_lend(const model::QuorumLend& m, bool leads) const;
  base::Result<model::Lsn> may_relay(const model::PipeRelay& m) const;

  bool has_hole() const { return hole_; }
  bool intact() const { return known_ && !hole_; }
  bool rebuilding() const { return rebuild_.busy(); }

 private:
  void heal(Effects& out);
  void replace_log(RebuiltLog log, Effects& out);

  Log& log_;
  Follower& follower_;
  const Election& election_;
  const MemberPlanner& planner_;
  Rebuild rebuild_;
  Mend mend_;
  Borrow borrow_;
  bool known_;  // false: promises or the end of the log may have been lost before the start
  bool hole_;
  bool marking_ = false;  // MarkWhole is not answered yet
};

}  // namespace cantle::proto::quorum
