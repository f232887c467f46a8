// RecoveryMonitor: polls the replicas that are in catch-up, repair or backfill (recovery.h) and reports when they
// finish.
#pragma once

#include <map>
#include <set>

#include "cmd/partd/push/logic/local_history.h"
#include "cmd/partd/push/logic/replicas.h"

namespace cantle::proto::push {

class RecoveryMonitor {
 public:
  RecoveryMonitor(const Context& ctx, const Reachability& reach, const Replicas& replicas, const LocalHistory& history)
      : ctx_(ctx), reach_(reach), replicas_(replicas), history_(history) {}

  void begin_catch_up(const Table& t);  // after the table's first map
  void watch(const Table& t, const Replica& r);
  void cancel_backfill(const Table& t, const Replica& r) { unfilled_[t.uuid()].erase(r.id()); }
  void forget(const TableUuid& table) {
    watched_.erase(table);
    unfilled_.erase(table);
  }
  void reset_backfills(const Table& t) { unfilled_.erase(t.uuid()); }
  void poll(const Table& t);

  void on(const EpochsAnswered& in);
  void on(const FillSeen& in);
  void stream_ended(const Table& t, Replica& r, const model::BulkEnd& message);

 private:
  bool poll(const Table& t, Replica& r);  // false if it needs no more polling
  void check_catch_up(const Table& t, Replica& r, const Recovery::Sources& sources);
  bool backfilled(const Table& t, const Replica& r) const;
  const model::Partition* backfill_source(const Table& t, const Replica& r) const;

  const Context& ctx_;
  const Reachability& reach_;
  const Replicas& replicas_;
  const LocalHistory& history_;
  std::map<TableUuid, std::set<AssignmentId>> watched_;
  std::map<TableUuid, std::set<AssignmentId>> unfilled_;  // INITIALIZING, and no MarkAvailable emitted yet
};

}  // namespace cantle::proto::push
