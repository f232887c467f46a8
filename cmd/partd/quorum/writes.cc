#include "cmd/partd/quorum/writes.h"

#include <algorithm>
#include <iterator>

#include "cmd/partd/engine/index/expiry_finder.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/log/deduplication.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/quorum/logic/claims.h"
#include "cmd/partd/quorum/space_check.h"
#include "cmd/partd/requests/principal.h"
#include "cmd/partd/wire/write_methods.h"
#include "lib/common/base/check.h"
#include "lib/common/base/testing.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd::quorum {

using base::Code;

using proto::quorum_tables::kRetryAfterMs;
using proto::quorum_tables::Where;

namespace {

const wire::WriteMethod& method_of(std::string_view name) {
  const auto* method = wire::find_write_method(name);
  CHECK(method != nullptr);
  return *method;
}

// Removes the current items and visits them. Items that `visit` adds stay in the list.
template <class T, class Visit>
void drain_list(std::vector<T>& list, const Visit& visit) {
  std::vector<T> items;
  items.swap(list);
  for (const auto& item : items) visit(item);
  items.clear();
  if (list.empty()) list.swap(items);  // keeps the capacity
}

}  // namespace

void Writes::write(wire::WriteRequest& request, std::string_view method, rpc::Responder responder, bool loaded) {
  // The table may have been recreated while the request waited for a leader or a repair.
  const auto* map = tables_.map_of(request.table);
  if (map != nullptr)
    if (const auto same = wire::check_table(request, *map); !same) return responder.fail(same.error());
  const auto& mapping = map != nullptr ? model::key_mapping(*map) : model::identity_mapping();
  wire::map_keys(mapping, request);
  const auto where = tables_.where(request.table, request.keys.front(), request.txnseq);
  if (where.kind == Where::Kind::refuse || where.kind == Where::Kind::fetch) return responder.fail(where.error);
  for (const auto& key : std::span(request.keys).subspan(1))
    if (!where.partition->interval.contains(key))
      return responder.fail({Code::invalid, "a batch must stay within one partition"});
  const ClientCall call{method, request.params, where.txnseq, request.hop, request.deadline()};
  auto* r = router_.route(where, call, responder);
  if (r == nullptr) return;
  replicas_.prefetch_machine(*r);
  r->store_footprint.prefetch();
  r->writes_footprint.prefetch();
  if (request.level == model::Level::all)
    return responder.fail({Code::invalid, "a quorum table commits writes on a majority; level all is not supported"});
  if (router_.draining()) return responder.fail({Code::unavailable, "the server is shutting down"});
  if (requests_.size() >= kQuorumRequestsMax) {
    base::Error full(Code::overloaded,
                     "too many writes in progress (limit " + std::to_string(kQuorumRequestsMax) + "); retry later");
    full.retry_after_ms = kRetryAfterMs;
    return responder.fail(full);
  }
  if (const auto may = r->machine->may_write(); !may) {
    // Waiting for an election would only hide the cause.
    const auto room = router_.leader_known(*r) ? base::ok() : check_majority_space(hooks_, *where.partition, request);
    return room ? router_.not_leader(r->partition, may.error(), call, responder) : responder.fail(room.error());
  }
  if (const auto room = check_space(engine_.appender(), hooks_, *where.partition, request); !room)
    return responder.fail(room.error());
  if (!loaded && waits_for_disk(*r, request, method, responder)) return;
  responder.set_partition(r->partition);
  const auto now = loop_.now();
  const auto id = requests_.add(std::make_unique<Request>());
  auto& kept = *requests_.find(id);
  kept.responder = std::move(responder);
  kept.method = method_of(method).name;
  kept.txnseq = where.txnseq;
  kept.timeout = call.timeout;
  kept.deadline = now + call.timeout;
  kept.hop = request.hop;
  kept.mapping = &mapping;
  kept.ttl_ms = request.ttl_ms ? *request.ttl_ms : model::default_ttl_ms(*tables_.installed(request.table));
  kept.operations = request.ops.size();
  kept.params = request.params;
  flush_soon(*r);
  replicas_.run(*r, [&](Out& out) {
    update_throttle(*r);
    if (const auto slot = r->machine->admit_write(now, id, request.bytes, now + call.timeout, out))
      r->machine->place(now, *slot, gather(*r, request, *slot), out);
  });
}

