#include "cmd/partd/push/logic/local_history.h"

#include <algorithm>

#include "lib/control/proto/push/push_plan.h"

namespace cantle::proto::push {

namespace {

// Whether `source` or one of its ancestors certainly held data here. One that ended during its backfill may never have
// been created (full disk, server down). Nor may an initial replica, if this server never applied a map of the table.
bool ancestor_had_data(const model::Metadata& map, AssignmentId source, bool applied) {
  while (!source.none()) {
    const auto* parent = find_ended(map, source).assignment;
    if (parent == nullptr) return applied;  // the map forgets it only after this server has observed its end
    if (model::answers_reads(parent->state)) return applied || !reconcile::came_with_table(*parent);
    source = parent->source;
  }
  return false;
}

}  // namespace

TxnSeq LocalHistory::applied(const TableUuid& table) const {
  const auto it = applied_.find(table);
  return it == applied_.end() ? TxnSeq{} : it->second;
}

// A new table is recorded only when all its replicas exist. Otherwise the next start would report the rest as lost.
void LocalHistory::record_settled(const Table& t) {
  const bool complete = std::ranges::none_of(uncreated_, [&](const auto& u) { return u.second == t.uuid(); });
  if (t.settled().value != 0 && (complete || applied_.contains(t.uuid()))) applied_[t.uuid()] = t.settled();
  save();
}

// The next save() removes the table from the state file.
void LocalHistory::forget(const TableUuid& table) {
  applied_.erase(table);
  std::erase_if(uncreated_, [&](const auto& u) { return u.second == table; });
}

const ChildOf* LocalHistory::find_child(const PartitionId& child) const {
  const auto it = std::ranges::find(children_, child, &ChildOf::child);
  return it == children_.end() ? nullptr : &*it;
}

void LocalHistory::add_child(const ChildOf& child) {
  for (const auto& known : children_)
    if (known.child == child.child && known.attempt == child.attempt) return;
  children_.push_back(child);
  save();
}

void LocalHistory::forget_child(const PartitionId& child) {
  if (std::erase_if(children_, [&](const auto& known) { return known.child == child; }) > 0) save();
}

void LocalHistory::created(const Table& t, const AssignmentId& id) {
  if (uncreated_.erase(id) != 0) record_settled(t);
}

void LocalHistory::forget_unassigned(const Table& t) {
  std::erase_if(uncreated_, [&](const auto& u) {
    return u.second == t.uuid() && t.map()->partitions.by_assignment(u.first) == nullptr;
  });
}

bool LocalHistory::descends_from_uncreated(const Table& t, const model::Assignment& a) const {
  for (AssignmentId source = a.source; !source.none();) {
    if (uncreated_.contains(source)) return true;
    const auto* parent = find_ended(*t.map(), source).assignment;
    if (parent == nullptr || parent->server != ctx_.server()) return false;
    source = parent->source;
  }
  return false;
}

bool LocalHistory::never_created(const Table& t, const model::Assignment& a) const {
  return uncreated_.contains(a.id) || descends_from_uncreated(t, a) ||
         (reconcile::came_with_table(a) && !applied_.contains(t.uuid()) && !wiped_);
}

// A replica that awaits backfill has no data yet. Nor does an initial replica of a table that is new to this server.
bool LocalHistory::lost(const Table& t, const model::Assignment& a, const model::Partition* p) const {
  if (uncreated_.contains(a.id)) return false;
  const bool known_table = applied_.contains(t.uuid());
  if (p != nullptr && continues_here(*p, a)) {
    const auto sources = p->made_by_merge() ? model::merged_tenures(*t.map(), p->id, a) : std::vector{a.source};
    for (const auto& source : sources)
      if (ancestor_had_data(*t.map(), source, known_table)) return true;
    if (!known_table) return false;
  }
  const bool initial = p != nullptr && p->parent.none() && reconcile::came_with_table(a);
  return model::answers_reads(a.state) && (!initial || known_table);
}

}  // namespace cantle::proto::push
