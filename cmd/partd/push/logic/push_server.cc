#include "cmd/partd/push/logic/push_server.h"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cmd/partd/push/logic/push_impl.h"
#include "lib/common/base/check.h"

namespace cantle::proto {

struct PushServer::Impl : push::Parts {
  using Parts::Parts;

  void on(const push::MapRead& in) {
    CHECK(in.map != nullptr);
    push::Table& t = tables.open(in.table, in.map->table);
    if (auto error = reconcile::regression(t.name(), *in.map, history.applied(t.uuid())))
      return ctx.emit(std::move(*error));
    if (t.map() && in.map->txnseq <= t.txnseq()) return;
    writes.flush(t);  // open batches belong to the previous map
    const auto before = t.install(in.map);
    if (!t.active()) {
      drop_table(t);
    } else if (before) {
      reconciler(t).run_since(*before);
      writes.recount(t);
    } else {
      if (!reconciler(t, true).run()) return;
      monitor.begin_catch_up(t);
    }
    reporter.settle(t);
  }
  void on(const push::TableDropped& in) {
    if (push::Table* t = tables.find(in.table)) {
      drop_table(*t);
      t->mark_dropped();
      if (t->pinned() || writes.uses(*t)) return;
    } else {
      ops.drop_table(in.table);
    }
    if (in.forget) forget_table(in.table);
  }
  void forget_table(const model::TableUuid& table) {
    for (const auto& [id, r] : replicas.all())
      if (r->held().table == table) return;
    ops.forget(table);
    monitor.forget(table);
    reporter.forget(table);
    history.forget(table);
    tables.forget(table);
  }
  void drop_table(push::Table& t) {
    writes.drop_table(t);
    t.set_served({});
    ops.drop_table(t.uuid());
    peers.set_partners(tables.servers());
  }

  void on(const push::Tick&) {
    for (const auto& [uuid, t] : tables.all()) {
      if (t->active()) {
        if (ops.take_due_retry(*t)) reconciler(*t).run();
        monitor.poll(*t);
        reporter.tick(*t);
      } else if (t->map() && ops.take_due_retry(*t)) {
        drop_table(*t);
      }
    }
    removals.forget_ended();
    if (replicas.any_split() && !writes.uses_split_parent() && !receiver.uses_split_parent()) replicas.forget_splits();
    writes.tick();
    peers.send_beacons();
    replicas.publish_marks();
    gate.log_change(peers.any_partner_reachable());
  }

  // Client writes.
  void on(const push::WriteAsked& in) {
    if (const auto local = router.route_write(in)) writes.write(local->table, local->partition, local->replica, in);
  }
  void on(const push::Flush&) {
    writes.flush();
    replicas.publish_marks();
  }
  void on(const push::Appended& in) { writes.on(in); }
  void on(const push::SendAnswered& in) { writes.on(in); }
  void on(const push::DrainAsked& in) { gate.on(in); }

  // Messages from other servers and replpush.
  void on(const push::WriteArrived& in) {
    observe(in.message->envelope.from, in.message->envelope.incarnation);
    receiver.on(in);
  }
  void on(const push::BulkArrived& in) {
    observe(in.message->envelope.from, in.message->envelope.incarnation);
    receiver.on(in);
  }
  void on(const push::BulkEndArrived& in) {
    const auto& e = in.message->envelope;
    observe(e.from, e.incarnation);
    if (receiver.admit(e, push::Purpose::bulk_end).kind == push::Admission::Kind::ok)
      monitor.stream_ended(*tables.find(e.table_uuid), *replicas.live(e.partition), *in.message);
  }
  void on(const push::DeliveryTold& in) { receiver.on(in); }
  void on(const push::FillSeen& in) { monitor.on(in); }
  void on(const push::EpochsAnswered& in) {
    monitor.on(in);
    removals.on(in);
  }
  void on(const push::PushedTo& in) { replicas.on(in); }
  void on(const push::DropAsked& in) {
    if (!removals.take_report(in)) ops.on(in);
  }

