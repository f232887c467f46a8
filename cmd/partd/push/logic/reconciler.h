// PushReconciler: the policy of push tables for the shared reconciler. It gives each local replica its role, and starts
// store operations through StoreOps.
//
// A push replica may hold the only copy of a write at level `one`. Retiring it therefore only sets it aside, until
// replpush has delivered its records.
#pragma once

#include <optional>
#include <string_view>
#include <utility>

#include "cmd/partd/push/logic/peers.h"
#include "cmd/partd/push/logic/store_ops.h"
#include "cmd/partd/reconcile/logic/reconciler.h"

namespace cantle::proto::push {

class PushReconciler final : reconcile::Reconciler {
 public:
  PushReconciler(const Context& ctx, const Tables& tables, Peers& peers, Replicas& replicas, LocalHistory& history,
                 RecoveryMonitor& monitor, StoreOps& ops, Table& table, bool first_map)
      : Reconciler({ctx.server(), table.name(), *table.map(), first_map, history.wiped()}),
        ctx_(ctx),
        tables_(tables),
        peers_(peers),
        replicas_(replicas),
        history_(history),
        monitor_(monitor),
        ops_(ops),
        table_(table) {}

  // Returns false after emitting Exit: the table's first map assigns data to this server that it has lost.
  bool run();
  // Visits only the changed partitions if the new map changes only assignments, as moves do.
  void run_since(const model::Metadata& before);

 private:
  std::optional<Live> live(const PartitionId& partition) const override;
  bool stored(const Id& id) const override { return replicas_.find(id) != nullptr; }
  void create(const Wanted& wanted) override;
  void keep(const Id& id, const model::Assignment& a) override { replica(id).assign(Role::serving, a.state); }
  void split(const Id& parent, const Ended& e, const Child& low, const Child& high) override {
    ops_.split(table_, replica(parent), e, low, high);
  }
  void merge(const Id& low, const Id& high, const Ended& e, const Ended&, const Child& target) override {
    ops_.merge(table_, replica(low), replica(high), e, target);
  }
  void defer_merge(const Ended& a, const Ended& b) override { table_.deferred().insert({a.id, b.id, a.into}); }
  void say(Say line) override { ctx_.emit(std::move(line)); }
  void exit(Exit reason) override { ctx_.emit(std::move(reason)); }
  void retire(const Id& id, std::string_view) override { ops_.set_aside(table_, replica(id)); }
  bool lost(const Wanted& missing) override;
  void merge_alone(const Id& id, const Ended& present, const Ended& missing, const Child& target) override;
  void review_unlisted(const Id& id, const Ended* ended) override;

  Replica& replica(const Id& id) const { return *replicas_.find(id); }
  bool place_split_children(const model::Partition& p);
  void assign_role(Replica& r);
  const model::Assignment* split_assignment(const Replica& r) const;
  bool split_aborted(const Replica& r) const;
  Replica* prepare_to_serve(const model::Partition& p);

  const Context& ctx_;
  const Tables& tables_;
  Peers& peers_;
  Replicas& replicas_;
  LocalHistory& history_;
  RecoveryMonitor& monitor_;
  StoreOps& ops_;
  Table& table_;
};

}  // namespace cantle::proto::push
