#include "cmd/replpush/logic/mover.h"

#include <algorithm>
#include <tuple>
#include <type_traits>
#include <utility>

#include "lib/common/model/map/table_config.h"
#include "lib/control/proto/push/push_plan.h"

namespace cantle::proto::mover {

using base::Instant;

namespace {

bool same(const model::HeldPartition& a, const model::HeldPartition& b) {
  const auto fields = [](const auto& h) {
    return std::tie(h.table, h.table_uuid, h.interval, h.unload, h.hollow, h.catching_up);
  };
  return fields(a) == fields(b) && std::ranges::equal(a.settled, b.settled, [](const auto& x, const auto& y) {
           return x.version == y.version && x.txnseq == y.txnseq;
         });
}

}  // namespace

Mover::Mover(base::Random& random) : shared_(random) {}
Mover::~Mover() = default;

Effects Mover::step(Input input) {
  Effects out;
  const Instant now = std::visit([](const auto& in) { return in.now; }, input);
  std::visit([&](auto& in) { on(in, out); }, input);
  join(now, out);
  prove(now, out);
  turns(now, out);
  for (const auto& e : out)
    if (const auto* r = std::get_if<RecordMark>(&e)) known_marks_.insert(r->key);
  return out;
}

template <class In>
void Mover::on(In& in, Effects& out) {
  auto it = streams_.find(in.stream);
  if (it == streams_.end()) return;  // its target or its copy is gone; so is the question (S25)
  if (unloading_.contains(in.stream.own)) to_prove_.insert(in.stream.own);
  if constexpr (std::is_same_v<In, MarkLoaded> || std::is_same_v<In, LogRead> || std::is_same_v<In, SnapshotRead>)
    it->second->on(std::move(in), out);
  else
    it->second->on(in, out);
}

void Mover::on(Tick& in, Effects& out) {
  std::vector<StreamId> due;
  for (auto it = shared_.due.begin(); it != shared_.due.end() && it->first <= in.now; ++it) due.push_back(it->second);
  for (const auto& id : due) streams_.at(id)->tick(in.now, out);
  to_prove_ = unloading_;
  retire(in.now, out);
  forget_marks(in.now, out);
}

// --- The view --------------------------------------------------------------------------------------

void Mover::on(ViewSeen& in, Effects& out) {
  take_identity(in.view, in.now);
  const bool plan_all = take_peers(in.view, in.now) || shared_.paused;
  take_held(in.view, in.now);
  // The logs are measured again whenever a map has changed: bulk.end rests on an end measured after it (S43).
  const bool changed = take_maps(in.view) || shared_.paused;
  shared_.paused = false;
  shared_.paused_why.clear();
  if (changed) ++shared_.measure;
  std::erase_if(unmeasured_, [&](const auto& own) { return shared_.logs.contains(copies_.at(own).held.partition); });
  if (plan_all)
    for (const auto& [own, copy] : copies_) {
      unplanned_.insert(own);
      if (changed) unmeasured_.insert(own);  // changes of the logs are ignored during a pause
    }
  for (const auto& own : std::exchange(unplanned_, {})) plan_streams(copies_.at(own), in.now, out);
  if (changed || !unmeasured_.empty()) measure(out);
  to_prove_ = unloading_;
  for (const auto& own : unloading_)
    if (Copy& copy = copies_.at(own); copy.proof->waits_for_view())
      copy.proof->viewed(copy.targets, end_of(copy), txnseq_of(copy), in.now, out);
}

bool Mover::take_maps(View& view) {
  const auto before = std::exchange(shared_.maps, std::move(view.maps));
  bool changed = before.size() != shared_.maps.size(), plan_all = changed;
  std::erase_if(shared_.throttles, [&](const auto& t) { return !shared_.maps.contains(t.first); });
  for (const auto& [name, map] : shared_.maps) {
    const auto* old = before.contains(name) ? before.at(name).get() : nullptr;
    if (old == map.get()) continue;
    shared_.throttles[name].rate = model::number_option(*map, "move_rate");
    changed = changed || old == nullptr || old->txnseq != map->txnseq;
    if (old != nullptr && old->table == map->table && old->dropped == map->dropped && old->ended == map->ended)
      note_changes(*old, *map);
    else
      plan_all = true;
  }
  if (plan_all)
    for (const auto& [own, copy] : copies_) unplanned_.insert(own);
  return changed;
}

void Mover::note_changes(const model::Metadata& before, const model::Metadata& after) {
  for (const auto region : model::Partitions::changed(before.partitions, after.partitions))
    for (const auto* p : {before.partitions.get(region), after.partitions.get(region)}) {
      if (p == nullptr) continue;
      for (auto it = by_partition_.lower_bound({p->id, {}}); it != by_partition_.end() && it->first == p->id; ++it)
        unplanned_.insert(it->second);
    }
  // The targets of a partition that has ended belong to other partitions.
  for (const auto& own : unloading_)
    if (const auto& held = copies_.at(own).held;
        held.table_uuid == after.table && after.find(held.partition) == nullptr)
      unplanned_.insert(own);
}

void Mover::take_identity(const View& view, Instant now) {
  const bool restarted = view.incarnation != shared_.incarnation || view.self != shared_.self;
  shared_.self = view.self;
  shared_.number = view.number;
  shared_.incarnation = view.incarnation;
  if (!restarted) return;
  // Another life of the partd: its journal may have been cut; what was under way spoke for the old one.
  shared_.paused = true;
  shared_.logs.clear();
  for (auto& [id, stream] : streams_) stream->peer_restarted(now);
  for (auto& [own, copy] : copies_)
    if (copy.proof) copy.proof->stop("the partition server restarted");
}

bool Mover::take_peers(const View& view, Instant now) {
  bool news = false;
  std::map<model::ServerId, Peer> peers;
  shared_.numbers.clear();
  shared_.numbers[view.number] = view.self;
  for (const auto& p : view.peers) {
    Peer peer{p.incarnation, p.live, now};
    auto it = shared_.peers.find(p.server);
    const bool known = it != shared_.peers.end();
    const bool same = known && it->second.incarnation == p.incarnation;
    const bool woke = p.live && !(known && it->second.live);
    if (same && !woke) peer.since = it->second.since;
    peers[p.server] = peer;
    if (p.number.value != 0) shared_.numbers[p.number] = p.server;
    if (same && !woke) continue;
    news = true;
    for (auto& [id, stream] : streams_) {
      if (stream->target().server != p.server) continue;
      if (same)
        stream->wake();
      else
        stream->peer_restarted(now);
    }
  }
  shared_.peers = std::move(peers);
  return news;
}

void Mover::take_held(View& view, Instant now) {
  if (!view.delta) {
    auto missing = by_partition_;
    for (const auto& held : view.held) missing.erase({held.partition, held.assignment});
    for (const auto& [partition, own] : missing) forget(own);
  }
  for (const auto& own : view.gone) forget(own);
  for (auto& held : view.held) {
    const auto own = held.assignment;
    shared_.horizons[own] = held.horizon;
    Copy& copy = copies_[own];
    if (by_partition_.emplace(held.partition, own).second)
      unmeasured_.insert(own);
    else if (same(copy.held, held))
      continue;
    if (!held.unload || copy.held.interval != held.interval) {
      copy.proof.reset();
      unloading_.erase(own);
      proving_.erase(own);
    }
    if (held.unload && unloading_.insert(own).second) copy.proof = std::make_unique<Proof>(shared_, held, now);
    unplanned_.insert(own);
    copy.held = std::move(held);
  }
}

// A later replica of the same partition has another log, so nothing measured for this one may remain.
void Mover::forget(const model::AssignmentId& own) {
  const auto node = copies_.extract(own);
  if (!node) return;
  const Copy& copy = node.mapped();
  by_partition_.erase({copy.held.partition, own});
  shared_.horizons.erase(own);
  retiring_.erase(own);
  for (auto* set : {&unplanned_, &unmeasured_, &unloading_, &proving_}) set->erase(own);
  for (const auto& id : copy.streams) erase_stream(id);
  if (const auto log = shared_.logs.extract(copy.held.partition))
    for (const auto& joined : log.mapped().joined) shared_.logs.erase(joined.partition);
}

void Mover::erase_stream(const StreamId& id) {
  if (const auto stream = streams_.extract(id)) readers_.erase({stream.mapped()->target().source, id});
  joining_.erase(id);
}

void Mover::plan_streams(Copy& copy, Instant now, Effects& out) {
  std::map<StreamId, Target> wanted;
  copy.targets.clear();
  copy.covered = copy.needed = false;
  if (const auto it = shared_.maps.find(copy.held.table); it != shared_.maps.end()) {
    copy.targets = targets_of(copy.held, *it->second, shared_.self);
    copy.covered = copy.proof && covered(copy.held, *it->second);
    copy.needed = copy.proof && model::being_filled(*it->second, copy.held.interval);
    for (const auto& t : copy.targets) {
      wanted[t.id] = t;
      joining_.erase(t.id);
      if (!joins(t)) continue;
      joining_.insert(t.id);
      for (const auto& log : shared_.logs[t.source].joined)
        wanted[{log.assignment, t.id.target}] = joined_target(t, log, *it->second, shared_.self);
    }
  }
  if (std::ranges::any_of(copy.targets, &Target::retiring))
    retiring_.try_emplace(copy.held.assignment);
  else
    retiring_.erase(copy.held.assignment);
  // A later view ends the streams of joined logs.
  if (wanted.size() != copy.targets.size()) unplanned_.insert(copy.held.assignment);
  for (const auto& id : std::exchange(copy.streams, {}))
    if (!wanted.contains(id)) erase_stream(id);
  for (auto& [id, target] : wanted) {
    copy.streams.push_back(id);
    auto& stream = streams_[id];
    if (!stream) {
      stream = std::make_unique<MoverStream>(shared_, target, now);
      stream->hold(held_back(target));
      readers_.emplace(target.source, id);
    }
    stream->retarget(std::move(target), copy.held.settled, now, out);
  }
}

// The logs that the source's goes on from are sent first.
bool Mover::joins(const Target& target) const {
  const auto log = shared_.logs.find(target.source);
  if (log == shared_.logs.end() || log->second.joined.empty()) return false;
  const auto stream = streams_.find(target.id);
  return stream == streams_.end() || stream->second->unjoined();
}

void Mover::join(Instant now, Effects& out) {
  if (shared_.paused) return;
  for (const auto& id : joining_) {
    const auto& stream = streams_.at(id);
    if (!stream->waits_for_joined()) continue;
    size_t through = 0, known = 0, stuck = 0;
    const auto& joined = shared_.logs[stream->target().source].joined;
    for (const auto& log : joined) {
      const auto it = streams_.find({log.assignment, id.target});
      if (it == streams_.end()) continue;
      known++;
      if (it->second->stuck()) stuck++;
      if (it->second->caught_up()) through++;
    }
    const bool all = through == joined.size();
    if (all || (known == joined.size() && stuck > 0)) stream->join(all, now, out);
  }
}

void Mover::measure(Effects& out) {
  Measure m;
  m.number = shared_.measure;
  std::set<model::PartitionId> partitions;
  for (const auto& own : unmeasured_) partitions.insert(copies_.at(own).held.partition);
  m.partitions.assign(partitions.begin(), partitions.end());
  out.emplace_back(std::move(m));
}

void Mover::on(ViewLost& in, Effects&) {
  if (shared_.paused) {
    shared_.paused_why = in.why;
    return;
  }
  shared_.paused = true;
  shared_.paused_why = in.why;
  for (auto& [id, stream] : streams_) stream->pause();
  for (auto& [own, copy] : copies_)
    if (copy.proof) copy.proof->stop(in.why);
}

void Mover::on(LogsSeen& in, Effects& out) {
  if (shared_.paused) return;
  std::vector<model::PartitionId> changed;
  std::set<model::PartitionId> merged;
  for (auto& [partition, state] : in.logs) {
    if (!state.assignment.none() && !copies_.contains(state.assignment)) continue;  // dropped since
    const auto [known, added] = shared_.logs.try_emplace(partition);
    if (!added && known->second == state) continue;
    if (state.joined != known->second.joined) merged.insert(partition);
    known->second = std::move(state);
    changed.push_back(partition);
  }
  const bool answered = in.measure > shared_.measured;
  if (answered) shared_.measured = in.measure;
  if (!merged.empty())
    for (auto& [own, copy] : copies_)
      if (merged.contains(copy.held.partition)) plan_streams(copy, in.now, out);
  for (const auto& partition : changed)
    for (auto it = readers_.lower_bound({partition, {}}); it != readers_.end() && it->first == partition; ++it)
      advance(it->second, in.now, out);
  if (answered)
    std::erase_if(shared_.without_goal, [&](const StreamId& id) {
      advance(id, in.now, out);
      return streams_.at(id)->measured();
    });
}

void Mover::advance(const StreamId& id, Instant now, Effects& out) {
  if (const auto it = streams_.find(id); it != streams_.end()) it->second->advance(now, out);
  if (unloading_.contains(id.own)) to_prove_.insert(id.own);
}

// --- Turns -----------------------------------------------------------------------------------------

// Whoever waits for a slot or for bytes gets what came free, in the order of their ids, the busy servers' last.
void Mover::turns(Instant now, Effects& out) {
  for (int round = 0; shared_.freed && round < 4; ++round) {
    shared_.freed = false;
    for (const auto& id : std::exchange(shared_.starved, {})) advance(id, now, out);
    while (const auto id = shared_.slots.next()) advance(*id, now, out);
  }
}

// --- Proof -----------------------------------------------------------------------------------------

model::TxnSeq Mover::txnseq_of(const Copy& copy) const { return shared_.txnseq(copy.held.table); }

bool Mover::through(const Copy& copy, std::string* why) const {
  if (!copy.covered) {
    *why = "METADATA assigns part of the key range to no other replica, or lists this replica again";
    return false;
  }
  if (copy.needed) {
    *why = "a successor replica is still being backfilled";
    return false;
  }
  for (const auto& t : copy.targets) {
    auto it = streams_.find(t.id);
    if (it != streams_.end() && !it->second->held() && it->second->caught_up()) continue;
    *why = it != streams_.end() && it->second->held() ? "held by an operator"
                                                      : "remaining records are still being pushed to " + t.server.name;
    return false;
  }
  return true;
}

model::LogPoint Mover::end_of(const Copy& copy) const {
  const auto it = shared_.logs.find(copy.held.partition);
  return it == shared_.logs.end() ? model::LogPoint{} : it->second.end;
}

void Mover::prove(Instant now, Effects& out) {
  if (shared_.paused) return;
  for (const auto& own : std::exchange(to_prove_, {})) prove(own, now, out);
  while (!proof_queue_.empty() && proving_.size() < kProofsMax)
    prove(proof_queue_.extract(proof_queue_.begin()).value(), now, out);
}

void Mover::prove(const model::AssignmentId& own, Instant now, Effects& out) {
  proving_.erase(own);
  if (!unloading_.contains(own) || (proving_.size() >= kProofsMax && proof_queue_.contains(own))) return;
  Copy& copy = copies_.at(own);
  if (copy.proof->done()) return;
  take_lacking(copy, now, out);
  if (std::string why; !through(copy, &why)) return copy.proof->stop(std::move(why));
  if (copy.proof->waiting() && proving_.size() >= kProofsMax) {
    proof_queue_.insert(own);
    return copy.proof->stop("queued: " + std::to_string(kProofsMax) + " replicas are being verified");
  }
  proof_queue_.erase(own);
  copy.proof->advance(copy.targets, end_of(copy), txnseq_of(copy), now, out);
  if (copy.proof->comparing()) proving_.insert(own);
}

// A write that counted this replica must be on a majority of the remaining replicas before a slot is removed.
void Mover::retire(Instant now, Effects& out) {
  for (auto& [own, due] : retiring_) {
    if (shared_.paused || now < due) continue;
    const Copy& copy = copies_.at(own);
    const bool remains = !std::ranges::all_of(copy.targets, &Target::retiring);  // one of the targets is removed
    const auto done = std::ranges::count_if(
        copy.targets, [&](const Target& t) { return t.retiring && streams_.at(t.id)->handed_over(); });
    if (static_cast<size_t>(done) + (remains ? 1 : 0) < push::write_majority(copy.targets.size())) continue;
    due = now + kProofRetry;
    out.emplace_back(Drop{own, ++shared_.tickets, copy.held.table, copy.held.table_uuid, copy.held.partition,
                          txnseq_of(copy), end_of(copy)});
  }
}

void Mover::take_lacking(Copy& copy, Instant now, Effects& out) {
  for (const auto& id : copy.proof->take_lacking()) {
    auto it = streams_.find(id);
    if (it == streams_.end()) continue;
    it->second->requeue(now, out);
    it->second->advance(now, out);
  }
}

Proof* Mover::proof_of(const model::AssignmentId& own) {
  auto it = copies_.find(own);
  return it == copies_.end() ? nullptr : it->second.proof.get();
}

void Mover::on(ProofRead& in, Effects& out) {
  to_prove_.insert(in.own);
  if (auto* proof = proof_of(in.own)) proof->on(std::move(in), out);
}
void Mover::on(Proved& in, Effects& out) {
  to_prove_.insert(in.own);
  if (auto* proof = proof_of(in.own)) proof->on(in, out);
}
void Mover::on(Dropped& in, Effects& out) {
  to_prove_.insert(in.own);
  if (auto* proof = proof_of(in.own)) proof->on(in, out);
}

// --- Marks that nothing needs ------------------------------------------------------------------------

void Mover::on(MarksListed& in, Effects&) { known_marks_.insert(in.keys.begin(), in.keys.end()); }

void Mover::forget_marks(Instant now, Effects& out) {
  if (shared_.paused || now - swept_at_ < std::chrono::seconds(10)) return;
  swept_at_ = now;
  std::set<MarkKey> needed;
  for (const auto& [id, stream] : streams_) needed.insert(stream->target().marks.begin(), stream->target().marks.end());
  for (auto it = known_marks_.begin(); it != known_marks_.end();) {
    if (copies_.contains(it->own) || needed.contains(*it)) {
      unneeded_.erase(*it);
      ++it;
      continue;
    }
    const Instant since = unneeded_.try_emplace(*it, now).first->second;
    if (now - since < kForgetAfter) {
      ++it;
      continue;
    }
    out.emplace_back(ForgetMark{*it});
    unneeded_.erase(*it);
    it = known_marks_.erase(it);
  }
}

// --- Operators ---------------------------------------------------------------------------------------

bool names(const std::string& which, const Target& target) {
  if (which.empty() || which == target.table || which == target.server.name) return true;
  if (which.size() < 4) return false;
  auto prefix = [&](const std::string& id) { return id.compare(0, which.size(), which) == 0; };
  return prefix(to_string(target.source)) || prefix(to_string(target.partition)) || prefix(to_string(target.id.own)) ||
         prefix(to_string(target.id.target));
}

bool Mover::held_back(const Target& target) const {
  return std::any_of(holds_.begin(), holds_.end(), [&](const auto& which) { return names(which, target); });
}

void Mover::on(Asked& in, Effects& out) {
  to_prove_ = unloading_;
  if (in.verb == Verb::hold) holds_.insert(in.which);
  if (in.verb == Verb::release) {
    if (in.which.empty())
      holds_.clear();
    else
      holds_.erase(in.which);
  }
  for (auto& [id, stream] : streams_) {
    const bool held = held_back(stream->target());
    if (held != stream->held()) stream->hold(held);
    if (!names(in.which, stream->target())) continue;
    if (in.verb == Verb::requeue) stream->requeue(in.now, out);
    if (in.verb == Verb::wake) stream->wake();
    stream->advance(in.now, out);
  }
}

// --- What people see -----------------------------------------------------------------------------------

std::vector<StreamStatus> Mover::streams(Instant now) const {
  std::vector<StreamStatus> all;
  for (const auto& [id, stream] : streams_) {
    StreamStatus s;
    s.target = stream->target();
    s.mark = stream->mark();
    auto it = shared_.logs.find(s.target.source);
    if (it != shared_.logs.end()) s.log = it->second;
    s.state = stream->state();
    s.why = stream->why();
    s.caught_up = stream->caught_up();
    s.sent_bytes = stream->sent_bytes();
    if (s.state == "retrying") s.retry_in_ms = std::max<int64_t>(0, base::to_ms(stream->retry_at() - now));
    all.push_back(std::move(s));
  }
  return all;
}

std::vector<ProofStatus> Mover::proofs() const {
  std::vector<ProofStatus> all;
  for (const auto& [own, copy] : copies_)
    if (copy.proof) all.push_back({copy.held, copy.proof->state(), copy.proof->why(), copy.proof->proved()});
  return all;
}

bool Mover::all_done() const {
  if (shared_.paused || shared_.measured < shared_.measure) return false;
  for (const auto& [id, stream] : streams_)
    if (!stream->held() && !stream->caught_up()) return false;
  for (const auto& [own, copy] : copies_)
    if (copy.proof && !copy.proof->done()) return false;
  return true;
}

std::map<model::PartitionId, model::Lsn> Mover::needed() const {
  std::map<model::PartitionId, model::Lsn> from;
  for (const auto& [id, stream] : streams_) {
    auto& lsn = from.try_emplace(stream->target().source, stream->needed()).first->second;
    lsn = std::min(lsn, stream->needed());
  }
  return from;
}

}  // namespace cantle::proto::mover
