// Reconciler: compares the local replicas with a table's installed map, gives each its role, and starts the store
// operations that remove the differences. A pass is idempotent.
#pragma once

#include <map>
#include <set>

#include "cmd/partd/push/logic/peers.h"
#include "cmd/partd/push/logic/store_ops.h"

namespace cantle::proto::push {

class Reconciler {
 public:
  Reconciler(const Context& ctx, const Tables& tables, Peers& peers, Replicas& replicas, LocalHistory& history,
             RecoveryMonitor& monitor, StoreOps& ops)
      : ctx_(ctx),
        tables_(tables),
        peers_(peers),
        replicas_(replicas),
        history_(history),
        monitor_(monitor),
        ops_(ops) {}

  // Returns false after emitting Exit: the table's first map assigns data to this server that it has lost.
  bool reconcile(Table& t, bool first_map = false);
  // Visits only the changed partitions if the new map changes only assignments, as moves do.
  void reconcile_since(Table& t, const model::Metadata& before);
  void drop_table(Table& t);
  void forget(const TableUuid& table) { deferred_.erase(table); }
  void on(const Created& in);

 private:
  void apply_splits_and_merges(Table& t);
  void apply_merge(Table& t, const model::EndedPartition& e);
  bool create_missing(Table& t, bool first_map);
  bool create_split_children(Table& t, const model::Partition& p, bool first_map);
  bool ensure_replica(Table& t, const Child& id, const model::Interval& interval, const model::Assignment& a,
                      const model::Partition* p, bool first_map);
  void assign_role(Table& t, Replica& r);
  const model::Assignment* split_assignment(const Table& t, const Replica& r) const;
  bool split_aborted(const Table& t, const Replica& r) const;
  Replica* prepare_to_serve(const Table& t, const model::Partition& p);

  const Context& ctx_;
  const Tables& tables_;
  Peers& peers_;
  Replicas& replicas_;
  LocalHistory& history_;
  RecoveryMonitor& monitor_;
  StoreOps& ops_;
  // The inputs and targets of merges that wait for an input to be created. The rest of the pass skips them.
  std::map<TableUuid, std::set<PartitionId>> deferred_;
};

}  // namespace cantle::proto::push