bool Writes::waits_for_disk(const Replica& r, const wire::WriteRequest& request, std::string_view method,
                            const rpc::Responder& responder) {
  std::span<const std::string_view> reads = request.keys;
  std::vector<std::string_view> expiring;
  if (request.kind == model::WriteKind::write) {
    // A put or delete reads only the records that may have expired. A warm index never waits for the disk.
    if (engine_.index().cold())
      std::ranges::copy_if(request.keys, std::back_inserter(expiring), batching(r).judge.store().may_have_expired);
    reads = expiring;
  }
  if (!cold_.must_wait(r.partition, reads)) return false;
  const auto added = cold_.add(r.partition, reads, request.params.size(),
                               [this, &how = method_of(method), params = std::string(request.params), responder] {
                                 auto again = how.decode(params);
                                 write(*again, how.name, responder, true);
                               });
  if (!added) responder.fail(added.error());
  return true;
}

void Writes::retry(Held held) {
  if (auto request = method_of(held.method).decode(held.params))
    write(*request, held.method, std::move(held.responder));
}

void Writes::submit(Replica& r, LogStep step) {
  if (const auto may = r.machine->may_write(); !may) return step.done(may);
  const auto id = requests_.add(std::make_unique<Request>());
  const auto kept = requests_.find(id)->step = std::make_shared<LogStep>(std::move(step));
  const auto partition = r.partition;
  if (kept->background && waits_.size() == 0) {
    if (!std::exchange(batching(r).delayed, true)) delayed_.push_back(r.handle);
    on_batch_delayed_();
  } else {
    flush_soon(r);
    flush_delayed();
  }
  replicas_.run(r, [&](Out& out) {
    const auto now = loop_.now();
    update_throttle(r);
    if (const auto slot = r.machine->admit_write(now, id, kept->bytes, kept->deadline, out))
      r.machine->place(now, *slot, gather_step(r, *slot), out);
  });
  waits_.wake(partition, loop_.now());  // before a new request can take a key that this step has unlocked
}

void Writes::wait_for_lock(const Replica& r, Request& request) {
  if (request.method == kRpc.batch && wire::is_txn_batch(request.params))
    return request.responder.fail({Code::conflict, "a key is locked or reserved; use the method txn"});
  LockWait wait{std::move(*request.blocker), true, 0, request.params.size(), request.deadline};
  wait.done = [this, kept = std::move(request)](const base::Status& status) {
    if (!status) return kept.responder.fail(status.error());
    if (!kept.responder.alive()) return;
    auto again = method_of(kept.method).decode(kept.params);
    again->deadline_ms = static_cast<uint32_t>(std::max<int64_t>(1, base::to_ms(kept.deadline - loop_.now())));
    write(*again, kept.method, kept.responder, true);
  };
  waits_.add(r.partition, std::move(wait));
}

// The write was refused before it reached the log, so it can be evaluated again.
void Writes::repair_and_retry(const Replica& r, const Request& request) {
  auto decoded = method_of(request.method).decode(request.params);
  wire::map_keys(*request.mapping, *decoded);
  hooks_.repair(r.partition, decoded->keys.front(), request.responder, [this, request] {
    auto again = method_of(request.method).decode(request.params);
    write(*again, request.method, request.responder);
  });
}

// Overload is handled before a write gets its log position: refusing a block would invalidate all later positions.
void Writes::update_throttle(Replica& r) {
  uint64_t unbuilt = 0;
  bool held = false;
  if (const auto& b = batching_[r]) {
    for (const auto& batch : b->batches) unbuilt += batch.payload.size();
    held = b->held;
  }
  r.machine->throttle(held || engine_.quorum_logs().overloaded(r.partition, unbuilt));
}

void Writes::hold(Replica& r, bool held) {
  if (std::exchange(batching(r).held, held) == held) return;
  if (!held) return flush_soon(r);
  replicas_.run(r, [&](Out& out) { r.machine->flush(loop_.now(), out); });
}

void Writes::admit_waiting(Replica& r, Out& out) {
  if (!r.machine->has_waiting()) return;
  update_throttle(r);
  while (const auto slot = r.machine->admit_waiting(loop_.now(), out)) {
    const auto& request = *requests_.find(slot->request);
    if (request.step) {
      r.machine->place(loop_.now(), *slot, gather_step(r, *slot), out);
      update_throttle(r);
      continue;
    }
    auto decoded = method_of(request.method).decode(request.params);
    CHECK(decoded.has_value());  // it was when it came
    wire::map_keys(*request.mapping, *decoded);
    r.machine->place(loop_.now(), *slot, gather(r, *decoded, *slot), out);
    update_throttle(r);
  }
}

