// PageChecker checks one page of a local replica: it reads every byte, compares the page with the peers, and repairs
// what is damaged, missing or stale. It remembers divergence that it left in place, for the server's status.
#pragma once

#include "cmd/partd/repair/damage_repairer.h"
#include "cmd/partd/repair/logic/comparison.h"

namespace cantle::partd {

class PageChecker {
 public:
  using Done = std::function<void(base::Result<model::RepairCheckReply>)>;

  PageChecker(io::Loop& loop, store::Engine& engine, ReplicaAccess& access, DamageRepairer& damage)
      : loop_(loop), engine_(engine), access_(access), damage_(damage) {}

  // A push record counts as missing only once it is `settle` old; until then the check waits for it to arrive.
  void check(const model::RepairCheck& request, PageSize size, base::Duration settle, Done done);
  void report(model::StatusReply& status) const;

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;
  void check_gap(const JobPtr& job, const model::Interval& gap);
  void compare(const JobPtr& job, repair::Page page);
  void await_replication(const JobPtr& job);
  void copy(const JobPtr& job);
  void finish(const JobPtr& job);

  io::Loop& loop_;
  store::Engine& engine_;
  ReplicaAccess& access_;
  DamageRepairer& damage_;
  struct Divergence {
    std::string key, text;
  };
  std::map<model::PartitionId, Divergence> diverged_;  // the last one found
  uint64_t repaired_ = 0;
};

}  // namespace cantle::partd
