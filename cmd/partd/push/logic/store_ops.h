// StoreOps: asks the store to create, split, merge, set aside and drop replicas, and handles the results.
//
// An operation keeps the installed map from settling until it ends. A failed split or merge never ends. Any other
// failure schedules a new pass of the reconciler. A replica that is set aside is kept until replpush has delivered
// and verified its records and asks to drop it.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "cmd/partd/push/logic/map_reporter.h"
#include "cmd/partd/push/logic/recovery_monitor.h"

namespace cantle::proto::push {

class StoreOps {
 public:
  struct Pending {
    Table* table = nullptr;
    TxnSeq pin;
  };

  StoreOps(const Context& ctx, const Tables& tables, Replicas& replicas, LocalHistory& history, MapReporter& reporter,
           RecoveryMonitor& monitor)
      : ctx_(ctx), tables_(tables), replicas_(replicas), history_(history), reporter_(reporter), monitor_(monitor) {}

  void create(Table& t, const Child& id, const model::Interval& interval, bool expects_snapshot);
  void split(Table& t, Replica& parent, const model::EndedPartition& e, const Child& low, const Child& high);
  void merge(Table& t, Replica& low, Replica& high, const model::EndedPartition& e, const Child& target);
  void set_aside(Table& t, Replica& r);
  void drop(Replica& r, std::string why);
  void drop_table(const TableUuid& table);
  void forget(const TableUuid& table) { retry_at_.erase(table); }

  // The caller starts any operations that waited for the new replica, and then passes the result to finish().
  std::optional<Pending> created(const Created& in);
  void finish(const Pending& op) { reporter_.unpin(*op.table, op.pin); }
  void on(const Divided& in) { reshaped(splitting_, in.parent, in.status, "divide"); }
  void on(const Merged& in) { reshaped(merging_, in.target, in.status, "merge"); }
  void on(const SetAsideDone& in);
  void on(const Dropped& in);
  void on(const DropAsked& in);

  std::set<AssignmentId> setting_aside() const;
  bool retry_scheduled(const Table& t) const { return retry_at_.contains(t.uuid()); }
  bool take_due_retry(const Table& t);
  void retry_set_asides(const Table& t);

 private:
  static Pending begin(Table& t) { return {&t, t.pin_previous()}; }
  void retry_later(const Table& t) { retry_at_[t.uuid()] = ctx_.now().at + kAskEvery; }
  void reshaped(std::map<PartitionId, Pending>& ops, const PartitionId& id, const base::Status& status,
                const char* event);

  const Context& ctx_;
  const Tables& tables_;
  Replicas& replicas_;
  LocalHistory& history_;
  MapReporter& reporter_;
  RecoveryMonitor& monitor_;
  std::map<PartitionId, Pending> creating_, splitting_, merging_;  // splits by parent, merges by target
  std::map<AssignmentId, Pending> setting_aside_, dropping_;
  std::map<PartitionId, Held> reused_;  // old replicas, which the store keeps if the creation fails
  std::set<AssignmentId> failed_set_asides_;
  std::map<AssignmentId, CallId> drop_calls_;
  std::map<TableUuid, base::Instant> retry_at_;
};

}  // namespace cantle::proto::push
