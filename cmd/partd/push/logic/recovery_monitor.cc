#include "cmd/partd/push/logic/recovery_monitor.h"

namespace cantle::proto::push {

void RecoveryMonitor::begin_catch_up(const Table& t) {
  for (const auto& [p, r] : t.served()) {
    if (r->creating() || !r->answers_reads()) continue;
    r->recovery().begin_catch_up(ctx_.now().at);
    watched_[t.uuid()].insert(r->id());
  }
}

void RecoveryMonitor::watch(const Table& t, const Replica& r) {
  const bool filling = r.state() == model::AssignmentState::initializing && !r.aside();
  if (filling && !r.recovery().announced()) unfilled_[t.uuid()].insert(r.id());
  if (filling || !r.recovery().caught_up() || r.recovery().damaged()) watched_[t.uuid()].insert(r.id());
}

void RecoveryMonitor::poll(const Table& t) {
  std::erase_if(watched_[t.uuid()], [&](const AssignmentId& id) {
    Replica* r = replicas_.find(id);
    return r == nullptr || !poll(t, *r);
  });
}

bool RecoveryMonitor::poll(const Table& t, Replica& r) {
  if (r.aside() || r.dropping()) return false;
  Recovery& recovery = r.recovery();
  const bool recovering = !recovery.caught_up() || recovery.damaged();
  if (const auto* p = recovering && r.role() == Role::serving ? t.map()->find(r.partition()) : nullptr) {
    const Recovery::Sources sources{*t.map(), *p, ctx_.server(), reach_};
    if (!recovery.caught_up()) check_catch_up(t, r, sources);
    if (r.answers_reads() && recovery.try_finish_repair(sources)) {
      r.mark_whole();
      ctx_.log(base::Level::notice, "healed", "partition " + to_string(p->id) + " was compared with every replica");
      ctx_.emit(MarkWhole{r.partition(), r.id()});
    }
  }
  if (r.state() != model::AssignmentState::initializing) return recovering;
  if (recovery.may_announce(ctx_.now().at) && backfilled(t, r)) {
    recovery.announce(ctx_.now().at);
    auto& unfilled = unfilled_[t.uuid()];
    unfilled.erase(r.id());
    ctx_.emit(MarkAvailable{t.name(), r.partition(), r.id(), !unfilled.empty()});
  }
  return true;
}

void RecoveryMonitor::check_catch_up(const Table& t, Replica& r, const Recovery::Sources& sources) {
  using Outcome = Recovery::Progress::Outcome;
  const auto progress = r.recovery().check_catch_up(sources, r.held().emptied, ctx_.now().at);
  for (const auto& [partition, a] : progress.ask) ctx_.emit(AskEpochs{a->server, t.envelope(partition, r.id(), a->id)});
  if (progress.outcome == Outcome::caught_up)
    ctx_.log(base::Level::info, "caught-up", "partition " + to_string(r.partition()));
  if (progress.outcome == Outcome::timed_out)
    ctx_.log(base::Level::warn, "not-caught-up",
             "partition " + to_string(r.partition()) + " is serving before it has caught up with " +
                 (progress.missing.empty() ? "its replicas (their liveness is unknown)" : progress.missing));
}

bool RecoveryMonitor::backfilled(const Table& t, const Replica& r) const {
  if (r.creating() || (!r.recovery().any_stream_ended() && t.map()->ended.empty())) return false;
  const auto* p = backfill_source(t, r);
  if (p == nullptr) return false;
  if (r.role() == Role::child) return filled_child(*t.map(), *p, r.id(), r.recovery().heard());
  const auto* own = model::find_assignment(*p, r.id());
  return r.role() == Role::serving && own != nullptr && filled(*t.map(), *p, *own, r.recovery().heard());
}

// The replica's own partition, or its parent during a split.
const model::Partition* RecoveryMonitor::backfill_source(const Table& t, const Replica& r) const {
  const auto* child = r.role() == Role::child ? history_.find_child(r.partition()) : nullptr;
  return t.map()->find(child != nullptr ? child->parent : r.partition());
}

void RecoveryMonitor::on(const EpochsAnswered& in) {
  if (Replica* r = replicas_.live(in.partition)) {
    if (in.answer) r->recovery().log_end_reported(in.of, in.answer->end.lsn);
  } else if (!in.answer && in.answer.error().code == Code::stale_route) {  // a parent's replica was dropped
    for (const auto& [id, child] : replicas_.all()) child->recovery().repaired_from(in.of);
  }
}

void RecoveryMonitor::on(const FillSeen& in) {
  Replica* r = replicas_.live(in.log);
  if (r == nullptr) return;
  r->invalidate_view();  // the view shows whether it has records from a snapshot
  FillClaim& claim = r->recovery().claim();
  if (in.asks) return claim.ask(in.from, reach_.may_be_running(claim.holder()), ctx_.now().at);
  claim.renew(in.from, ctx_.now().at);
}

void RecoveryMonitor::stream_ended(const Table& t, Replica& r, const model::BulkEnd& message) {
  const auto& source = message.envelope.from_assignment;
  if (message.healed == r.recovery().repair_id()) r.recovery().repaired_from(source);
  // A stream from before the restart proves nothing: the lost records lie before its position.
  if (r.recovery().needs_repair_from(source)) return;
  // A source that is still being backfilled has only part of its slot's data. It sends bulk.end again afterwards.
  const auto* p = backfill_source(t, r);
  const auto* from = p == nullptr ? nullptr : model::find_assignment(*p, source);
  r.recovery().stream_ended(message, !r.answers_reads() && from != nullptr && !model::answers_reads(from->state));
  poll(t, r);
}

}  // namespace cantle::proto::push
