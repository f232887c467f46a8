// PageChecker checks one page of a local replica: it reads every byte, compares the page with the peers, and repairs
// what is damaged, missing or stale. It remembers divergence that it left in place, for the server's status.
#pragma once

#include "cmd/partd/repair/damage_repairer.h"
#include "cmd/partd/repair/logic/comparison.h"
#include "lib/common/io/task.h"

namespace cantle::partd {

class PageChecker {
 public:
  using Done = std::function<void(base::Result<model::RepairCheckReply>)>;

  PageChecker(io::Loop& loop, store::Engine& engine, ReplicaAccess& access, DamageRepairer& damage)
      : loop_(loop), engine_(engine), access_(access), damage_(damage) {}

  // A push record counts as missing only once it is `settle` old; until then the check waits for it to arrive.
  void check(const model::RepairCheck& request, PageSize size, base::Duration settle, Done done) {
    tasks_.run(check_page(request, size, settle), std::move(done));
  }
  void report(model::StatusReply& status) const;

 private:
  io::Task<model::RepairCheckReply> check_page(model::RepairCheck request, PageSize size, base::Duration settle);
  io::Task<model::RepairCheckReply> check_gap(model::PartitionId partition, model::Interval gap, model::RepairMode mode,
                                              model::RepairCheckReply reply);
  io::Task<repair::Rows> still_missing(model::PartitionId partition, repair::Rows rows, base::Duration settle,
                                       base::Instant deadline);
  // `refused`: the store did not accept the missing records.
  void note_divergence(const repair::Replica& replica, const model::Interval& range,
                       const repair::Comparison::Differences& found, bool refused, model::RepairCheckReply& reply);

  io::Loop& loop_;
  store::Engine& engine_;
  ReplicaAccess& access_;
  DamageRepairer& damage_;
  struct Divergence {
    std::string key, text;
  };
  std::map<model::PartitionId, Divergence> diverged_;  // the last one found
  uint64_t repaired_ = 0;
  io::Tasks tasks_;
};

}  // namespace cantle::partd