Writes::Batching& Writes::batching(const Replica& r) {
  auto& entry = batching_[r];
  if (entry) return *entry;
  proto::quorum::CommittedState state;
  state.value = [this,
                 id = r.partition](std::string_view key) -> base::Result<std::optional<proto::quorum::HeldValue>> {
    TRY_ASSIGN(const auto found, engine_.readers().get(id, key));
    if (!found || found->deleted) return std::optional<proto::quorum::HeldValue>();
    return proto::quorum::HeldValue{found->version, found->value, found->expires_ms};
  };
  state.series = [this, id = r.partition](uint64_t client) { return engine_.deduplication().series(id, client); };
  state.log_time = [this, id = r.partition] { return engine_.replicas().log_time_ms(id); };
  state.wall_time = hooks_.expiry_time;
  state.locks = [&entries = engine_.txn_entries(), id = r.partition](std::string_view key) {
    return entries.locks(id, key);
  };
  state.fence = [this, id = r.partition, machine = r.machine.get()] {
    return model::effective_fence(engine_.replicas().fence(id), machine->starts_closed());
  };
  state.last_write = [this, id = r.partition](std::string_view key) -> base::Result<model::Lsn> {
    TRY_ASSIGN(const auto found, engine_.readers().get(id, key));
    return found ? model::quorum_lsn(found->version) : engine_.sweeper().erased_through(id);
  };
  state.partition = r.partition;
  state.is_redis_table = [this, table = r.name] {
    const auto* map = tables_.map_of(table);
    return map != nullptr && model::is_redis_table(*map);
  };
  state.is_hash_table = [this, table = r.name] {
    const auto* map = tables_.map_of(table);
    return map != nullptr && map->keyspace == model::Keyspace::hash;
  };
  state.stamp_issued = hooks_.stamp_issued;
  state.may_have_expired = [this, id = r.partition](std::string_view key) {
    return engine_.expiry_finder().may_have_expired(id, key, hooks_.expiry_time());
  };
  entry = std::make_unique<Batching>(std::move(state));
  return *entry;
}

proto::quorum::Judge& Writes::judge(const Replica& r) {
  auto& found = batching(r).judge;
  if (const auto visible = engine_.replicas().visible(r.partition); visible != found.shown()) found.committed(visible);
  return found;
}

proto::quorum::Judged Writes::gather_step(const Replica& r, const proto::quorum::WriteSlot& slot) {
  auto& request = *requests_.find(slot.request);
  const auto outcome = request.step->evaluate(judge(r), slot);
  if (!outcome.records.empty()) return add_to_batch(r, slot, outcome.records);
  if (const auto lease = r.machine->may_read(loop_.refresh_now()); !lease && !outcome.repeat)
    request.verdict = lease.error();
  return {0, 0, outcome.after, outcome.repeat};
}

proto::quorum::Judged Writes::add_to_batch(const Replica& r, const proto::quorum::WriteSlot& slot,
                                           std::span<const model::RecordView> records) {
  constexpr size_t kTypicalRecordOverhead = 64;
  auto& batches = batching(r).batches;
  if (batches.empty() || batches.back().id != slot.batch || batches.back().epoch != slot.epoch)
    batches.push_back({slot.epoch, slot.batch, {}});
  auto& payload = batches.back().payload;
  const auto before = payload.size();
  auto expected = before;
  for (const auto& record : records) expected += record.key.size() + record.value.size() + kTypicalRecordOverhead;
  if (expected > payload.capacity()) payload.reserve(std::max(expected, 2 * payload.capacity()));
  for (const auto& record : records) {
    wire::append_record(payload, record);
    if (record.op == model::Op::del && record.expires_ms != 0) requests_.find(slot.request)->expired++;
  }
  return {static_cast<uint32_t>(records.size()), payload.size() - before, {}, true};
}

