#include "cmd/partd/quorum.h"

#include <algorithm>

#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/quorum/logic/index_lag.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::partd {

namespace {

// Calls the first part that has a perform() for the effect. Fails to compile if there is none.
template <class Effect, class Part, class... Others>
void dispatch_effect(quorum::Replica& r, Effect& effect, Part& part, Others&... others) {
  if constexpr (requires { part.perform(r, effect); })
    part.perform(r, effect);
  else
    dispatch_effect(r, effect, others...);
}

}  // namespace

Quorum::Quorum(const QuorumParts& parts, proto::quorum_tables::Self self, QuorumHooks hooks)
    : loop_(parts.loop),
      engine_(parts.engine),
      self_(self.server),
      hooks_(std::move(hooks)),
      tables_(std::move(self)),
      replicas_(std::bind_front(&Quorum::perform, this), std::bind_front(&Quorum::release_held, this)),
      transport_(parts.links, tables_, replicas_, self_, parts.incarnation),
      elections_(loop_, engine_.quorum_logs(), replicas_, transport_, self_, parts.incarnation, parts.session,
                 parts.layout),
      router_(loop_, parts.links, hooks_, tables_, replicas_, self_),
      lifecycle_(loop_, engine_, hooks_, tables_, replicas_, elections_, log_, writes_, self_, parts.incarnation,
                 kept_room_, parts.links.delays(), std::bind_front(&Quorum::look_around_soon, this),
                 std::bind_front(&Quorum::release_held, this)) {
  writes_.on_batch_delayed([this] { turn_by(loop_.now() + proto::quorum::kHoldMost); });
}

void Quorum::add_handlers(rpc::Server& server) {
  elections_.add_handlers(server);
  reports_.add_handlers(server);
  pipes_.add_handlers(server);
  catch_up_.add_handlers(server);
}

quorum::ReplicaSet& Quorum::attach(QuorumProbe probe) {
  before_effect_ = std::move(probe.before_effect);
  log_.on_built(std::move(probe.built));
  if (probe.get_on_loop) hooks_.get_on_loop = std::move(probe.get_on_loop);
  catch_up_.limit_transfers(probe.transfer_bytes);
  kept_room_ = probe.kept_room;
  log_.group_commit() = proto::quorum::GroupCommit(probe.group_commit);
  return replicas_;
}

void Quorum::perform(quorum::Replica& r, proto::quorum::ReplicaEffect& effect) {
  const auto visible = [&] { return engine_.replicas().visible(r.partition); };
  proto::quorum::report_index_lag(*r.machine, r.assignment, visible, effect);
  if (before_effect_ && !before_effect_(r, effect)) return;
  std::visit([&](auto& e) { dispatch_effect(r, e, elections_, log_, pipes_, catch_up_, writes_, lifecycle_); }, effect);
}

void Quorum::release_held(const model::PartitionId& partition) {
  for (auto& h : router_.release_held(partition)) {
    if (!h.responder.alive()) continue;
    if (h.method == kRpc.get) {
      if (const auto request = wire::decode_get(h.params)) get(*request, h.params, std::move(h.responder));
    } else if (h.method == kRpc.scan) {
      hooks_.scan(h.params, std::move(h.responder));
    } else if (h.method.starts_with("txn")) {
      hooks_.txn(h.method, h.params, std::move(h.responder));
    } else {
      writes_.retry(std::move(h));
    }
  }
}

// A request that has lost its replica or its leader is routed again.
bool Quorum::still_blocked(const model::PartitionId& partition, const proto::quorum::Blocker& blocker, bool writes) {
  const auto* r = replicas_.find(partition);
  if (r == nullptr || router_.draining()) return false;
  if (const auto id = blocker.reservation)
    return r->machine->may_write() && waits_.reservations().holds(partition, *id);
  if (const auto lsn = blocker.uncommitted)
    return r->machine->may_write() && engine_.replicas().visible(partition) < *lsn &&
           writes_.judge(*r).last_uncommitted() >= *lsn;
  const auto is_it = [&](const model::TxnEntry& lock) { return lock.attempt == blocker.attempt; };
  if (!writes) return std::ranges::any_of(engine_.txn_entries().locks(partition, blocker.key), is_it);
  return r->machine->may_write() && std::ranges::any_of(writes_.judge(*r).locks(blocker.key).held,
                                                        [&](const model::TxnEntry* lock) { return is_it(*lock); });
}

const model::TxnEntry* Quorum::write_lock(const model::PartitionId& partition, std::string_view key) {
  const auto* r = replicas_.find(partition);
  if (r == nullptr || router_.draining() || !r->machine->may_write()) return nullptr;
  const auto held = writes_.judge(*r).locks(key).held;
  return !held.empty() && held.front()->kind == model::TxnEntryKind::write_lock ? held.front() : nullptr;
}

std::string Quorum::name_key(const model::PartitionId& partition, std::string_view key) const {
  const auto* r = replicas_.find(partition);
  if (r == nullptr) return "a key";
  if (key.empty()) return "a range of table " + r->name;
  return "key " + base::excerpt(router_.mapping_of(r->name).user_key(key)) + " of table " + r->name;
}

void Quorum::map_came(const std::string& name, std::shared_ptr<const model::Metadata> map) {
  elections_.watches().set_map(*map);
  lifecycle_.perform(tables_.map_read(loop_.now(), name, std::move(map)));
  if (elections_.beacons().prune_due()) elections_.beacons().prune(tables_.known_partitions());
  elections_.beacons().set_peers(tables_.partners());
  plan_turn();
}

