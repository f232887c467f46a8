#include "cmd/partd/push/logic/replicas.h"

#include "lib/common/base/check.h"

namespace cantle::proto::push {

namespace {

std::string replica_role_name(const Replica& r) {
  if (r.role() != Role::serving) return r.role() == Role::child ? "child" : r.role() == Role::old ? "old" : "unknown";
  return std::string(name_of(r.state()));
}

const char* replica_activity(const Replica& r) {
  if (r.dropping()) return "dropping";
  if (r.creating()) return "creating";
  if (r.aside() || r.role() == Role::unknown) return "kept";
  if (!r.recovery().caught_up()) return "catching_up";
  return r.answers_reads() ? "serving" : "filling";
}

// Such a replica must not tell others that it has sent them everything.
bool may_lack_records(const Replica& r) {
  if (r.aside()) return !r.held().whole;  // it will never be repaired
  return !r.recovery().caught_up() || (r.recovery().damaged() && !r.answers_reads());
}

model::HeldPartition view_entry(Replica& r, const Table* t, bool setting_aside) {
  return {.table = t == nullptr ? "" : t->name(),
          .table_uuid = r.held().table,
          .partition = r.partition(),
          .region = r.held().region,
          .assignment = r.id(),
          .interval = r.held().interval,
          .unload = r.aside() && !setting_aside,
          .settled = r.track().marks(),
          .catching_up = may_lack_records(r)};
}

}  // namespace

CopyStatus Replica::status(const Table* table) const {
  return {held_, table == nullptr ? "" : table->name(), replica_role_name(*this), replica_activity(*this)};
}

void Replica::assign(Role role, model::AssignmentState state) {
  CHECK(!aside() || role == Role::old);
  role_ = role;
  state_ = state;
}

bool Replica::mark_unknown() {
  assign(Role::unknown, state_);
  return !std::exchange(reported_unknown_, true);
}

void Replica::set_aside(model::Interval kept) {
  CHECK(!aside());
  held_.interval = std::move(kept);
  held_.aside = true;
  role_ = Role::old;
}

void Replica::begin_create() {
  CHECK(ready());
  stage_ = Creating{};
}

void Replica::begin_drop() {
  CHECK(!dropping());
  stage_ = Dropping{ready()};
}

const std::shared_ptr<const Plan>& Replica::plan(const model::Metadata& map, const ServerId& self, Scope scope) {
  auto& cached = plans_[static_cast<size_t>(scope.side)];
  if (!cached) cached = make_plan(map, self, {scope});
  return cached;
}

bool Replica::discard_stale_plans(Scope scope) {
  const auto& current = plans_[static_cast<size_t>(scope.side)];
  if (current && current->txnseq >= scope.partition->min_txnseq) return false;
  for (auto& cached : plans_) cached.reset();
  invalidate_view();
  return true;
}

bool Replica::enter_view(uint8_t flags) {
  const bool stale = std::exchange(view_stale_, false);
  return std::exchange(view_flags_, flags) != flags || stale;
}

Replicas::Replicas(const Context& ctx, const Tables& tables, const std::vector<Held>& stored)
    : ctx_(ctx), tables_(tables), view_serial_(ctx.incarnation().value << 32) {
  for (const auto& found : stored) {
    Replica& r = insert(found);
    if (!found.whole && !found.aside) r.recovery().begin_repair(ctx.incarnation().value);
    if (found.unverified) r.recovery().mark_unverified();
  }
}

Replica* Replicas::find(const AssignmentId& id) const {
  const auto it = by_id_.find(id);
  return it == by_id_.end() ? nullptr : it->second.get();
}

Replica* Replicas::live(const PartitionId& partition) const {
  const auto it = live_.find(partition);
  return it == live_.end() ? nullptr : find(it->second);
}

Replica* Replicas::any_of_partition(const PartitionId& partition) const {
  const auto it = by_partition_.lower_bound({partition, {}});
  return it != by_partition_.end() && it->first == partition ? find(it->second) : nullptr;
}

Replica& Replicas::insert(const Held& held) {
  if (!held.aside) live_[held.partition] = held.assignment;
  by_partition_.emplace(held.partition, held.assignment);
  return *(by_id_[held.assignment] = std::make_unique<Replica>(held));
}

Replica& Replicas::add(const Table& t, const Child& id, const model::Interval& interval, bool emptied) {
  return insert({.partition = id.partition,
                 .assignment = id.assignment,
                 .region = id.region,
                 .table = t.uuid(),
                 .interval = interval,
                 .end = {},
                 .emptied = emptied});
}

void Replicas::add_split_child(const Table& t, Replica& parent, const Child& child, Side side,
                               const model::Interval& interval) {
  Replica& r = add(t, child, interval, parent.held().emptied);
  r.recovery().inherit(parent.recovery());
  std::vector<Target> targets;
  if (const auto* p = t.map()->find(child.partition))
    if (const auto plan = make_plan(*t.map(), ctx_.server(), {{p, Side::both}})) targets = remote_targets(*plan);
  r.track() = parent.track().continued_by(side, targets);
  split_into_[parent.id()].push_back(child.assignment);
}

void Replicas::set_aside(Replica& r, const model::Interval& kept) {
  r.set_aside(kept);
  erase_live(r);
}

void Replicas::remove(AssignmentId id) {
  Replica* r = find(id);
  CHECK(r != nullptr);
  erase_live(*r);
  for (const auto& [uuid, t] : tables_.all()) t->stop_serving(r);
  by_partition_.erase({r->partition(), id});
  if (r->leave_view()) view_gone_.push_back(id);
  by_id_.erase(id);
}

void Replicas::erase_live(const Replica& r) {
  if (live(r.partition()) == &r) live_.erase(r.partition());
}

void Replicas::update_targets(const Table& t, const model::Partition& p, Replica& r) {
  const Scope scope{&p, p.split ? Side::both : Side::whole};
  if (!r.discard_stale_plans(scope)) return;
  if (const auto& plan = r.plan(*t.map(), ctx_.server(), scope)) {
    unpublished_.insert(r.id());
    r.track().set_targets(remote_targets(*plan));
    for (const auto& gone : r.track().take_gone()) ctx_.emit(ForgetLive{r.id(), gone});
  }
}

std::vector<Target> Replicas::remote_targets(const Plan& plan) const {
  std::vector<Target> targets;
  for (const auto& target : plan.targets)
    if (target.server != ctx_.server()) targets.push_back(target);
  return targets;
}

void Replicas::track_entry(const AssignmentId& id, const LogTrack::Entry& entry) {
  unpublished_.insert(id);
  if (Replica* r = find(id); r != nullptr && !r->aside()) return r->track().add(entry);
  if (const auto it = split_into_.find(id); it != split_into_.end())
    for (const auto& child : it->second) track_entry(child, entry);
}

void Replicas::track_ack(const AssignmentId& id, model::Lsn end, const AssignmentId& by) {
  unpublished_.insert(id);
  if (Replica* r = find(id); r != nullptr && !r->aside()) return r->track().acked(end, by);
  if (const auto it = split_into_.find(id); it != split_into_.end())
    for (const auto& child : it->second) track_ack(child, end, by);
}

void Replicas::track_settled(Replica& r, const model::SettledMark& mark) {
  r.track().settled(mark);
  r.invalidate_view();
  unpublished_.insert(r.id());
}

void Replicas::on(const PushedTo& in) {
  Replica* r = find(in.own);
  if (r == nullptr || r->track().mark(in.target) >= in.lsn) return;
  r->track().pushed_to(in.target, in.lsn);
  unpublished_.insert(in.own);
}

void Replicas::publish_marks() {
  for (const auto& id : std::exchange(unpublished_, {}))
    if (Replica* r = find(id); r != nullptr && !r->aside() && !r->creating())
      for (const auto& [target, point] : r->track().take_changed()) ctx_.emit(SetLive{id, target, point});
}

std::vector<model::HeldPartition> Replicas::held(const std::set<AssignmentId>& setting_aside) const {
  std::vector<model::HeldPartition> entries;
  for (const auto& [id, r] : by_id_)
    if (r->ready()) entries.push_back(view_entry(*r, tables_.find(r->held().table), setting_aside.contains(id)));
  return entries;
}

void Replicas::next_view(uint64_t since, const std::set<AssignmentId>& setting_aside, model::MoverView* view) {
  view->delta = since != 0 && since == view_serial_;
  view->serial = ++view_serial_;
  view->gone = std::exchange(view_gone_, {});
  for (const auto& [id, r] : by_id_) {
    if (!r->ready()) {
      if (r->leave_view()) view->gone.push_back(id);
      continue;
    }
    const Table* t = tables_.find(r->held().table);
    const bool pending = r->aside() && setting_aside.contains(id);
    uint8_t flags = 1;
    for (const bool flag : {t != nullptr, r->aside(), pending, may_lack_records(*r)})
      flags = static_cast<uint8_t>(flags * 2 + flag);
    if (r->enter_view(flags) || !view->delta) view->held.push_back(view_entry(*r, t, pending));
  }
  if (!view->delta) view->gone.clear();
}

}  // namespace cantle::proto::push
