#include "cmd/partd/push/logic/write_batches.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/model/client_version.h"

namespace cantle::proto::push {

namespace {

Side side_of_write(const model::Partition& p, const WriteAsked& in) {
  if (!p.split) return Side::whole;
  bool low = false, high = false;
  for (const auto& key : in.keys) (key < p.split->point ? low : high) = true;
  return low && high ? Side::both : low ? Side::low : Side::high;
}

}  // namespace

void WriteBatches::write(Table& t, const model::Partition& p, Replica& r, const WriteAsked& in) {
  const Side side = side_of_write(p, in);
  const auto& plan = r.plan(*t.map(), ctx_.server(), {&p, side});
  CHECK(plan != nullptr);
  if (auto error = rejection(in, *plan)) return ctx_.fail_request(in.request, *std::move(error));
  // `after` keeps a client's writes in order if it fails over within a millisecond, or to a server with a slow clock.
  if (const auto& seen = in.version ? in.version : in.after) stamper_.observe(model::attempts_bound(*seen));
  if (!in.version && in.before && stamper_.next(ctx_.now()).ms() >= *in.before) return reply_late(in);
  BatchId& id = r.open_batch(side, !in.version);
  if (id != 0) {
    Batch& b = batches_.at(id);
    if (b.bytes + in.bytes <= model::kBlockMax && b.waiting.size() < kRequestsInBatchMax) return add(b, in);
    close(b);
  }
  id = ++last_id_;
  Batch& b = batches_.try_emplace(id, id, t, plan).first->second;
  b.log = r.partition();
  b.replica = r.id();
  b.side = side;
  if (p.split) b.split = p.split->attempt;
  b.stamped_here = !in.version;
  b.scope = {p.id};
  b.first_deadline = in.deadline;
  opened_.push_back(id);
  payloads_++;
  add(b, in);
}

std::optional<base::Error> WriteBatches::rejection(const WriteAsked& in, const Plan& plan) const {
  const uint64_t reachable = peers_.reachable_targets(plan);
  if (auto error = gate_.reject_client(reachable != plan.own, in.only_deletes)) return error;
  if (payloads_ >= kBatchesInFlightMax || bytes_ + in.bytes > kBytesInFlightMax || requests_ >= kRequestsInFlightMax)
    return with_retry({Code::overloaded, "too many writes in progress (limit " + std::to_string(kRequestsInFlightMax) +
                                             "); retry later"});
  const auto ahead = [&](const model::Version& v) { return too_far_ahead(model::attempts_bound(v), ctx_.now().wall); };
  // The client took it from another server's clock, so another replica may accept it.
  if (in.version && model::is_client_version(*in.version) && ahead(*in.version))
    return unavailable("version " + to_string(*in.version) + " is ahead of this server's clock; retry later");
  if (in.version && (in.version->none() || ahead(*in.version)))
    return base::Error{Code::invalid, "version " + to_string(*in.version) + " is ahead of this server's clock"};
  if (in.after && ahead(*in.after))
    return unavailable("cannot order the write after version " + to_string(*in.after) +
                       ": this server's clock is behind it; retry later");
  if (plan.reached(reachable) >= in.level) return std::nullopt;
  const std::string level = in.level == model::Level::all        ? "all"
                            : in.level == model::Level::majority ? "majority"
                                                                 : "one";
  return with_retry({Code::no_quorum, "too few replicas are reachable for consistency level " + level});
}

void WriteBatches::reply_late(const WriteAsked& in) const {
  model::WriteReply reply;
  reply.version = stamper_.newest();
  ctx_.emit(Reply{in.request, std::move(reply), Stamper::time(ctx_.now()), true});
}

void WriteBatches::add(Batch& b, const WriteAsked& in) {
  CHECK(b.open());
  const auto version = in.version ? *in.version : stamper_.stamp(ctx_.now());
  if (b.count == 0 || version < b.oldest) b.oldest = version;
  b.newest = std::max(b.newest, version);
  b.count += static_cast<uint32_t>(in.keys.size());
  b.bytes += in.bytes;
  b.first_deadline = std::min(b.first_deadline, in.deadline);
  b.waiting.push_back({in.request, in.level, in.deadline, version, b.count});
  bytes_ += in.bytes;
  requests_++;
  ctx_.emit(Gather{in.request, b.id, version, b.log});
}

void WriteBatches::flush() {
  for (const BatchId id : std::exchange(opened_, {}))
    if (auto it = batches_.find(id); it != batches_.end() && it->second.open()) close(it->second);
}

void WriteBatches::flush(const Table& t) {
  for (const BatchId id : opened_)
    if (auto it = batches_.find(id); it != batches_.end() && it->second.open() && &it->second.table == &t)
      close(it->second);
}

void WriteBatches::close(Batch& b) {
  CHECK(b.open());
  Replica* r = replicas_.find(b.replica);
  if (r == nullptr) {  // dropped with its table
    b.stage = Failed{};
    give_up(b, "the replica was removed");
    return release(b);
  }
  r->open_batch(b.side, b.stamped_here) = 0;
  if (b.stamped_here) r->track().opened(b.oldest);
  b.stage = Appending{b.table.pin_installed()};
  ctx_.emit(Append{b.id, b.log, b.count, b.stamped_here});
  b.resend_at = ctx_.now().at + b.backoff.next();
  send_missing(b);
}

void WriteBatches::send_missing(Batch& b) {
  CHECK(b.has_payload);
  b.sent_at = ctx_.now().at;
  for (size_t i = 0; i < b.tally.plan().targets.size(); i++) {
    const auto& target = b.tally.plan().targets[i];
    if (!b.tally.needs_send(i) || !peers_.begin_send(target.server)) continue;
    b.tally.sent(i);
    Replica* r = replicas_.find(b.replica);
    ctx_.emit(Send{.batch = b.id,
                   .to = target.server,
                   .envelope = b.table.envelope(target.partition, target.own, target.assignment),
                   .settled = r == nullptr ? model::Version{} : r->track().own_settled(),
                   .only = target.only,
                   .timeout = kSendTimeout});
  }
}

void WriteBatches::resend_all() {
  for (auto& [id, b] : batches_)
    if (b.replicating()) send_missing(b);
}

// The peer may have lost blocks that it acknowledged (S62). replpush offers it the local log again, but only up to the
// current end, so blocks that are not in the log yet must be resent from here.
void WriteBatches::peer_restarted(const ServerId& server) {
  for (auto& [id, b] : batches_)
    if (std::holds_alternative<Appending>(b.stage)) b.tally.restarted(server);
}

void WriteBatches::on(const Appended& in) {
  const auto it = batches_.find(in.batch);
  if (it == batches_.end() || !std::holds_alternative<Appending>(it->second.stage)) return;
  Batch& b = it->second;
  Table& t = b.table;
  const TxnSeq pin = std::get<Appending>(b.stage).pin;
  if (in.end)
    appended(b, *in.end);
  else
    append_failed(b, in.end.error());
  release(b);
  reporter_.unpin(t, pin);
}

void WriteBatches::appended(Batch& b, const model::LogPoint& end) {
  b.stage = Durable{end};
  b.tally.ack_local();
  const auto kind = b.stamped_here ? LogTrack::Entry::Kind::own : LogTrack::Entry::Kind::unknown;
  LogTrack::Entry entry{.kind = kind, .end = end, .oldest = b.oldest, .newest = b.newest, .side = b.side, .acked = {}};
  for (size_t i = 0; i < b.tally.plan().targets.size(); i++)
    if (b.tally.acked(i)) entry.acked.push_back(b.tally.plan().targets[i].assignment);
  replicas_.track_entry(b.replica, entry);
  reply_reached(b);
}

void WriteBatches::append_failed(Batch& b, base::Error error) {
  b.stage = Failed{};
  if (Replica* r = replicas_.find(b.replica); r != nullptr && b.stamped_here) r->track().abandoned(b.oldest);
  if (error.code == Code::outcome_unknown) return give_up(b, error.text);
  // The store rejected the block immediately, so the I/O layer skipped its sends and the writes had no effect.
  for (const auto& server : b.tally.cancel_sends()) peers_.cancel_send(server);
  if (error.code == Code::no_space) error.code = Code::read_only;
  requests_ -= b.waiting.size();
  for (const auto& w : std::exchange(b.waiting, {})) ctx_.fail_request(w.request, with_retry(error));
}

void WriteBatches::on(const SendAnswered& in) {
  const auto it = batches_.find(in.batch);
  if (it == batches_.end()) return;
  Batch& b = it->second;
  const auto i = b.tally.answered(in.to);
  if (!i) return release(b);
  const auto& target = b.tally.plan().targets[*i];
  const Now& now = ctx_.now();
  peers_.send_answered(target.server);
  if (b.tally.take_restart(target.server)) {
    b.resend_at = std::min(b.resend_at, now.at + kResendSoon);
  } else if (in.answer) {
    if (now.at - b.sent_at < kClockAnswerWithin)
      stamper_.peers().heard(target.server, in.answer->wall_ms, now.at, now.wall);
    b.tally.ack(*i);
    if (const auto* durable = b.durable()) {
      replicas_.track_ack(b.replica, durable->end.lsn, in.to);
      if (target.assignment != in.to) replicas_.track_ack(b.replica, durable->end.lsn, target.assignment);
    }
    reply_reached(b);
  } else if (const auto& error = in.answer.error(); error.code == Code::read_only) {
    b.refusal = "; server " + target.server.name + " is read-only: " + error.text;
  } else if (error.code == Code::stale_route) {
    if (TxnSeq{error.txnseq} > b.table.txnseq())
      b.table.fetch(TxnSeq{error.txnseq});  // recount() resends when the map arrives
    else
      b.resend_at = std::min(b.resend_at, now.at + kResendSoon);  // it was sent before the map was installed
  }
  release(b);
}

void WriteBatches::reply_reached(Batch& b) {
  const auto* durable = b.durable();
  const auto level = b.tally.reached();
  if (durable == nullptr || !level) return;
  requests_ -= std::erase_if(b.waiting, [&](const Waiting& w) {
    if (w.level > *level) return false;
    model::WriteReply reply;
    reply.version = w.version;
    reply.lsn = model::Lsn{durable->end.lsn.value - b.count + w.last};
    reply.epoch = durable->end.epoch;
    reply.txnseq = b.table.txnseq();
    ctx_.emit(Reply{w.request, std::move(reply), Stamper::time(ctx_.now())});
    return true;
  });
}

void WriteBatches::reply_unknown(const Waiting& w, std::string why) {
  base::Error error{Code::outcome_unknown, std::move(why)};
  error.detail = to_string(w.version);  // a retry with this version is idempotent
  ctx_.fail_request(w.request, std::move(error));
  requests_--;
}

void WriteBatches::give_up(Batch& b, const std::string& why) {
  for (const auto& w : std::exchange(b.waiting, {})) reply_unknown(w, why);
}

void WriteBatches::release(Batch& b) {
  if (!b.waiting.empty() || b.open()) return;
  if (std::exchange(b.has_payload, false)) {
    CHECK(payloads_ > 0 && bytes_ >= b.bytes);
    ctx_.emit(Forget{b.id});
    payloads_--;
    bytes_ -= b.bytes;
  }
  if (!std::holds_alternative<Appending>(b.stage) && !b.tally.awaits_answers()) batches_.erase(BatchId{b.id});
}

void WriteBatches::tick() {
  for (auto it = batches_.begin(); it != batches_.end();) {
    Batch& b = (it++)->second;
    if (!b.replicating()) continue;
    if (ctx_.now().at >= b.first_deadline) expire(b);
    if (!b.waiting.empty() && ctx_.now().at >= b.resend_at) {
      b.resend_at = ctx_.now().at + b.backoff.next();
      send_missing(b);
    }
    release(b);
  }
}

void WriteBatches::expire(Batch& b) {
  b.first_deadline = base::Instant{base::Duration::max()};
  std::erase_if(b.waiting, [&](const Waiting& w) {
    if (w.deadline > ctx_.now().at) {
      b.first_deadline = std::min(b.first_deadline, w.deadline);
      return false;
    }
    reply_unknown(w, b.durable() != nullptr ? "too few replicas confirmed in time" + b.refusal
                                            : "the journal did not confirm in time");
    return true;
  });
}

bool WriteBatches::uses(const Table& t) const {
  return std::ranges::any_of(batches_, [&](const auto& entry) { return &entry.second.table == &t; });
}

bool WriteBatches::uses_split_parent() const {
  return std::ranges::any_of(batches_, [&](const auto& entry) { return replicas_.was_split(entry.second.replica); });
}

void WriteBatches::drop_table(const Table& t) {
  flush(t);
  for (auto it = batches_.begin(); it != batches_.end();) {
    Batch& b = (it++)->second;
    if (&b.table != &t) continue;
    give_up(b, "the table was dropped");
    release(b);
  }
}

// When a map changes a partition, the old plan may no longer make a write safe: during a split, the child's majority
// counts too (S43). Servers that have the new map also reject sends made under the old one.
void WriteBatches::recount(const Table& t) {
  for (auto it = batches_.begin(); it != batches_.end();) {
    Batch& b = (it++)->second;
    const auto changed = [&](const PartitionId& id) {
      const auto* p = t.map()->find(id);
      return p == nullptr || p->min_txnseq > b.tally.plan().txnseq;
    };
    if (&b.table != &t || !b.replicating() || std::ranges::none_of(b.scope, changed)) continue;
    replan(b);
    release(b);
  }
}

void WriteBatches::replan(Batch& b) {
  std::vector<Scope> scopes;
  const bool known = std::ranges::all_of(b.scope, [&](const auto& id) { return find_scopes(b, id, scopes); });
  const auto plan = known ? make_plan(*b.table.map(), ctx_.server(), scopes) : nullptr;
  if (plan == nullptr) return give_up(b, "the partition moved while the write was in progress");
  b.scope.clear();
  for (const auto& scope : scopes) b.scope.push_back(scope.partition->id);
  for (const auto& server : b.tally.replan(plan)) peers_.cancel_send(server);
  if (b.durable() != nullptr) b.tally.ack_local();
  reply_reached(b);
  b.backoff.reset();
  b.resend_at = ctx_.now().at + b.backoff.next();
  if (!b.waiting.empty()) send_missing(b);
}

// Adds the current partitions that cover the batch's keys in `id`. Returns false if the map has forgotten a partition
// in between.
bool WriteBatches::find_scopes(const Batch& b, const PartitionId& id, std::vector<Scope>& scopes) {
  if (const auto* p = b.table.map()->find(id)) {
    scopes.push_back({p, !p->split ? Side::whole : p->split->attempt == b.split ? b.side : Side::both});
    return true;
  }
  const auto* e = model::find_ended(*b.table.map(), id);
  if (e == nullptr) return false;
  if (e->was_merged()) return find_scopes(b, e->into, scopes);
  const Side side = e->attempt == b.split ? b.side : Side::both;
  return (side == Side::high || find_scopes(b, e->low, scopes)) &&
         (side == Side::low || find_scopes(b, e->high, scopes));
}

}  // namespace cantle::proto::push
