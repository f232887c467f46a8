#include "cmd/partd/push/logic/map_reporter.h"

#include "lib/common/base/check.h"

namespace cantle::proto::push {

void MapReporter::settle(Table& t) {
  if (!t.settle()) return;
  for (const auto& ended : t.oldest_map()->ended)
    if (replicas_.any_of_partition(ended.id) == nullptr) history_.forget_child(ended.id);
  history_.record_settled(t);
  publish(t);
  ctx_.emit(MapShown{t.name(), t.settled()});
}

void MapReporter::indexed(const Table& t, TxnSeq txnseq) {
  auto& progress = progress_[t.uuid()];
  if (txnseq <= progress.indexed) return;
  progress.indexed = txnseq;
  publish(t);
}

// Publishing lets the map forget the partitions that ended here. The journal records a split or merge in one block,
// which could be damaged later, so the index must have it first (S62).
void MapReporter::publish(const Table& t) {
  if (blocks_removal(*t.map())) {
    withheld_.insert(t.uuid());
    return;
  }
  withheld_.erase(t.uuid());
  auto& progress = progress_[t.uuid()];
  const TxnSeq ended = reconcile::Lineage(*t.oldest_map(), ctx_.server()).last_end();
  if (ended <= progress.published && !awaited(*t.oldest_map(), progress.published)) return;
  if (ended <= progress.indexed) {
    CHECK(t.settled() >= progress.published);
    progress.published = t.settled();
    ctx_.emit(PublishObserved{t.name(), t.settled()});
  } else if (ended > progress.index_requested) {
    progress.index_requested = ended;
    ctx_.emit(Index{t.uuid(), ended});
  }
}

// Removing the slot of a dead server would end an emptied replica's wait for it (Recovery::refilled). Until an operator
// has marked that server dead, the map is not published as observed, which holds the removal at its barrier.
bool MapReporter::blocks_removal(const model::Metadata& map) const {
  for (const auto& p : map.partitions)
    for (const auto& move : p.moves) {
      const Replica* r = move.removes() && move.from_dead ? replicas_.live(p.id) : nullptr;
      if (r != nullptr && r->held().emptied && r->recovery().needs_repair_from(move.from) &&
          !reach_.written_off(model::find_assignment(p, move.from)->server))
        return true;
    }
  return false;
}

bool MapReporter::awaited(const model::Metadata& map, TxnSeq published) const {
  const auto here = [&](const auto& part) { return assignment_in(part.assignments, ctx_.server()) != nullptr; };
  for (const auto& p : map.partitions) {
    if (!map.dropped && p.min_txnseq <= published) continue;
    if (map.dropped && here(p)) return true;  // its replicas are in the trash, so the table can be forgotten
    if (!here(p) && !(p.split && (here(p.split->low) || here(p.split->high)))) continue;
    if ((p.split && p.split->since > published) || (p.merge && p.merge->since > published)) return true;
    for (const auto& move : p.moves)
      if (move.since > published) return true;
  }
  return false;
}

}  // namespace cantle::proto::push
