#include "cmd/partd/push/logic/receiver.h"

namespace cantle::proto::push {

void Receiver::on(const WriteArrived& in) {
  const auto& m = *in.message;
  stamper_.peers().heard(m.envelope.from, m.wall_ms, ctx_.now().at, ctx_.now().wall);
  if (Replica* r = append(in.call, m.envelope, in.seen, Purpose::write))
    replicas_.track_settled(*r, {m.settled, m.envelope.txnseq});
}

void Receiver::on(const BulkArrived& in) {
  const auto& e = in.message->envelope;
  if (Replica* r = append(in.call, e, in.seen, Purpose::bulk)) r->recovery().claim().renew(e.from, ctx_.now().at);
}

Replica* Receiver::append(CallId call, const model::Envelope& e, const RecordsSeen& seen, Purpose purpose) {
  const auto admission = admit(e, purpose);
  Table* t = tables_.find(e.table_uuid);
  Replica* r = replicas_.live(e.partition);
  if (admission.kind == Admission::Kind::fetch) t->fetch(e.txnseq);
  if (auto error = admission.kind == Admission::Kind::ok ? check_records(*r, seen) : admission.error) {
    ctx_.fail_call(call, *std::move(error));
    return nullptr;
  }
  stamper_.observe(seen.newest);
  LogTrack::Entry entry;
  if (purpose == Purpose::write && seen.one_stamper) entry.kind = LogTrack::Entry::Kind::received;
  entry.newest = seen.newest;
  appending_.emplace(call, Appending{*t, t->pin_installed(), r->id(), std::move(entry)});
  ctx_.emit(AppendReceived{call, admission.log});
  return r;
}

std::optional<base::Error> Receiver::check_records(const Replica& r, const RecordsSeen& seen) const {
  if (seen.count == 0) return base::Error{Code::invalid, "the message has no records"};
  if (!r.held().interval.contains(seen.first_key) || !r.held().interval.contains(seen.last_key))
    return base::Error{Code::invalid, "a key is outside the partition"};
  // One fast clock must not advance the other servers' versions (R33).
  if (too_far_ahead(seen.newest, ctx_.now().wall))
    return base::Error{Code::invalid, "version " + to_string(seen.newest) + " is " +
                                          std::to_string(seen.newest.ms() - ctx_.now().wall) +
                                          " ms ahead of this server's clock"};
  return gate_.reject_peer(seen.only_deletes);
}

void Receiver::on(const ReceivedAppended& in) {
  auto node = appending_.extract(in.call);
  if (!node) return;
  auto& done = node.mapped();
  if (in.end) {
    done.entry.end = *in.end;
    replicas_.track_entry(done.replica, done.entry);
    ctx_.emit(Answer{in.call, in.end->lsn});
  } else {
    auto error = in.end.error();
    if (error.code == Code::no_space) error.code = Code::read_only;
    ctx_.fail_call(in.call, std::move(error));
  }
  reporter_.unpin(done.table, done.pin);
}

void Receiver::on(const DeliveryTold& in) {
  const auto& d = in.delivered;
  if (admit(in.envelope, Purpose::bulk).kind != Admission::Kind::ok) return;
  if (d.from > d.before || (d.from == d.before && !d.all)) return;  // an empty range, with more to come
  // replpush may report only on the current incarnation of its own server.
  if (d.from.server() == d.before.server() && d.from.incarnation() == in.envelope.incarnation &&
      d.before.incarnation() == in.envelope.incarnation)
    replicas_.live(in.envelope.partition)->recovery().add_delivered(d);
}

Admission Receiver::admit(const model::Envelope& e, Purpose purpose) const {
  Admission a;
  const Table* t = tables_.find(e.table_uuid);
  if (t == nullptr || !t->active()) {
    a.error = {Code::no_such_table, "no table '" + e.table + "' with that UUID"};
  } else if (e.incarnation < peers_.incarnation(e.from)) {
    a.error = unavailable("the message is from an older incarnation of server " + e.from.name);
  } else if (e.from_assignment == e.to_assignment) {
    a.error = unavailable("a replica cannot replicate to or verify itself");
  } else if (e.txnseq > t->txnseq()) {
    a.kind = Admission::Kind::fetch;
    a.error = map_not_installed(e.txnseq);
    a.table = t->name();
    a.at_least = e.txnseq;
  } else if (auto error = check_route(*t, e, purpose)) {
    a.error = *std::move(error);
  } else {
    a.kind = Admission::Kind::ok;
    a.log = e.partition;
  }
  return a;
}

std::optional<base::Error> Receiver::check_route(const Table& t, const model::Envelope& e, Purpose purpose) const {
  const Replica* r = replicas_.live(e.partition);
  const auto entry = map_entry(t, e.partition, r);
  const model::Partition* p = entry.first;
  const model::Child* child = entry.second;
  if (p == nullptr && purpose == Purpose::epochs && replicas_.find(e.to_assignment) != nullptr)
    return unavailable("the replica is still being sent to its successors");
  if (p == nullptr) return stale_route(t.txnseq(), "partition " + to_string(e.partition) + " is not in the map");
  if (e.txnseq < p->min_txnseq) return stale_route(t.txnseq(), "the map has changed");
  const auto& assignments = child != nullptr ? child->assignments : p->assignments;
  const auto* to = assignment_in(assignments, e.to_assignment);
  if (to == nullptr || to->server != ctx_.server())
    return unavailable("assignment " + to_string(e.to_assignment) + " does not belong to this server");
  if (r == nullptr || r->id() != e.to_assignment || !r->ready()) return unavailable("the replica is not ready");
  if (purpose == Purpose::write) {
    const auto* from = assignment_in(assignments, e.from_assignment);
    if (from == nullptr && child != nullptr) from = assignment_in(p->assignments, e.from_assignment);
    if (from == nullptr || from->server != e.from)
      return unavailable("assignment " + to_string(e.from_assignment) + " does not belong to server " + e.from.name);
  }
  if (purpose == Purpose::read) {
    if (child != nullptr || !model::answers_reads(to->state) || !model::readable(p->state))
      return unavailable("the replica is not serving reads");
    if (!r->recovery().caught_up()) return with_retry({Code::catching_up, "the replica is catching up"});
  }
  return std::nullopt;
}

std::pair<const model::Partition*, const model::Child*> Receiver::map_entry(const Table& t, const PartitionId& id,
                                                                            const Replica* r) const {
  if (const auto* p = t.map()->find(id)) return {p, nullptr};
  if (r == nullptr || r->role() != Role::child) return {};
  for (const auto& known : history_.children()) {
    if (known.child != id) continue;
    const auto* p = t.map()->find(known.parent);
    if (p == nullptr || !p->split) return {};
    for (const auto* child : {&p->split->low, &p->split->high})
      if (child->id == id) return {p, child};
  }
  return {};
}

}  // namespace cantle::proto::push