proto::quorum::Judged Writes::gather(const Replica& r, const wire::WriteRequest& write,
                                     const proto::quorum::WriteSlot& slot) {
  auto& request = *requests_.find(slot.request);
  // A reserving read waits for the deletes of expired records, so they must not wait for it.
  if (const auto& reserved = waits_.reservations(); !reserved.empty() && write.kind != model::WriteKind::expire)
    for (const auto& op : write.ops) {
      request.blocker = reserved.blocker(r.partition, {}, op.key);
      if (request.blocker) return {0, 0, {}, false};
    }
  const auto claim = proto::quorum::is_chosen_id(write.client, write.digest)
                         ? proto::quorum::make_claim(principal_field(write.params), write.digest)
                         : proto::quorum::Claim{};
  auto& log_end = judge(r);
  const auto client = check_claim(log_end, write.client, write.series, claim, slot.epoch, slot.first);
  auto verdict =
      !client ? proto::quorum::Verdict(client.error())
              : log_end.judge({write.kind, write.ops, write.expect, write.by, *client, write.series, write.age_ms,
                               request.ttl_ms, write.keep_ttl, write.keep_value, write.writer,
                               write.expect.value && !wire::wants_stored(write.params, !write.table_uuid.none())},
                              slot.epoch, slot.first);
  if (const auto* refusal = std::get_if<proto::quorum::Refusal>(&verdict)) {
    request.verdict = refusal->error;
    request.blocker = refusal->blocker;
    // These errors report the key's state without writing to the log, so they need the lease, as a read does.
    const auto code = refusal->error.code;
    if ((code == Code::condition_failed || code == Code::invalid || code == Code::too_large) &&
        !r.machine->may_read(loop_.refresh_now())) {
      base::Error stale(Code::unavailable, "the leader has no lease to evaluate the write; retry");
      stale.retry_after_ms = kRetryAfterMs;
      request.verdict = std::move(stale);
    }
    return {0, 0, refusal->after, false};
  }
  if (const auto* repeat = std::get_if<proto::quorum::Repeat>(&verdict)) {
    request.verdict = repeat->outcome;
    request.repeat = true;
    request.expires_ms = repeat->expires_ms;
    return {0, 0, repeat->after, true};
  }
  auto& fresh = std::get<proto::quorum::NewWrite>(verdict);
  if (fresh.refused)
    request.verdict = *fresh.refused;
  else
    request.verdict = fresh.outcome;
  if (write.kind != model::WriteKind::write && fresh.records.back().op == model::Op::put)
    request.expires_ms = fresh.records.back().expires_ms;
  if (const auto claimed = append_claim(log_end, claim, fresh.records, slot.epoch, slot.first); !claimed) {
    request.verdict = claimed.error();
    return {0, 0, {}, false};
  }
  return add_to_batch(r, slot, fresh.records);
}

void Writes::flush_soon(Replica& r) {
  if (std::exchange(batching(r).flush_planned, true)) return;
  to_wake_.push_back(r.partition);
  to_admit_.push_back(r.handle);
  plan_flush();
}

// The unlocks of one transaction share a block with the locks of the next, unless a request or a tick comes first.
void Writes::flush_delayed() {
  drain_list(delayed_, [this](ReplicaHandle handle) {
    auto* r = replicas_.find(handle);
    if (r == nullptr) return;
    batching(*r).delayed = false;
    if (r->machine->has_batch()) flush_soon(*r);
  });
}

void Writes::plan_flush() {
  if (!std::exchange(flush_planned_, true)) loop_.defer(lifetime_.guard([this] { flush(); }));
}

void Writes::flush() {
  flush_planned_ = false;
  drain_list(to_wake_, [this](const model::PartitionId& partition) { waits_.wake(partition, loop_.now()); });
  drain_list(to_admit_, [this](ReplicaHandle handle) {
    auto* r = replicas_.find(handle);
    if (r == nullptr) return;
    auto& b = batching(*r);
    b.flush_planned = false;
    if (!std::exchange(b.close_planned, true)) to_close_.push_back(handle);
    if (r->machine->has_waiting()) replicas_.run(*r, [&](Out& out) { admit_waiting(*r, out); });
  });
  if (to_close_.empty()) return;
  if (log_.group_commit().waits_for_sync(loop_.now(), requests_.size())) return on_batch_delayed_();
  hooks_.close_batches(log_.group_commit().wants_rounds(requests_.size()),
                       lifetime_.guard([this] { close_batches(); }));
}

