// LocalHistory: the maps that this server has applied, the split children that it has begun, and the replicas that it
// failed to create. It tells a lost replica from one that never existed here. The first two are saved with Remember.
#pragma once

#include <map>
#include <vector>

#include "cmd/partd/push/logic/tables.h"

namespace cantle::proto::push {

class LocalHistory {
 public:
  LocalHistory(const Context& ctx, const Self& self)
      : ctx_(ctx), wiped_(self.fresh_under_known_name), applied_(self.seen), children_(self.children) {}

  bool wiped() const { return wiped_; }
  TxnSeq applied(const TableUuid& table) const;  // 0 if none
  void record_settled(const Table& t);
  const std::map<TableUuid, TxnSeq>& all_applied() const { return applied_; }
  void forget(const TableUuid& table);

  const ChildOf* find_child(const PartitionId& child) const;
  const std::vector<ChildOf>& children() const { return children_; }
  void add_child(const ChildOf& child);
  void forget_child(const PartitionId& child);

  bool any_uncreated() const { return !uncreated_.empty(); }
  void add_uncreated(const TableUuid& table, const AssignmentId& id) { uncreated_[id] = table; }
  void created(const Table& t, const AssignmentId& id);
  void forget_unassigned(const Table& t);

  // These apply to an assignment of this server that has no local replica.
  // Its ancestor was split before the store could create it.
  bool descends_from_uncreated(const Table& t, const model::Assignment& a) const;
  // The disk was full, or this server has been down since the table was created.
  bool never_created(const Table& t, const model::Assignment& a) const;
  // It should have data (S6). `p` is null for a child of an unfinished split.
  bool lost(const Table& t, const model::Assignment& a, const model::Partition* p) const;

 private:
  void save() const { ctx_.emit(Remember{applied_, children_}); }

  const Context& ctx_;
  const bool wiped_;
  std::map<TableUuid, TxnSeq> applied_;
  std::vector<ChildOf> children_;
  std::map<AssignmentId, TableUuid> uncreated_;
};

}  // namespace cantle::proto::push
