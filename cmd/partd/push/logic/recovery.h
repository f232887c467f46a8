// Recovery: what one replica has received from the others since the server started, and whether that is enough.
//
// Three processes can overlap:
//   * Catch-up after a start. The replica serves no reads until each live replica has delivered the log that it had
//     when first asked, or kCatchUpMost has passed.
//   * Repair, if records may be missing. Every other replica offers all its records. There is no timeout, because a
//     lost record must never be reported as absent (S62).
//   * Backfill of a new replica; see push_fill.h.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "cmd/partd/push/logic/context.h"
#include "cmd/partd/push/logic/push_claim.h"
#include "cmd/partd/push/logic/push_fill.h"
#include "cmd/partd/push/logic/reachability.h"

namespace cantle::proto::push {

class Recovery {
 public:
  // Where the replica's data can come from.
  struct Sources {
    const model::Metadata& map;
    const model::Partition& partition;
    const ServerId& self;
    const Reachability& reach;
  };
  using Source = std::pair<PartitionId, const model::Assignment*>;
  struct Progress {
    enum class Outcome : uint8_t { waiting, caught_up, timed_out } outcome = Outcome::waiting;
    std::vector<Source> ask;  // send AskEpochs to these
    std::string missing;      // names of the servers that have not delivered yet
  };

  void begin_repair(uint64_t id);
  // The replica may hold deleted records, so its catch-up also waits for replicas that are down.
  void mark_unverified() { unverified_ = true; }
  void begin_catch_up(base::Instant now) { catch_up_ = CatchingUp{now + kCatchUpMost}; }
  // After a split or merge: takes over the predecessor's unfinished catch-up and repair, but not their progress.
  void inherit(const Recovery& predecessor);

  bool caught_up() const { return std::holds_alternative<CaughtUp>(catch_up_); }
  void log_end_reported(const AssignmentId& source, model::Lsn end);
  void stream_ended(const model::BulkEnd& message, bool source_backfilling);
  Progress check_catch_up(const Sources& sources, bool emptied, base::Instant now);

  bool damaged() const { return std::holds_alternative<Repairing>(repair_); }
  uint64_t repair_id() const { return damaged() ? std::get<Repairing>(repair_).id : 0; }
  bool needs_repair_from(const AssignmentId& source) const {
    return damaged() && !std::get<Repairing>(repair_).done.contains(source);
  }
  void repaired_from(const AssignmentId& source);
  bool try_finish_repair(const Sources& sources);

  FillClaim& claim() { return claim_; }
  model::FillRole fill_role(const model::BulkBegin& message, uint64_t ingested) const;
  bool any_stream_ended() const { return !ends_.empty() || !partial_ends_.empty(); }
  Heard heard() const;
  // MARK_AVAILABLE is repeated until the map shows it (S40).
  void announce(base::Instant now) { next_announcement_ = now + 2 * kAskEvery; }
  bool announced() const { return next_announcement_ != base::Instant{}; }
  bool may_announce(base::Instant now) const { return now >= next_announcement_; }

  // The range of each server's versions that its replpush has delivered. Empty while records may be missing.
  std::vector<model::Delivered> delivered() const { return damaged() ? std::vector<model::Delivered>{} : delivered_; }
  void add_delivered(const model::Delivered& range);

 private:
  struct CaughtUp {};
  struct CatchingUp {
    base::Instant deadline{}, next_ask{};
    std::map<AssignmentId, model::Lsn> goals{};
  };
  struct Intact {};
  struct Repairing {
    uint64_t id = 0;
    std::set<AssignmentId> done{};
  };

  std::vector<Source> awaited_ancestors(const Sources& sources) const;
  bool refilled(const Sources& sources) const;
  bool awaits_verification(const Sources& sources) const;

  std::variant<CaughtUp, CatchingUp> catch_up_;
  std::variant<Intact, Repairing> repair_;
  bool unverified_ = false;
  std::map<AssignmentId, model::LogPoint> ends_;  // bulk.end of each source
  std::set<AssignmentId> partial_ends_;           // sources that sent it during their own backfill
  base::Instant next_announcement_;
  FillClaim claim_;
  std::vector<model::Delivered> delivered_;
};

}  // namespace cantle::proto::push
