#include "cmd/partd/push/logic/reconciler.h"

#include <string>
#include <utility>
#include <vector>

#include "lib/common/base/check.h"

namespace cantle::proto::push {

bool Reconciler::reconcile(Table& t, bool first_map) {
  CHECK(t.active());
  ops_.retry_set_asides(t);
  apply_splits_and_merges(t);
  if (!create_missing(t, first_map)) return false;
  monitor_.reset_backfills(t);
  const auto& deferred = deferred_[t.uuid()];
  for (const auto& [id, r] : replicas_.all()) {
    if (r->held().table != t.uuid() || r->aside() || r->dropping() || deferred.contains(r->partition())) continue;
    assign_role(t, *r);
    monitor_.watch(t, *r);
  }
  std::vector<Table::Served> served;
  for (const auto& p : t.map()->partitions)
    if (Replica* r = prepare_to_serve(t, p)) served.push_back({&p, r});
  t.set_served(std::move(served));
  peers_.set_partners(tables_.servers());
  return true;
}

void Reconciler::reconcile_since(Table& t, const model::Metadata& before) {
  const auto& map = *t.map();
  if (ops_.retry_scheduled(t) || !deferred_[t.uuid()].empty() || history_.any_uncreated() || before.dropped ||
      before.ended != map.ended || before.next_region != map.next_region ||
      before.partitions.size() != map.partitions.size())
    return void(reconcile(t));
  std::vector<const model::Partition*> changed;
  auto old = before.partitions.begin();
  for (const auto& p : map.partitions) {
    const auto& was = *old++;
    if (&was == &p) continue;  // shared by both maps, so its entry in served() stays valid
    if (was.id != p.id || being_reshaped(was) || being_reshaped(p)) return void(reconcile(t));
    changed.push_back(&p);
  }
  for (const auto* p : changed) {
    if (const auto* a = model::find_assignment(*p, ctx_.server()))
      ensure_replica(t, {p->id, a->id, p->region}, p->interval, *a, p, false);
    if (Replica* r = replicas_.live(p->id); r != nullptr && !r->dropping()) {
      assign_role(t, *r);
      monitor_.watch(t, *r);
    }
    t.update_served(*p, prepare_to_serve(t, *p));
  }
  peers_.set_partners(tables_.servers());
}

void Reconciler::drop_table(Table& t) {
  t.set_served({});
  ops_.drop_table(t.uuid());
  peers_.set_partners(tables_.servers());
}

void Reconciler::on(const Created& in) {
  const auto op = ops_.created(in);
  if (!op) return;
  // A newer map may have ended the partition in the meantime.
  Table& t = *op->table;
  const Replica* r = replicas_.live(in.partition);
  if (r != nullptr && t.active() && t.map()->partitions.by_assignment(r->id()) == nullptr) reconcile(t);
  ops_.finish(*op);
}

// Oldest first, so that a server that missed several splits and merges replays them in order (S42, S45).
void Reconciler::apply_splits_and_merges(Table& t) {
  deferred_[t.uuid()].clear();
  for (const auto& e : t.map()->ended) {
    if (e.was_merged())
      apply_merge(t, e);
    else if (Replica* r = replicas_.live(e.id);
             r != nullptr && !r->creating() && assignment_in(e.parent_assignments, r->id()) != nullptr)
      ops_.split(t, *r, e);
  }
}

void Reconciler::apply_merge(Table& t, const model::EndedPartition& e) {
  const auto inputs = model::find_merged(*t.map(), e.into);
  if (inputs.size() != 2 || inputs[0] != &e) return;  // both ended together; handle them once, for the lower one
  Replica* local[2] = {};
  const model::Assignment* own[2] = {};
  for (size_t i = 0; i < 2; i++) {
    own[i] = assignment_in(inputs[i]->parent_assignments, ctx_.server());
    local[i] = replicas_.live(inputs[i]->id);
    if (own[i] == nullptr || (local[i] != nullptr && local[i]->id() != own[i]->id)) return;
  }
  if (local[0] == nullptr && local[1] == nullptr) return;  // already merged, or neither was ever here
  if (local[0] == nullptr || local[1] == nullptr) {
    const size_t i = local[0] == nullptr ? 0 : 1;
    // If the missing input is lost, the other one is set aside. If it never existed, it has acknowledged no writes,
    // so an empty replica can take its place.
    if (replicas_.find(own[i]->id) != nullptr || !history_.never_created(t, *own[i])) return;
    history_.add_uncreated(t.uuid(), own[i]->id);
    ops_.create(t, {inputs[i]->id, own[i]->id, inputs[i]->region}, inputs[i]->interval, false);
  } else if (!local[0]->creating() && !local[1]->creating()) {
    return ops_.merge(t, *local[0], *local[1], e);
  }
  deferred_[t.uuid()].insert({inputs[0]->id, inputs[1]->id, e.into});
}

bool Reconciler::create_missing(Table& t, bool first_map) {
  const auto& deferred = deferred_[t.uuid()];
  for (const auto& p : t.map()->partitions) {
    if (deferred.contains(p.id)) continue;
    const auto* a = model::find_assignment(p, ctx_.server());
    if (a != nullptr && !ensure_replica(t, {p.id, a->id, p.region}, p.interval, *a, &p, first_map)) return false;
    if (p.split && !create_split_children(t, p, first_map)) return false;
  }
  history_.forget_unassigned(t);
  return true;
}

bool Reconciler::create_split_children(Table& t, const model::Partition& p, bool first_map) {
  const auto& s = *p.split;
  for (const auto* child : {&s.low, &s.high})
    for (const auto& a : child->assignments) {
      if (a.server != ctx_.server()) continue;
      const auto* source = a.source.none() ? nullptr : model::find_assignment(p, a.source);
      if (source != nullptr && source->server == a.server) continue;  // it will be split off the local parent
      const auto interval =
          child == &s.low ? model::Interval{p.interval.begin, s.point} : model::Interval{s.point, p.interval.end};
      history_.add_child({child->id, p.id, s.attempt});  // even if the replica exists: a full disk can lose this record
      if (!ensure_replica(t, {child->id, a.id, child->region}, interval, a, nullptr, first_map)) return false;
      if (Replica* r = replicas_.live(child->id)) r->assign(Role::child, a.state);
    }
  return true;
}

bool Reconciler::ensure_replica(Table& t, const Child& id, const model::Interval& interval, const model::Assignment& a,
                                const model::Partition* p, bool first_map) {
  if (Replica* r = replicas_.live(id.partition)) {
    if (r->id() == a.id) return true;
    ops_.set_aside(t, *r);  // an older assignment (S6)
  }
  if (replicas_.find(a.id) != nullptr) return true;  // set aside or being dropped
  if (history_.descends_from_uncreated(t, a)) history_.add_uncreated(t.uuid(), a.id);
  if (!history_.lost(t, a, p, first_map)) {
    ops_.create(t, id, interval, !model::answers_reads(a.state));
    return true;
  }
  const std::string text = "METADATA of table " + t.name() + " says that server " + ctx_.server().name +
                           " holds partition " + to_string(id.partition) + " (assignment " + to_string(a.id) +
                           "), but the replica is not in this data directory. If the data is lost, start the server "
                           "with a new --id and move its replicas: zkctl node replace " +
                           ctx_.server().name + " NEW";
  if (first_map)
    ctx_.emit(Exit{text});
  else
    ctx_.log(base::Level::error, "copy-lost", text);
  return !first_map;
}

void Reconciler::assign_role(Table& t, Replica& r) {
  if (const auto* p = t.map()->find(r.partition())) {
    const auto* a = model::find_assignment(*p, r.id());
    return a == nullptr ? ops_.set_aside(t, r) : r.assign(Role::serving, a->state);
  }
  if (const auto* a = split_assignment(t, r)) return r.assign(Role::child, a->state);
  const bool ended = ended_partition(*t.map(), r.partition()) != nullptr;
  if (!ended && split_aborted(t, r)) return ops_.drop(r, "split aborted");
  // If the map has allocated the region number but no longer lists it, the partition ended or was aborted, and was
  // forgotten before this server noticed. A number that the map has not reached proves nothing.
  if (ended || (r.held().region.value != 0 && r.held().region < t.map()->next_region)) {
    if (!r.creating()) ops_.set_aside(t, r);
  } else if (r.mark_unknown()) {  // absence from the map is never a reason to delete (S52)
    ctx_.log(base::Level::error, "copy-unknown",
             "partition " + to_string(r.partition()) + " assignment " + to_string(r.id()) + " of table " + t.name() +
                 " is not in METADATA; it is kept but not served");
  }
}

const model::Assignment* Reconciler::split_assignment(const Table& t, const Replica& r) const {
  for (const auto& known : history_.children()) {
    if (known.child != r.partition()) continue;
    const auto* p = t.map()->find(known.parent);
    if (p == nullptr || !p->split || p->split->attempt != known.attempt) return nullptr;
    for (const auto* child : {&p->split->low, &p->split->high})
      if (const auto* a = assignment_in(child->assignments, r.id())) return a;
  }
  return nullptr;
}

// The parent still exists without this split, or ended in another operation. The child can be dropped unverified,
// because its acknowledged records are on a majority of the parent's slots.
bool Reconciler::split_aborted(const Table& t, const Replica& r) const {
  const auto* known = history_.find_child(r.partition());
  if (known == nullptr) return false;
  if (const auto* p = t.map()->find(known->parent)) return !p->split || p->split->attempt != known->attempt;
  const auto* e = ended_partition(*t.map(), known->parent);
  return e != nullptr && e->attempt != known->attempt;
}

// Returns null if the partition is not served here.
Replica* Reconciler::prepare_to_serve(const Table& t, const model::Partition& p) {
  Replica* r = replicas_.live(p.id);
  if (r == nullptr || r->role() != Role::serving) return nullptr;
  replicas_.update_targets(t, p, *r);
  return r;
}

}  // namespace cantle::proto::push