void Writes::close_batches() {
  drain_list(to_close_, [this](ReplicaHandle handle) {
    replicas_.run(handle, [&](Replica& r, Out& out) {
      r.writes_footprint.prefetch();
      auto& b = batching(r);
      b.close_planned = false;
      // A mark relies on a held leader having no open batch once its whole log is committed.
      const auto min_records = b.held ? 0 : log_.group_commit().min_records(requests_.size());
      r.machine->flush(loop_.now(), min_records, out);
      if (r.machine->has_batch()) on_batch_delayed_();
    });
  });
}

void Writes::perform(Replica& r, proto::quorum::Build& e) {
  auto& b = batching(r);
  std::string payload;
  const auto batch =
      std::ranges::find_if(b.batches, [&](const Batch& x) { return x.epoch == e.epoch && x.id == e.batch; });
  if (batch != b.batches.end()) {
    payload = std::move(batch->payload);
    b.batches.erase(batch);
  }
  if (e.kind == model::BlockKind::epoch_start) {
    // A new leadership: what a former one judged and did not get into the log is nothing.
    b.judge.reset();
    b.batches.clear();
  }
  if (model::is_cut_mark(e.kind)) payload = model::cut_payload(e.attempt);
  const auto placed = log_.build(r, e, std::move(payload));
  if (!placed) b.judge.cut(e.first);
  r.writes_footprint.clear();
  r.writes_footprint.add(&b.batches);
  r.writes_footprint.add_tail(b.batches);
  b.judge.footprint(r.writes_footprint);
  replicas_.run(r, [&](Out& out) { r.machine->built(loop_.now(), e.batch, e.epoch, placed, out); });
}

void Writes::perform(Replica& r, proto::quorum::Commit& e) {
  log_.commit(r, e.lsn);
  if (r.machine->has_waiting() || r.machine->has_batch()) flush_soon(r);
  to_wake_.push_back(r.partition);
  plan_flush();
}

void Writes::perform(Replica& r, proto::quorum::Reply& e) {
  const auto taken = requests_.take(e.request);
  if (!taken) return;
  auto& request = *taken;
  base::Footprint::prefetch(&request, sizeof request);
  CRASH_POINT("partd.quorum_reply");
  if (e.result) expired_ += request.expired;
  if (request.step) {
    if (!e.result) return request.step->done(base::fail(e.result.error()));
    const auto* refused = std::get_if<base::Error>(&request.verdict);
    return request.step->done(refused != nullptr ? base::fail(*refused) : base::ok());
  }
  if (e.result && request.blocker) return wait_for_lock(r, request);
  if (!e.result) {
    if (e.result.error().code == Code::not_leader)
      return router_.not_leader(r.partition, e.result.error(),
                                {request.method, request.params, request.txnseq, request.hop, request.timeout},
                                request.responder);
    return request.responder.fail(e.result.error());
  }
  if (const auto* refused = std::get_if<base::Error>(&request.verdict))
    return store::is_record_damage(*refused) ? repair_and_retry(r, request) : request.responder.fail(*refused);
  const auto& outcome = std::get<model::WriteOutcome>(request.verdict);
  const bool number = outcome.kind != model::ResultKind::place;
  // The reply to a cas stays the same when it is repeated after the record has changed.
  const bool expiry = request.expires_ms && request.method != kRpc.cas;
  const bool batch = request.method == kRpc.batch;
  const auto version = model::quorum_version(outcome.epoch, outcome.lsn);
  answer_.clear();
  wire::BufferedWriter w(answer_);
  w.map(4u + (number ? 1 : 0) + (request.repeat ? 1 : 0) + (expiry ? 1 : 0) + (batch ? 1 : 0));
  w.str("version");
  w.bin(version.view());
  w.str("lsn");
  w.uint(outcome.lsn.value);
  w.str("epoch");
  w.uint(outcome.epoch.value);
  w.str("txnseq");
  const auto* map = tables_.map_of(r.name);
  w.uint(map != nullptr ? map->txnseq.value : 0);
  if (number) {
    w.str("result");
    w.sint(outcome.value);
  }
  if (request.repeat) {
    w.str("repeat");
    w.boolean(true);
  }
  if (expiry) {
    w.str("expires_ms");
    w.uint(*request.expires_ms);
  }
  if (batch) {
    w.str("versions");
    w.array(static_cast<uint32_t>(request.operations));
    for (const auto& each : model::batch_versions(version, request.operations)) w.bin(each.view());
  }
  w.flush();
  request.responder.ok(answer_);
}

}  // namespace cantle::partd::quorum