void Quorum::table_dropped(const model::TableUuid& table) { lifecycle_.perform(tables_.table_dropped(table)); }

void Quorum::forget_table(const model::TableUuid& table) {
  tables_.forget(table);
  elections_.forget_table(table);
}

void Quorum::coord_event(coord::Event event) { elections_.coord_event(event); }

void Quorum::link_changed(const model::ServerId& server, bool up) {
  if (up) return;
  replicas_.run_each(quorum::ReplicaSet::every,
                     [&](quorum::Replica& r, quorum::Out& out) { r.machine->link_lost(loop_.now(), server, out); });
}

void Quorum::set_unfit(std::set<model::ServerId> servers) {
  const bool fit = !servers.contains(self_);
  router_.set_unfit(servers);
  elections_.beacons().set_unfit(std::move(servers));
  if (fit) return;
  replicas_.run_each([](const quorum::Replica& r) { return r.machine->election().leads().has_value(); },
                     [&](quorum::Replica& r, quorum::Out& out) { r.machine->tick(loop_.now(), out); });
}

// New writes are refused from here on, those in hand end; then each partition goes to the replica that has most of its
// log, which need not wait for a suspicion.
void Quorum::hand_over(base::Instant deadline, std::function<void()> done) {
  router_.drain();
  handover_.hand_over(deadline, std::move(done));
}

// --- turns -----------------------------------------------------------------------------------------

// When thousands of copies come or go at once, once.
void Quorum::look_around_soon() {
  if (std::exchange(look_around_planned_, true)) return;
  loop_.defer(lifetime_.guard([this] {
    look_around_planned_ = false;
    elections_.beacons().set_peers(tables_.partners());
    plan_turn();
  }));
}

void Quorum::turn() {
  planned_ = {};
  elections_.send_beacons();
  replicas_.tick_due(loop_.now(), [&](quorum::Replica& r, quorum::Out& out) {
    writes_.admit_waiting(r, out);
    r.machine->tick(loop_.now(), out);
  });
  lifecycle_.tick();
  router_.expire_held();
  waits_.wake_all(loop_.now());
  plan_turn();
}

void Quorum::plan_turn() {
  // A replica that is being dropped needs the timer too: a drop that failed on a full disk is retried.
  if (idle() && waits_.size() == 0 && tables_.copies().empty()) return timer_.stop();
  turn_by(std::clamp(replicas_.next_due(), loop_.now() + kTurnLeast, loop_.now() + kTurnMost));
}

void Quorum::turn_by(base::Instant next) {
  if (timer_.active() && planned_ <= next) return;
  planned_ = next;
  timer_.start(next - loop_.now());
}

// --- status ----------------------------------------------------------------------------------------

std::vector<Quorum::ReplicaStatus> Quorum::replicas(std::string_view table) const {
  std::vector<ReplicaStatus> all;
  for (auto& copy : tables_.copies(table)) {
    ReplicaStatus s;
    const auto& held = copy.held;
    if (const auto* r = replicas_.find(held.partition); r != nullptr && r->assignment == held.assignment)
      s.replica = r->machine->status();
    s.copy = std::move(copy);
    all.push_back(std::move(s));
  }
  return all;
}

// What it is at, in the words of the design. A follower is level when it shows all that it was told of as committed.
std::string_view Quorum::run_state(const quorum::Replica& r, const proto::quorum::ReplicaStatus& status) const {
  if (router_.draining()) return "shutdown";
  if (status.role == "faulted") return "faulted";
  if (status.role == "voter") return "seek";
  if (status.role == "leader") return status.serving ? "join" : "synchronize";
  return r.machine->may_read_session(loop_.now(), reads_.visible(r), {}) ? "join" : "synchronize";
}

std::optional<model::StatusQuorum> Quorum::status_of(const model::PartitionId& partition) const {
  const auto* r = replicas_.find(partition);
  if (r == nullptr) return std::nullopt;
  const auto now = loop_.refresh_now();
  const auto ms = [](base::Duration d) { return static_cast<uint64_t>(std::max<int64_t>(0, base::to_ms(d))); };
  const auto status = r->machine->status();
  model::StatusQuorum q;
  q.epoch = status.epoch;
  q.leader = status.role == "leader" ? self_ : status.leader;
  q.commit = status.commit;
  q.doing = r->machine->parked() ? "is parked by the cut of a split" : status.doing;
  q.run = run_state(*r, status);
  if (const auto log = engine_.quorum_logs().state(partition)) {
    q.promised = log->promised;
    q.whole = log->whole;
  }
  if (status.role == "leader") {
    q.since_ms = ms(now - status.since);
    if (r->machine->may_read(now)) q.lease_ms = ms(r->machine->election().lease_until() - now);
  } else {
    q.heard_ms = ms(now - r->machine->word_at(now));
  }
  for (const auto& peer : status.peers)
    q.replicas.push_back(
        {peer.hop.server, std::string(proto::quorum::Leader::word(peer.state)), peer.acked.lsn, peer.why});
  return q;
}

std::optional<bool> Quorum::leads(const model::PartitionId& partition) const {
  const auto* r = replicas_.find(partition);
  if (r == nullptr) return std::nullopt;
  return r->machine->may_read(loop_.refresh_now()).has_value();
}

}  // namespace cantle::partd
