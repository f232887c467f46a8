// Leadership: a replica's own term as leader: its lease and the changes that it wants in the leader record.
//
// Invariant: during a membership change the lease needs a majority of both voter sets. The change ends only when the
// record has passed the version that it was requested at (S27, S61).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "cmd/partd/election/logic/outbox.h"

namespace cantle::proto::election {

class Leadership {
 public:
  Leadership(const Self& self, const Beacons& beacons)
      : partition_(self.partition), self_(self.assignment), server_(self.server), beacons_(&beacons) {}

  // Starts to lead, or renews at a higher epoch.
  void begin(base::Instant now, const model::Government& government, Outbox& out);
  // These are ignored unless leading.
  void note_promise(model::Epoch promised);
  void report_cut(const ReportCut& report);

  // These require leading.
  void reform(const Reform& to, int32_t version);
  // Takes a record of the current epoch. Emits Electorate unless a membership change is still undecided.
  void confirm(const VersionedGovernment& current, Outbox& out);
  // Returns the reason to step down, or null.
  const char* check_majority(base::Instant now, const model::Voters& voters);
  base::Instant contact_deadline(base::Instant now, const model::Voters& voters) const;
  void stop(std::string why, Outbox& out);
  // Like stop(), but next_record() then removes the leader, so that voters that miss the release need not time out.
  void resign(base::Instant now, const ResignAsked& request, Outbox& out);

  // The record that should replace `current`, if any.
  std::optional<model::Government> next_record(const model::Government& current) const;
  // `current` with this replica as leader, at an epoch above every one that this server has released.
  model::Government claim(model::Government current, model::Epoch at_least) const;
  // Zero unless leading. Cached until Beacons changes or invalidate_lease() is called.
  base::Instant lease_until(const model::Voters& voters) const;
  void invalidate_lease() { lease_.reset(); }

  std::optional<model::Epoch> epoch() const { return term() ? std::optional(term()->epoch) : std::nullopt; }
  bool reforming() const { return term() && term()->reform; }
  // This replica has stepped down, but the record still names it.
  bool vacating(const model::Government& current) const;
  bool resting(base::Instant now) const { return now < rest_until_; }
  const std::optional<model::CutReport>& cut(const model::Government& current) const {
    return term() && term()->report ? term()->report->cut : current.cut;
  }

 private:
  struct Reforming {
    Reform to;
    int32_t version = 0;
  };
  struct NotLeading {};
  struct Leading {
    model::Epoch epoch;
    base::Instant since, last_leased;
    model::Epoch highest_promise;  // reported by a voter
    std::optional<Reforming> reform;
    std::optional<ReportCut> report;
  };
  struct Resigned {
    model::Epoch epoch;
    std::optional<Reform> voters;
  };
  struct Lease {
    uint64_t changes = 0;  // Beacons::changes() when it was computed
    base::Instant until;
  };

  const Leading* term() const { return std::get_if<Leading>(&stage_); }
  Leading& leading();

  model::PartitionId partition_;
  model::AssignmentId self_;
  model::ServerId server_;
  const Beacons* beacons_;
  std::variant<NotLeading, Leading, Resigned> stage_;
  base::Instant rest_until_;
  mutable std::optional<Lease> lease_;
};

}  // namespace cantle::proto::election
