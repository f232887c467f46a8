#include "cmd/partd/push/logic/reconciler.h"

#include <utility>
#include <vector>

#include "lib/common/base/check.h"

namespace cantle::proto::push {

bool PushReconciler::run() {
  CHECK(table_.active());
  ops_.retry_set_asides(table_);
  auto& deferred = table_.deferred();
  deferred.clear();
  replay();
  for (const auto& p : in_.map.partitions) {
    if (deferred.contains(p.id)) continue;
    if (!place(p) || (p.split && !place_split_children(p))) return false;
  }
  history_.forget_unassigned(table_);
  monitor_.reset_backfills(table_);
  for (const auto& [id, r] : replicas_.all())
    if (r->held().table == table_.uuid() && !r->aside() && !r->dropping() && !deferred.contains(r->partition()))
      assign_role(*r);
  std::vector<Table::Served> served;
  for (const auto& p : in_.map.partitions)
    if (Replica* r = prepare_to_serve(p)) served.push_back({&p, r});
  table_.set_served(std::move(served));
  peers_.set_partners(tables_.servers());
  return true;
}

void PushReconciler::run_since(const model::Metadata& before) {
  const auto& map = in_.map;
  if (ops_.retry_scheduled(table_) || !table_.deferred().empty() || history_.any_uncreated() || before.dropped ||
      before.ended != map.ended || before.next_region != map.next_region ||
      before.partitions.size() != map.partitions.size())
    return void(run());
  std::vector<const model::Partition*> changed;
  auto old = before.partitions.begin();
  for (const auto& p : map.partitions) {
    const auto& was = *old++;
    if (&was == &p) continue;  // shared by both maps, so its entry in served() stays valid
    if (was.id != p.id || being_reshaped(was) || being_reshaped(p)) return void(run());
    changed.push_back(&p);
  }
  for (const auto* p : changed) {
    place(*p);
    if (Replica* r = replicas_.live(p->id); r != nullptr && !r->dropping()) assign_role(*r);
    table_.update_served(*p, prepare_to_serve(*p));
  }
  peers_.set_partners(tables_.servers());
}

std::optional<reconcile::Reconciler::Live> PushReconciler::live(const PartitionId& partition) const {
  const Replica* r = replicas_.live(partition);
  return r == nullptr ? std::nullopt : std::optional(Live{r->id(), r->creating()});
}

void PushReconciler::create(const Wanted& wanted) {
  ops_.create(table_, wanted.id, wanted.interval, !model::answers_reads(wanted.assignment.state));
}

bool PushReconciler::lost(const Wanted& missing) {
  const auto& a = missing.assignment;
  if (history_.descends_from_uncreated(table_, a)) history_.add_uncreated(table_.uuid(), a.id);
  return history_.lost(table_, a, missing.partition);
}

// If the missing input is lost, review_unlisted() sets the other one aside. If it never existed, it has acknowledged no
// writes, so an empty replica can take its place.
void PushReconciler::merge_alone(const Id&, const Ended& present, const Ended& missing, const Child&) {
  const auto* own = lineage_.own(missing);
  if (own == nullptr || live(missing.id) || stored(own->id) || !history_.never_created(table_, *own)) return;
  history_.add_uncreated(table_.uuid(), own->id);
  ops_.create(table_, {missing.id, own->id, missing.region}, missing.interval, false);
  defer_merge(present, missing);
}

bool PushReconciler::place_split_children(const model::Partition& p) {
  const auto& s = *p.split;
  for (const auto* child : {&s.low, &s.high})
    for (const auto& a : child->assignments) {
      if (a.server != ctx_.server()) continue;
      const auto* source = a.source.none() ? nullptr : model::find_assignment(p, a.source);
      if (source != nullptr && source->server == a.server) continue;  // it will be split off the local parent
      const auto interval =
          child == &s.low ? model::Interval{p.interval.begin, s.point} : model::Interval{s.point, p.interval.end};
      history_.add_child({child->id, p.id, s.attempt});  // even if the replica exists: a full disk can lose this record
      if (!place({{child->id, a.id, child->region}, interval, a})) return false;
      if (Replica* r = replicas_.live(child->id)) r->assign(Role::child, a.state);
    }
  return true;
}

void PushReconciler::assign_role(Replica& r) {
  review(r.partition(), r.id());
  monitor_.watch(table_, r);
}

void PushReconciler::review_unlisted(const Id& id, const Ended* ended) {
  Replica& r = replica(id);
  if (const auto* a = split_assignment(r)) return r.assign(Role::child, a->state);
  if (ended == nullptr && split_aborted(r)) return ops_.drop(r, "split aborted");
  // If the map has allocated the region number but no longer lists it, the partition ended or was aborted, and was
  // forgotten before this server noticed. A number that the map has not reached proves nothing.
  if (ended != nullptr || (r.held().region.value != 0 && r.held().region < in_.map.next_region)) {
    if (!r.creating()) ops_.set_aside(table_, r);
  } else if (r.mark_unknown()) {
    report_unknown(base::Level::error, r.partition(), id);
  }
}

const model::Assignment* PushReconciler::split_assignment(const Replica& r) const {
  for (const auto& known : history_.children()) {
    if (known.child != r.partition()) continue;
    const auto* p = in_.map.find(known.parent);
    if (p == nullptr || !p->split || p->split->attempt != known.attempt) return nullptr;
    for (const auto* child : {&p->split->low, &p->split->high})
      if (const auto* a = assignment_in(child->assignments, r.id())) return a;
  }
  return nullptr;
}

// The parent still exists without this split, or ended in another operation. The child can be dropped unverified,
// because its acknowledged records are on a majority of the parent's slots.
bool PushReconciler::split_aborted(const Replica& r) const {
  const auto* known = history_.find_child(r.partition());
  if (known == nullptr) return false;
  if (const auto* p = in_.map.find(known->parent)) return !p->split || p->split->attempt != known->attempt;
  const auto* e = model::find_ended(in_.map, known->parent);
  return e != nullptr && e->attempt != known->attempt;
}

// Returns null if the partition is not served here.
Replica* PushReconciler::prepare_to_serve(const model::Partition& p) {
  Replica* r = replicas_.live(p.id);
  if (r == nullptr || r->role() != Role::serving) return nullptr;
  replicas_.update_targets(table_, p, *r);
  return r;
}

}  // namespace cantle::proto::push