  // The store.
  void on(const push::ReceivedAppended& in) { receiver.on(in); }
  void on(const push::Created& in) { created(in); }
  void on(const push::Divided& in) { ops.on(in); }
  void on(const push::Merged& in) { ops.on(in); }
  void on(const push::SetAsideDone& in) { ops.on(in); }
  void on(const push::Dropped& in) { ops.on(in); }
  void on(const push::StoreState& in) { gate.on(in); }
  void on(const push::VersionSeen& in) { stamper.observe(in.newest); }
  void on(const push::Indexed& in) {
    if (const auto* t = tables.find(in.table)) reporter.indexed(*t, in.txnseq);
  }

  // Liveness.
  void on(const push::LiveRead& in) {
    push::Reachability::Servers registered;
    for (const auto& [server, incarnation] : in.live) {
      registered.insert(server);
      observe(server, incarnation);
    }
    reach.set_registered(std::move(registered));
    for (const auto& [uuid, t] : tables.all())
      if (t->active()) monitor.poll(*t);
  }
  void on(const push::LinkChanged& in) {
    reach.set_connected(in.server, in.up);
    if (in.up) writes.resend_all();
  }
  void on(const push::HealthChanged& in) {
    stamper.set_clock(in.clock);
    reach.set_silent(in.unreachable);
    reach.set_written_off(in.written_off);
    router.on(in);
    writes.resend_all();
  }
  void on(const push::BeaconArrived& in) {
    observe(in.beacon.from, in.beacon.incarnation);
    if (in.beacon.incarnation < peers.incarnation(in.beacon.from)) return;
    stamper.peers().heard(in.beacon.from, in.beacon.wall_ms, ctx.now().at, ctx.now().wall);
  }
  void observe(const model::ServerId& server, model::Incarnation incarnation) {
    if (peers.observe(server, incarnation)) writes.peer_restarted(server);
  }
};

PushServer::PushServer(push::Self self) : impl_(std::make_unique<Impl>(self)) {}
PushServer::~PushServer() = default;

push::Effects PushServer::step(const push::Now& now, const push::Input& input) {
  push::Effects out;
  step(now, input, &out);
  return out;
}

void PushServer::step(const push::Now& now, const push::Input& input, push::Effects* out) {
  impl_->ctx.begin_step(now, out);
  impl_->stamper.peers().tick(now.at, now.wall);
  std::visit([&](const auto& in) { impl_->on(in); }, input);
  impl_->ctx.end_step();
}

push::Where PushServer::where(std::string_view table, std::string_view key, model::TxnSeq txnseq, bool hop) const {
  return impl_->router.where(table, key, txnseq, hop);
}
push::Where PushServer::where_scan(std::string_view table, const model::ScanStart& start, model::TxnSeq txnseq,
                                   bool hop) const {
  return impl_->router.where_scan(table, start, txnseq, hop);
}
base::Result<push::ReadPlan> PushServer::plan_read(const push::Where& where, std::string_view table,
                                                   model::Level level) const {
  return impl_->router.plan_read(where, table, level);
}
push::Admission PushServer::admit(const model::Envelope& envelope, push::Purpose purpose) const {
  return impl_->receiver.admit(envelope, purpose);
}
void PushServer::next_view(uint64_t since, model::MoverView* view) {
  impl_->replicas.next_view(since, impl_->ops.setting_aside(), view);
}
std::vector<model::HeldPartition> PushServer::held() const { return impl_->replicas.held(impl_->ops.setting_aside()); }
std::vector<std::string> PushServer::tables() const { return impl_->tables.active_names(); }
std::set<model::ServerId> PushServer::partners() const { return impl_->peers.partners(); }
const model::Version& PushServer::newest_version() const { return impl_->stamper.newest(); }
std::string PushServer::read_only_reason() const {
  return impl_->gate.read_only_reason(impl_->peers.any_partner_reachable());
}
model::Incarnation PushServer::peer_incarnation(const model::ServerId& server) const {
  return impl_->peers.incarnation(server);
}
std::optional<int64_t> PushServer::clock_offset(const model::ServerId& peer) const {
  return impl_->stamper.peers().offset(peer, impl_->ctx.now().at);
}
push::ServerStatus PushServer::status() const {
  return {.caught_up = caught_up(),
          .read_only = read_only_reason(),
          .clock_offset_ms = impl_->stamper.peers().median(impl_->ctx.now().at),
          .batches = impl_->writes.batches(),
          .requests = impl_->writes.requests(),
          .bytes = impl_->writes.bytes()};
}

std::shared_ptr<const model::Metadata> PushServer::installed(std::string_view table) const {
  const auto* t = impl_->tables.find(table);
  return t == nullptr ? nullptr : t->map();
}

std::shared_ptr<const model::Metadata> PushServer::settled(std::string_view table) const {
  const auto* t = impl_->tables.find(table);
  return t == nullptr || t->settled().value == 0 ? nullptr : t->oldest_map();
}

uint64_t PushServer::heal(const model::PartitionId& log) const {
  const auto* r = impl_->replicas.live(log);
  return r == nullptr ? 0 : r->recovery().repair_id();
}

model::FillRole PushServer::fill_role(const model::BulkBegin& message, uint64_t ingested) const {
  const auto* r = impl_->replicas.live(message.envelope.partition);
  if (r == nullptr || !message.wants_role) return model::FillRole::none;
  return r->answers_reads() ? model::FillRole::compare : r->recovery().fill_role(message, ingested);
}

model::BulkEndReply PushServer::end_reply(const model::PartitionId& log) const {
  const auto* r = impl_->replicas.live(log);
  return {r != nullptr && r->role() == push::Role::serving && r->answers_reads() && r->recovery().caught_up() &&
          !r->recovery().damaged()};
}

std::optional<model::AttemptId> PushServer::handed_over(const model::PartitionId& log) const {
  return impl_->removals.handed_over(log);
}

std::vector<model::Delivered> PushServer::delivered(const model::PartitionId& log) const {
  const auto* r = impl_->replicas.live(log);
  return r == nullptr ? std::vector<model::Delivered>{} : r->recovery().delivered();
}

std::optional<uint64_t> PushServer::lag(const model::AssignmentId& own) const {
  auto* r = impl_->replicas.find(own);
  if (r == nullptr || r->aside() || r->creating()) return std::nullopt;
  return r->track().lag();
}

bool PushServer::caught_up() const {
  for (const auto& [id, r] : impl_->replicas.all())
    if (r->role() == push::Role::serving && (!r->recovery().caught_up() || r->creating())) return false;
  return true;
}

std::set<model::TableUuid> PushServer::held_tables() const {
  std::set<model::TableUuid> all;
  for (const auto& [id, r] : impl_->replicas.all())
    if (r->ready()) all.insert(r->held().table);
  return all;
}

std::map<model::TableUuid, bool> PushServer::remembered_tables() const {
  std::map<model::TableUuid, bool> all;
  for (const auto& [uuid, t] : impl_->tables.all()) all.emplace(uuid, t->map() && !t->active());
  for (const auto& [uuid, txnseq] : impl_->history.all_applied()) all.emplace(uuid, false);
  return all;
}

std::vector<push::CopyStatus> PushServer::copies() const {
  std::vector<push::CopyStatus> all;
  for (const auto& [id, r] : impl_->replicas.all()) all.push_back(r->status(impl_->tables.find(r->held().table)));
  return all;
}

std::vector<std::pair<model::AssignmentId, model::Lsn>> PushServer::needed() const {
  std::vector<std::pair<model::AssignmentId, model::Lsn>> all;
  for (const auto& [id, r] : impl_->replicas.all())
    if (!r->aside() && !r->creating()) all.emplace_back(id, r->track().needed());
  return all;
}

}  // namespace cantle::proto
