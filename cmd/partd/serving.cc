#include "cmd/partd/serving.h"

#include "cmd/partd/admission/request_gate.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"

namespace cantle::partd {

using base::Level;

push::Self Serving::push_self() const {
  const auto& id = storage_.identity();
  push::Self self;
  self.server = peers_.self();
  self.number = id.number;
  self.incarnation = id.incarnation;
  self.newest = engine_.replicas().highest_version();
  self.fresh_under_known_name = start_.known_name;
  self.seen = storage_.state().seen;
  self.children = storage_.state().children;
  for (const auto& t : engine_.replicas().all()) {
    if (t.mode != store::LogMode::push) continue;
    const bool aside = t.state == store::TenureState::aside;
    const auto end = aside ? std::nullopt : engine_.replicas().durable(t.id.partition);
    self.held.push_back({t.id.partition, t.id.assignment, t.region, t.table, t.interval, aside,
                         end ? end->lsn : model::Lsn{}, t.whole});
    self.held.back().unverified = !aside && !t.whole && engine_.replicas().tombstone_state(t.id.partition).unverified;
    if (aside || !storage_.state().restored) continue;
    // Even an accepted replica may lack records that it once confirmed.
    self.held.back().whole = false;
    self.held.back().emptied = !t.whole;
  }
  return self;
}

proto::quorum_tables::Self Serving::quorum_self() const {
  proto::quorum_tables::Self self;
  self.server = peers_.self();
  self.fresh_under_known_name = start_.known_name;
  self.seen = storage_.state().quorum_seen;
  for (const auto& t : engine_.replicas().all())
    if (t.mode == store::LogMode::quorum)
      self.held.push_back(
          {t.id.partition, t.id.assignment, t.region, t.table, t.interval, t.state == store::TenureState::aside,
           engine_.replicas().log_end(t.id.partition).value_or(model::LogPoint{}).lsn.value == 0, t.whole});
  return self;
}

MapTracker::Events Serving::map_events() {
  MapTracker::Events events;
  events.install = std::bind_front(&Tables::install, &tables_);
  events.installed = [this](const std::string& table) {
    peers_.links().want(tables_.partners());
    gate_->map_installed(table);
    parked_.unpark(table);
  };
  events.listed = [this] { parked_.refuse_unlisted(); };
  events.maybe_dropped = [this] { tables_.ask_about_dropped(); };
  return events;
}

PushHost::Hooks Serving::push_hooks() {
  PushHost::Hooks hooks;
  hooks.observed = std::bind_front(&Tables::set_observed, &tables_);
  hooks.map_shown = [this](const push::MapShown& e) {
    pusher_.map_shown(e);
    log_ends_.publish_systems();
  };
  hooks.before_effect = config_.on_push_effect;
  return hooks;
}

QuorumHooks Serving::quorum_hooks() {
  QuorumHooks hooks;
  hooks.fail = std::bind_front(&RunState::fail, &run_);
  hooks.remember = std::bind_front(&Storage::remember_quorum, &storage_);
  hooks.observed = std::bind_front(&Tables::set_observed, &tables_);
  hooks.forward = std::bind_front(&Peers::forward, &peers_);
  hooks.scan = [this](std::string_view params, rpc::Responder responder) {
    scans_.scan(params, std::move(responder), true);
  };
  hooks.txn = std::bind_front(&Transactions::serve, &transactions_);
  hooks.get_on_loop = [this] { return budget_.get_on_loop(); };
  hooks.close_batches = [this](bool busy, std::function<void()> close) {
    storage_.executor().rounds().close_batches(busy, std::move(close));
  };
  hooks.live = std::bind_front(&Peers::live, &peers_);
  hooks.read_map = std::bind_front(&Tables::read_map, &tables_);
  hooks.change = std::bind_front(&MapTracker::change, &maps_);
  hooks.repair = std::bind_front(&Repair::retry_key, &repair_);
  hooks.verdict_of = [this](const model::ServerId& server) {
    return server == peers_.self() ? run_.verdict() : run_.health().verdict_of(server);
  };
  hooks.values = values_;
  hooks.check_pressure = [this] { return gate_->check_pressure(); };
  hooks.memory_stuck = [this] { return gate_->memory_stuck(); };
  hooks.check_ttl = std::bind_front(&PushHost::check_ttl, &push_);
  hooks.expiry_time = std::bind_front(&Expiry::now, &expiry_);
  hooks.raise_expiry_floor = std::bind_front(&Expiry::raise_floor, &expiry_);
  hooks.confirm_expiry = std::bind_front(&Expiry::confirm, &expiry_);
  hooks.stamp_issued = [this](const model::PartitionId& partition) {
    collector_.hold_for_stamp(partition, config_.timing.stamp_hold);
  };
  return hooks;
}

RepairParts Serving::repair_parts() {
  const auto version_seen = [this](const model::Version& version) { push_.input(push::VersionSeen{version}); };
  const auto announce_change = [this](const std::string& table, store::Done done) {
    session_.set(layout_.regions(coord::table_directory(table)),
                 coord::Lines().add("repaired_by", peers_.self().name).add("repaired_ms", loop_.wall_ms()).text(),
                 coord::kAnyVersion, [done = std::move(done)](const base::Result<coord::Stat>& stat) {
                   stat ? done(base::ok()) : done(base::fail(stat.error()));
                 });
  };
  return {loop_,
          engine_,
          host_.disk(),
          peers_.links(),
          std::bind_front(&Tables::by_uuid, &tables_),
          version_seen,
          std::bind_front(&PushHost::version_limit, &push_),
          [this] { return gate_->overloaded(); },
          announce_change};
}

void Serving::start() {
  quorum_.limit_kept_bytes(config_.memory.kept_blocks);
  quorum_.limit_partial_blocks(config_.memory.partial_blocks);
  quorum_.limit_reservations(config_.memory.reservations);
  scans_.kept().limit_memory(config_.memory.snapshots);
  expiry_.follow_quorum_expiries(engine_);
  quorum_.add_handlers(server_);
  writes_.add_handlers(server_);
  transactions_.add_handlers(server_);
  storage_requests_.add_handlers(server_);
  table_requests_.add_handlers(server_);
  trash_requests_.add_handlers(server_);
  gets_.add_handlers(server_);
  scans_.add_handlers(server_);
  marks_.add_handlers(server_);
  watches_.add_handlers(server_);
  transactions_.participant().set_is_watched(std::bind_front(&Watches::is_awaited, &watches_));
  peer_requests_.add_handlers(server_);
  repair_.add_handlers(server_);
  admin_.add_handlers(server_);
  status_.add_handlers(server_);
  health_.add_handlers(server_);
  gate_ = std::make_shared<RequestGate>(loop_, server_, storage_, peers_, tables_, *values_);
  gate_->start();
  pusher_.start();
  const auto page_pause = [this] { return proto::admission::sweep_pause(gate_->overloaded()); };
  collector_.start(server_, page_pause, config_.timing.early_grace);
  expiry_.count_push_expiries(engine_, storage_.identity().server);
  expiry_sweeper_.start(page_pause);
  status_.add_source(std::bind_front(&StorageRequests::add_status, &storage_requests_));
  status_.add_source(std::bind_front(&PusherLink::tell_of_pusher, &pusher_));
  status_.add_source(std::bind_front(&Serving::add_counts, this));
  status_.add_source(std::bind_front(&TombstoneCollector::report, &collector_));
  status_.add_source(std::bind_front(&HorizonGuard::report, &guard_));
  status_.add_source(std::bind_front(&ExpirySweeper::report, &expiry_sweeper_));
  status_.add_source(std::bind_front(&Repair::report, &repair_));
  status_.add_source(std::bind_front(&RequestGate::report, gate_.get()));
  status_.add_source(std::bind_front(&Watches::report, &watches_));
  status_.add_source(std::bind_front(&Transactions::report, &transactions_));
  status_.add_source(std::bind_front(&Health::report, &health_));
  health_.tick();
  const auto store = engine_.status();
  if (store.read_only) push_.input(push::StoreState{store.read_only_reason, false});
  // A new directory under a known name may be an amnesiac: it shows itself only when its maps have said that it is not
  // (S6).
  if (!start_.known_name) membership_.register_active();
  reconcile();
}

void Serving::add_counts(model::StatusReply& r) const {
  r.counts.insert(r.counts.begin(), {{"gets", gets_.count()},
                                     {"scans", scans_.count()},
                                     {"writes", writes_.count()},
                                     {"received", peer_requests_.received_count()},
                                     {"forwarded", peers_.forwarded()},
                                     {"async_reads", budget_.async_reads()},
                                     {"requests_waiting", push_.unanswered()},
                                     {"requests_parked", parked_.count()}});
  marks_.report(r);
}

void Serving::follow_cluster_format() {
  if (storage_.identity().format >= model::kFormatMax) return;
  session_.get(layout_.format(), nullptr, lifetime_.guard([this](const base::Result<coord::Node>& node) {
    if (!node) return;
    const auto cluster = coord::parse_format(node->value);
    if (!cluster || cluster->cluster != storage_.identity().cluster) return;
    if (const auto raised = storage_.raise_format(std::min(cluster->format, model::kFormatMax)); !raised)
      base::log(Level::warn, "format-not-recorded", {{"error", to_string(raised.error())}});
  }));
}

void Serving::finish_restore() {
  if (!storage_.state().restored) return;
  for (const auto& c : machine_.copies())
    if (machine_.heal(c.copy.partition) != 0) return;
  (void)storage_.set_restored(false);  // if this fails, the next start compares the replicas again
}

void Serving::reconcile() {
  follow_cluster_format();
  peers_.read_live();
  maps_.read_tables();
}

void Serving::coord_event(coord::Event event) {
  quorum_.coord_event(event);
  if (event == coord::Event::connected) reconcile();
}

void Serving::link_changed(const model::ServerId& server, bool up) {
  push_.input(push::LinkChanged{server, up});
  quorum_.link_changed(server, up);
}

void Serving::live_read(const Peers::Live& live) {
  push_.input(push::LiveRead{live});
  pusher_.live_read(live);
  health_.live_read(live);
}

void Serving::tick() {
  const auto at = loop_.now();
  if (at >= expire_scans_at_) {
    expire_scans_at_ = at + config_.timing.store_tick;
    scans_.expire();
  }
  run_.health().set_memory_short(gate_->lasting_shortage());
  health_.tick();
  if (run_.verdict().memory_short && run_.health().has_fit_peer()) gate_->redirect_clients();
  push_.input(push::Tick{});
  peers_.links().want(tables_.partners());
  parked_.expire_parked();
  gate_->tick();
  transactions_.tick();
  watches_.tick();
  log_ends_.tick();
  pusher_.tick();
  if (at >= reconcile_at_) {
    reconcile_at_ = at + config_.timing.reconcile;
    if (session_.connected()) reconcile();
    finish_restore();
  }
  maybe_ready();
}

// Serving: every table's map is here, every copy has caught up, and the cluster knows where this server is.
void Serving::maybe_ready() {
  if (run_.ready() || !maps_.complete()) return;
  membership_.register_active();
  if (!machine_.caught_up() || !quorum_.tables().begun() || !membership_.registered()) return;
  if (run_.verdict().clock == model::ClockState::unconfirmed && !run_.health().surveyed()) return;
  run_.set_ready();
  CRASH_POINT("partd.before_ready");
  base::log(Level::notice, "ready",
            {{"tables", maps_.count()},
             {"copies", tables_.copies().size()},
             {"ms", base::to_ms(loop_.now() - run_.began())}});
  if (start_.on_ready) start_.on_ready();
}

void Serving::drain(std::function<void()> done) {
  push_.input(push::DrainAsked{true});
  collector_.stop();
  expiry_sweeper_.stop();
  const auto until = loop_.now() + config_.timing.drain_writes;
  // Leaders hand over first, while this server is still one that may be asked.
  quorum_.hand_over(loop_.now() + config_.timing.hand_over, [this, until, done = std::move(done)] {
    membership_.update_active();
    wait_for_writes(until, [this, done] {
      log_ends_.publish_systems();
      membership_.withdraw();
      watches_.stop();
      server_.drain(std::chrono::seconds(5), [this, done] {
        engine_.shutdown([done](base::Status status) {
          if (!status) base::log(Level::error, "shutdown", {{"error", to_string(status.error())}});
          done();
        });
      });
    });
  });
}

void Serving::wait_for_writes(base::Instant deadline, std::function<void()> done) {
  if (push_.unanswered() == 0 || loop_.now() >= deadline) return done();
  timers_.after(std::chrono::milliseconds(10),
                lifetime_.guard([this, deadline, done = std::move(done)] { wait_for_writes(deadline, done); }));
}

}  // namespace cantle::partd
