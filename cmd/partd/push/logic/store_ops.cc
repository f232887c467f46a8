#include "cmd/partd/push/logic/store_ops.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "lib/common/base/check.h"
#include "lib/control/proto/push/mover_plan.h"

namespace cantle::proto::push {

// A journal block names only the partition, so the store holds one replica of it at a time. It reuses an old replica
// under the new assignment, once no other operation on that replica is in progress.
void StoreOps::create(Table& t, const Child& id, const model::Interval& interval, bool expects_snapshot) {
  if (const Replica* old = replicas_.any_of_partition(id.partition)) {
    if (old->dropping() || setting_aside_.contains(old->id())) return retry_later(t);
    reused_[id.partition] = old->held();
    replicas_.remove(old->id());
  }
  Replica& r = replicas_.add(t, id, interval);
  r.begin_create();
  creating_[id.partition] = begin(t);
  ctx_.emit(Create{r.held(), t.name(), expects_snapshot});
}

std::optional<StoreOps::Pending> StoreOps::created(const Created& in) {
  const auto op = creating_.extract(in.partition);
  if (!op) return std::nullopt;
  const auto reused = reused_.extract(in.partition);
  const Table& t = *op.mapped().table;
  Replica* r = replicas_.live(in.partition);
  if (!in.status) {
    ctx_.log(in.status.error().code == base::Code::overloaded ? base::Level::info : base::Level::error, "create",
             "partition " + to_string(in.partition) + ": " + to_string(in.status.error()));
    if (r != nullptr) {
      history_.add_uncreated(r->held().table, r->id());
      replicas_.remove(r->id());
      if (reused) replicas_.insert(reused.mapped());
    }
    retry_later(t);
    if (in.status.error().code == base::Code::overloaded)
      retry_at_[t.uuid()] = ctx_.now().at + std::chrono::milliseconds(kRetryAfterMs);
  } else if (r != nullptr) {
    r->created();
    history_.created(t, r->id());
  }
  return op.mapped();
}

void StoreOps::split(Table& t, Replica& parent, const model::EndedPartition& e, const Child& low, const Child& high) {
  const bool low_here = !low.assignment.none(), high_here = !high.assignment.none();
  CHECK(!parent.creating() && (low_here || high_here));
  ctx_.emit(Divide{e.id, e.attempt, e.point, low, high});
  const model::Interval low_keys{parent.held().interval.begin, e.point}, high_keys{e.point, parent.held().interval.end};
  if (low_here) replicas_.add_split_child(t, parent, low, Side::low, low_keys);
  if (high_here) replicas_.add_split_child(t, parent, high, Side::high, high_keys);
  splitting_[e.id] = begin(t);
  if (low_here && high_here) return replicas_.remove(parent.id());
  replicas_.set_aside(parent, low_here ? high_keys : low_keys);  // keeps the other half until it is verified
}

void StoreOps::merge(Table& t, Replica& low, Replica& high, const model::EndedPartition& e, const Child& target) {
  CHECK(!low.creating() && !high.creating());
  ctx_.emit(Merge{low.partition(), high.partition(), e.attempt, target});
  Replica& r = replicas_.add(t, target, {low.held().interval.begin, high.held().interval.end},
                             low.held().emptied || high.held().emptied);
  r.recovery().inherit(low.recovery());
  r.recovery().inherit(high.recovery());
  // The new log begins after both old ones, and its track does not know their unacknowledged blocks. It therefore has
  // no mark for a target, and reports nothing as settled, until replpush confirms that the target has both old logs.
  r.track().begin({std::max({low.track().last().value, high.track().last().value, uint64_t{1}})});
  merging_[target.partition] = begin(t);
  replicas_.remove(low.id());
  replicas_.remove(high.id());
}

void StoreOps::reshaped(std::map<PartitionId, Pending>& ops, const PartitionId& id, const base::Status& status,
                        const char* event) {
  const auto op = ops.extract(id);
  if (!op) return;
  if (status) return finish(op.mapped());
  ctx_.log(base::Level::error, event, "partition " + to_string(id) + ": " + to_string(status.error()));
}

void StoreOps::set_aside(Table& t, Replica& r) {
  monitor_.cancel_backfill(t, r);
  if (r.aside() || r.dropping()) return r.assign(Role::old, r.state());
  replicas_.set_aside(r, r.held().interval);
  ctx_.emit(SetAside{r.partition(), r.id()});
  setting_aside_[r.id()] = begin(t);
}

void StoreOps::on(const SetAsideDone& in) {
  const auto it = setting_aside_.find(in.assignment);
  if (it == setting_aside_.end()) return;
  if (in.status || in.status.error().code == Code::not_found) return finish(setting_aside_.extract(it).mapped());
  ctx_.log(base::Level::warn, "set-aside",
           "assignment " + to_string(in.assignment) + ": " + to_string(in.status.error()));
  failed_set_asides_.insert(in.assignment);
  retry_later(*it->second.table);
}

void StoreOps::retry_set_asides(const Table& t) {
  for (const auto& [id, op] : setting_aside_)
    if (op.table == &t && failed_set_asides_.erase(id) != 0)
      if (const Replica* r = replicas_.find(id)) ctx_.emit(SetAside{r->partition(), id});
}

std::set<AssignmentId> StoreOps::setting_aside() const {
  std::set<AssignmentId> ids;
  for (const auto& [id, op] : setting_aside_) ids.insert(id);
  return ids;
}

bool StoreOps::take_due_retry(const Table& t) {
  const auto it = retry_at_.find(t.uuid());
  if (it == retry_at_.end() || ctx_.now().at < it->second) return false;
  retry_at_.erase(it);
  return true;
}

void StoreOps::drop(Replica& r, std::string why) {
  if (r.dropping()) return;
  r.begin_drop();
  if (Table* t = tables_.find(r.held().table); t != nullptr && t->map()) dropping_[r.id()] = begin(*t);
  ctx_.emit(Drop{r.partition(), r.id(), std::move(why)});
}

void StoreOps::drop_table(const TableUuid& table) {
  for (const auto& [id, r] : replicas_.all())
    if (r->held().table == table) drop(*r, "table dropped");
}

void StoreOps::on(const Dropped& in) {
  if (Replica* r = replicas_.find(in.assignment); r != nullptr && in.status) {
    history_.forget_child(r->partition());
    // create() may be waiting for this drop.
    if (const auto retry = retry_at_.find(r->held().table); retry != retry_at_.end()) retry->second = ctx_.now().at;
    replicas_.remove(in.assignment);
  } else if (r != nullptr) {
    r->drop_failed();
    if (const Table* t = tables_.find(r->held().table)) retry_later(*t);
  }
  if (const auto op = dropping_.extract(in.assignment)) finish(op.mapped());
  const auto call = drop_calls_.extract(in.assignment);
  if (!call) return;
  if (!in.status) return ctx_.fail_call(call.mapped(), in.status.error());
  ctx_.emit(Answer{call.mapped(), model::Lsn{1}});
}

// The installed map must show that the replica does not belong here, and neither its successors nor its log may have
// changed since replpush verified it (S54).
void StoreOps::on(const DropAsked& in) {
  const auto& m = *in.message;
  const auto reject = [&](std::string text) { ctx_.fail_call(in.call, {Code::conflict, std::move(text)}); };
  Replica* r = replicas_.find(m.assignment);
  if (r == nullptr) return ctx_.emit(Answer{in.call, model::Lsn{0}});
  const Table* t = tables_.find(m.table_uuid);
  if (t == nullptr || !t->map()) return reject("this server does not have the table's partition map");
  if (r->held().table != m.table_uuid || r->partition() != m.partition)
    return reject("the assignment belongs to a different partition");
  // A replica whose slot is being removed leaves the map first, and is verified and dropped afterwards.
  if (const auto* p = t->map()->find(m.partition);
      p != nullptr && r->state() == model::AssignmentState::leaving && m.txnseq >= p->min_txnseq)
    if (const auto* removal = slot_removal(*p, m.assignment)) {
      ctx_.emit(FinishRemoval{t->name(), p->id, m.assignment, removal->attempt});
      return ctx_.emit(Answer{in.call, model::Lsn{0}});
    }
  if (!r->aside()) return reject("METADATA does not allow dropping this replica");
  if (r->dropping()) return reject("the replica is already being dropped");
  if (setting_aside_.contains(m.assignment)) return reject("the replica is being taken out of service");
  if (m.txnseq > t->txnseq()) return reject("verification used a newer partition map than this server has");
  for (const model::Partition& p : mover::overlapping(*t->map(), r->held().interval)) {
    if (p.min_txnseq > m.txnseq)
      return reject("the partition map has changed since verification: transaction " + to_string(p.min_txnseq));
    if (model::being_filled(p))
      return reject("a replica of partition " + to_string(p.id) + " is still being backfilled");
  }
  if (in.end && in.end->lsn != m.proved_to.lsn) return reject("the log has grown since verification");
  drop_calls_[m.assignment] = in.call;
  drop(*r, "proved");
}

}  // namespace cantle::proto::push
