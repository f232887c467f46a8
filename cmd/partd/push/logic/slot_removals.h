// SlotRemovals: finishes the removal of a slot whose replica cannot hand over its records (survivor_handover()).
//
// An acknowledged write may be on only half of the remaining replicas. Any majority of them includes one that has it,
// so it is on a majority again once a majority have each sent their records to a majority. replpush reports that for
// the local replica with a drop request, and the other replicas are asked with `epochs`.
//
// Nothing is stored: replpush repeats its report until the map shows that the removal has ended.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "cmd/partd/push/logic/tables.h"

namespace cantle::proto::push {

class SlotRemovals {
 public:
  SlotRemovals(const Context& ctx, const Tables& tables) : ctx_(ctx), tables_(tables) {}

  bool take_report(const DropAsked& in);  // false: it is an ordinary drop request
  void on(const EpochsAnswered& in);
  void forget_ended();
  std::optional<model::AttemptId> handed_over(const PartitionId& partition) const;

 private:
  struct Removal {
    TableUuid table;
    model::AttemptId attempt;
    AssignmentId own;
    std::set<AssignmentId> handed_over;
  };
  // Null unless the installed map has such a removal in the partition.
  const model::Partition* shrinking(const TableUuid& table, const PartitionId& partition) const;

  const Context& ctx_;
  const Tables& tables_;
  std::map<PartitionId, Removal> removals_;
};

}  // namespace cantle::proto::push
