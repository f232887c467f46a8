#include "cmd/partd/push/logic/slot_removals.h"

#include "lib/control/model/survivor_handover.h"
#include "lib/control/proto/push/push_plan.h"

namespace cantle::proto::push {

const model::Partition* SlotRemovals::shrinking(const TableUuid& table, const PartitionId& partition) const {
  const Table* t = tables_.find(table);
  const auto* p = t != nullptr && t->active() ? t->map()->find(partition) : nullptr;
  return p != nullptr && survivor_handover(*p) != nullptr ? p : nullptr;
}

bool SlotRemovals::take_report(const DropAsked& in) {
  const auto& m = *in.message;
  const auto* p = shrinking(m.table_uuid, m.partition);
  if (p == nullptr || m.txnseq < p->min_txnseq) return false;
  const auto& move = p->moves.front();
  const auto* own = model::find_assignment(*p, ctx_.server());
  if (own == nullptr || own->id != m.assignment || own->id == move.from) return false;
  if (handed_over(p->id) != move.attempt) removals_[p->id] = {m.table_uuid, move.attempt, own->id, {own->id}};
  for (const auto& a : p->assignments)
    if (a.id != own->id && a.id != move.from)
      ctx_.emit(AskEpochs{a.server, tables_.find(m.table_uuid)->envelope(p->id, own->id, a.id)});
  ctx_.emit(Answer{in.call, model::Lsn{0}});
  return true;
}

void SlotRemovals::on(const EpochsAnswered& in) {
  const auto it = removals_.find(in.partition);
  if (it == removals_.end() || !in.answer || in.answer->handed_over != it->second.attempt) return;
  Removal& removal = it->second;
  removal.handed_over.insert(in.of);
  const auto* p = shrinking(removal.table, in.partition);
  if (p != nullptr && removal.handed_over.size() >= write_majority(p->assignments.size() - 1))
    ctx_.emit(FinishRemoval{tables_.find(removal.table)->name(), p->id, removal.own, removal.attempt});
}

void SlotRemovals::forget_ended() {
  std::erase_if(removals_, [&](const auto& entry) {
    const auto* p = shrinking(entry.second.table, entry.first);
    return p == nullptr || p->moves.front().attempt != entry.second.attempt;
  });
}

std::optional<model::AttemptId> SlotRemovals::handed_over(const PartitionId& partition) const {
  const auto it = removals_.find(partition);
  return it == removals_.end() ? std::nullopt : std::optional(it->second.attempt);
}

}  // namespace cantle::proto::push
