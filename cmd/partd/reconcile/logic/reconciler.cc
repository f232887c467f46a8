#include "cmd/partd/reconcile/logic/reconciler.h"

#include <set>
#include <utility>

namespace cantle::proto::reconcile {

std::optional<Say> regression(const std::string& table, const model::Metadata& map, model::TxnSeq applied) {
  if (map.txnseq >= applied) return std::nullopt;
  return Say{base::Level::error, "map-regressed",
             "table " + table + " went back to transaction " + to_string(map.txnseq) +
                 "; this server has already applied " + to_string(applied)};
}

const model::EndedPartition* Lineage::end_of(const model::PartitionId& partition, const model::AssignmentId& id) const {
  const auto* e = model::find_ended(map_, partition);
  if (e == nullptr || (map_.replication == model::Replication::quorum && !e->cut)) return nullptr;
  return assignment_in(e->parent_assignments, id) != nullptr ? e : nullptr;
}

model::TxnSeq Lineage::last_end() const {
  model::TxnSeq at;
  for (const auto& e : map_.ended)
    if (own(e) != nullptr) at = std::max(at, e.at);
  return at;
}

std::vector<const model::EndedPartition*> Lineage::parents(const model::PartitionId& partition) const {
  if (const auto* e = model::find_parent(map_, partition)) return {e};
  auto inputs = model::find_merged(map_, partition);
  if (inputs.size() != 2) inputs.clear();
  return inputs;
}

// The successor may itself have ended, if this server missed several operations.
Child Lineage::successor(const model::PartitionId& partition, const model::AssignmentId& source) const {
  const auto among = [&](const std::vector<model::Assignment>& assignments, model::Region region) {
    for (const auto& a : assignments)
      if (a.server == server_ && a.source == source) return Child{partition, a.id, region};
    return Child{partition, {}, region};
  };
  if (const auto* p = map_.find(partition)) return among(p->assignments, p->region);
  if (const auto* e = model::find_ended(map_, partition)) return among(e->parent_assignments, e->region);
  return {partition, {}, {}};
}

// The assignment of a merge's target names only the lower input as its source.
std::vector<Child> Lineage::successors(const model::EndedPartition& e, const model::AssignmentId& id) const {
  if (!e.was_merged()) return {successor(e.low, id), successor(e.high, id)};
  const auto inputs = parents(e.into);
  const auto* low = inputs.empty() ? nullptr : own(*inputs.front());
  return {low == nullptr ? Child{e.into, {}, {}} : successor(e.into, low->id)};
}

bool Lineage::visit_ancestors(const model::PartitionId& partition, const model::Assignment& a,
                              const std::function<bool(const model::AssignmentId&)>& visit) const {
  bool initial = true;
  std::set<model::AssignmentId> seen{a.id};  // a split and a later merge give two paths to one ancestor
  for (std::vector todo{std::pair{partition, &a}}; !todo.empty();) {
    const auto [at, assignment] = todo.back();
    todo.pop_back();
    const auto ended = assignment->source.none() ? std::vector<const model::EndedPartition*>{} : parents(at);
    if (ended.empty() && !came_with_table(*assignment)) initial = false;
    for (const auto* e : ended) {
      const auto* source = own(*e);
      if (source == nullptr || (e == ended.front() && source->id != assignment->source))
        initial = false;
      else if (seen.insert(source->id).second && visit(source->id))
        todo.emplace_back(e->id, source);
    }
  }
  return initial;
}

void Reconciler::replay() {
  for (const auto& e : in_.map.ended) replay(e);
}

void Reconciler::replay(const Ended& e) {
  const auto replica = participant(e);
  if (!replica) return;
  if (e.was_merged()) return replay_merge(e.into);
  if (replica->creating || !stop(replica->id, e)) return;
  const auto children = lineage_.successors(e, replica->id);
  if (children[0].assignment.none() && children[1].assignment.none())
    return retire(replica->id, "neither child is on this server any more");
  split(replica->id, e, children[0], children[1]);
}

// A replica that was replaced before its partition ended lacks the later writes, so it takes no part.
std::optional<Reconciler::Live> Reconciler::participant(const Ended& e) const {
  const auto replica = live(e.id);
  return replica && lineage_.end_of(e.id, replica->id) != nullptr ? replica : std::nullopt;
}

void Reconciler::replay_merge(const model::PartitionId& into) {
  const auto inputs = lineage_.parents(into);
  if (inputs.size() != 2) return;
  const Ended &low_end = *inputs[0], &high_end = *inputs[1];
  const auto low = participant(low_end), high = participant(high_end);
  // Both stop serving now, even if the merge has to wait.
  const bool low_ready = low && stop(low->id, low_end) && !low->creating;
  const bool high_ready = high && stop(high->id, high_end) && !high->creating;
  const Child target = lineage_.successors(low_end, {}).front();
  if (!high) return merge_alone(low->id, low_end, high_end, target);
  if (!low) return merge_alone(high->id, high_end, low_end, target);
  if (!low_ready || !high_ready) return defer_merge(low_end, high_end);
  if (!target.assignment.none()) return merge(low->id, high->id, low_end, high_end, target);
  retire(low->id, kTargetMoved);
  retire(high->id, kTargetMoved);
}

bool Reconciler::place(const model::Partition& p) {
  const auto* a = model::find_assignment(p, in_.server);
  return a == nullptr || place({{p.id, a->id, p.region}, p.interval, *a, &p});
}

bool Reconciler::place(const Wanted& wanted) {
  const Child& id = wanted.id;
  if (const auto replica = live(id.partition)) {
    if (replica->id == id.assignment) return true;
    retire(replica->id, kReplaced);  // the partition left this server and came back
  }
  if (stored(id.assignment) || must_wait(id.partition)) return true;
  const bool wiped = in_.first_map && in_.wiped;
  if (!wiped && !lost(wanted)) {
    create(wanted);
    return true;
  }
  const std::string text = "METADATA of table " + in_.table + " says that server " + in_.server.name +
                           " holds partition " + to_string(id.partition) + " (assignment " + to_string(id.assignment) +
                           "), but the replica is not in this data directory. If the data is lost, start the server "
                           "with a new --id and move its replicas: zkctl node replace " +
                           in_.server.name + " NEW";
  // A running server goes on serving its other replicas.
  if (in_.first_map)
    exit({text});
  else
    say({base::Level::error, "copy-lost", text});
  return !in_.first_map;
}

void Reconciler::review(const model::PartitionId& partition, const Id& id) {
  const auto* p = in_.map.find(partition);
  if (p == nullptr) return review_unlisted(id, model::find_ended(in_.map, partition));
  if (const auto* a = model::find_assignment(*p, id)) return keep(id, *a);
  retire(id, kReplaced);
}

void Reconciler::report_unknown(base::Level level, const model::PartitionId& partition, const Id& id) {
  say({level, "copy-unknown",
       "partition " + to_string(partition) + " assignment " + to_string(id) + " of table " + in_.table +
           " is not in METADATA; it is kept but not served"});
}

}  // namespace cantle::proto::reconcile
