#include "cmd/partd/txn/participant.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "cmd/partd/engine/index/expiry_finder.h"
#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/quorum/space_check.h"
#include "cmd/partd/txn/logic/slice_queue.h"
#include "cmd/partd/txn/uploads.h"

namespace cantle::partd::txn {

using base::Code;

namespace {

constexpr size_t kRecordOverhead = 192;

// What a job appends, except for values that it reads from the store.
size_t log_bytes(const Job& job) {
  size_t bytes = 0;
  for (const auto& op : job.request.ops)
    bytes += 2 * op.key.size() + op.value.size() + job.request.home.key.size() + job.request.home.table.size() +
             kRecordOverhead;
  for (const auto& lock : job.request.locks)
    bytes += lock.key.size() + lock.end.size() + lock.table.size() + kRecordOverhead;
  for (const auto& decision : job.decisions) bytes += decision.key.size() + kRecordOverhead;
  return bytes;
}

bool adds_entries(const Job& job) {
  return job.action == Action::prepare || (job.action == Action::decide && !job.request.locks.empty());
}

// How much the locks of large transactions may take of a disk that is full: a quarter of what is left of its reserve.
// If only followers are full, their disks are assumed to be as large as this one.
uint64_t lock_bytes_when_full(const store::EngineStatus& store) {
  if (store.index_map_full) return 0;
  uint64_t reserve = std::min(store.disk.free, store.disk.total / 20);
  if (store.index.disk_total != 0) reserve = std::min({reserve, store.index.disk_free, store.index.disk_total / 20});
  return std::min(kTxnEntryBytesMax, reserve / 4);
}

base::Error about_to_be_dropped(const std::string& table) {
  base::Error error(Code::unavailable, "table " + table + " is about to be dropped");
  error.retry_after_ms = 200;
  return error;
}

base::Error paused_for_mark() {
  base::Error error(Code::unavailable, "transactions are paused for a consistent backup");
  error.detail = kPausedForMark;
  return error;
}

base::Error lost_leadership() { return {Code::unavailable, "the partition's leader changed during the transaction"}; }

proto::quorum::Priority priority_of_step(const model::TxnPartRequest& request) {
  return {request.started_ms, request.reservation ? std::optional(request.reservation->id) : std::nullopt};
}

// Runs a step that depends on the transaction's sequence number.
proto::txn::Evaluation with_claim(const Job& job, const proto::txn::Slot& slot, const auto& evaluate) {
  auto sequence = job.sequence;
  const auto client = check_claim(slot.judge, sequence.client, sequence.series, job.claim, slot.epoch, slot.first);
  if (!client) return {base::fail(client.error().error), {}, client.error().after};
  sequence.client = *client;
  auto evaluation = evaluate(sequence);
  const auto claimed = append_claim(slot.judge, job.claim, evaluation.records, slot.epoch, slot.first);
  if (!claimed) return {base::fail(claimed.error())};
  return evaluation;
}

}  // namespace

size_t value_bytes(const model::TxnPartReply& reply) {
  size_t bytes = reply.result.current ? reply.result.current->value.size() : 0;
  for (const auto& got : reply.result.values) bytes += got.value.size();
  return bytes;
}

base::Instant lock_wait_deadline(const Job& job, const quorum::Replica* r, base::Instant now) {
  const auto allowance = r != nullptr ? r->machine->commit_allowance(now) : base::Duration{};
  return std::min(job.deadline, now + kLockWaitMost + proto::quorum::kCommitsPerLock * allowance);
}

void Participant::wait_or_fail(const model::TxnPartRequest& request, const model::PartitionId& partition,
                               quorum::LockWait wait, bool gives_way) {
  auto& waits = quorum_.waits;
  const bool stuck = waits.is_stuck(wait.blocker);
  if (!stuck && !gives_way) {
    if (const auto* r = request.holds_locks ? quorum_.replicas.find(partition) : nullptr)
      for (const auto* lock : quorum_.writes.judge(*r).locks(wait.blocker.key).held)
        if (lock->attempt == wait.blocker.attempt && proto::txn::must_ask_to_yield(request, *lock))
          ask_to_yield_(*lock);
    wait.owner = request.attempt;
    const bool reserves = request.reservation && wait.blocker.reservation && !wait.writes;
    wait.queues = (reserves || (request.queues && wait.writes && wait.blocker.is_lock())) &&
                  wait.rank == request.started_ms &&
                  std::ranges::find(request.ops, wait.blocker.key, &model::TxnOp::key) != request.ops.end();
    if (reserves) wait.reservation = request.reservation->id;
    return waits.add(partition, std::move(wait));
  }
  auto error = waits.error_for(partition, wait.blocker);
  if (!stuck) error.code = Code::conflict;
  wait.done(base::fail(std::move(error)));
}

void Participant::stop_queueing(const model::PartitionId& partition, const model::AttemptId& attempt) {
  constexpr size_t kYieldingMax = 4096;  // a forgotten attempt waits until its deadline at worst
  if (yielding_.insert(attempt).second) yielding_order_.push_back(attempt);
  if (yielding_order_.size() > kYieldingMax) {
    yielding_.erase(yielding_order_.front());
    yielding_order_.pop_front();
  }
  quorum_.waits.interrupt(partition, attempt);
}

struct Participant::Running {
  Running(Job&& started, base::Instant until) : job(std::move(started)), wait_until(until) {}

  Job job;
  base::Instant wait_until{};
  model::PartitionId partition{};
  proto::txn::Evaluation evaluation{};
  base::WallMs expired_by = 0;                  // read: records that had expired by this time have been deleted
  std::map<std::string_view, bool> reserved{};  // its keys, and whether it writes them
  ValueBudget::Hold values;                     // unless the job names another
};

bool Participant::has_write_locks(const model::PartitionId& partition, const model::Interval& keys) const {
  const auto* r = quorum_.replicas.find(partition);
  return (r != nullptr && quorum_.writes.judge(*r).uncommitted_txns().has_write_lock()) ||
         engine_.txn_entries().any_lock(partition, keys, [](const std::string&, const model::TxnEntry& lock) {
           return lock.kind == model::TxnEntryKind::write_lock;
         });
}

bool Participant::has_large_locks(const model::PartitionId& partition, const model::Interval& keys) const {
  const auto& entries = engine_.txn_entries();
  return entries.has_large_locks() &&
         entries.any_lock(partition, keys, [](const std::string&, const model::TxnEntry& lock) { return lock.large; });
}

void Participant::refuse_prepares(const model::PartitionId& partition, base::Instant until) {
  if (quiet_until_.size() > 2 * quorum_.replicas.all().size())
    std::erase_if(quiet_until_, [&](const auto& entry) { return entry.second <= loop_.now(); });
  quiet_until_[partition] = until;
}

bool Participant::refuses_prepares(const model::PartitionId& partition) const {
  const auto it = quiet_until_.find(partition);
  return it != quiet_until_.end() && loop_.now() < it->second;
}

void Participant::drain(const model::TableUuid& table) {
  std::erase_if(drained_until_, [&](const auto& entry) { return entry.second <= loop_.now(); });
  drained_until_[table] = loop_.now() + model::kTxnDrainTime;
}

bool Participant::is_drained(const model::TableUuid& table) const {
  const auto it = drained_until_.find(table);
  return it != drained_until_.end() && loop_.now() < it->second;
}

void Participant::run(Job&& job) {
  const auto* r = quorum_.replicas.find(job.replica);
  const auto wait_until = lock_wait_deadline(job, r, loop_.now());
  const auto running = std::make_shared<Running>(std::move(job), wait_until);
  if (r == nullptr || running->job.request.since) return step(running);
  const auto now_ms = quorum_.hooks.expiry_time();
  std::vector<std::string_view> keys;
  for (const auto& op : running->job.request.ops) {
    if (model::is_blind_write(op) && !engine_.expiry_finder().may_have_expired(r->partition, op.key, now_ms)) continue;
    keys.reserve(running->job.request.ops.size());
    keys.emplace_back(op.key);
  }
  engine_.readers().prefetch(r->partition, keys);
  std::erase_if(keys, [&](std::string_view key) { return !engine_.readers().needs_disk(r->partition, key); });
  if (keys.empty()) return step(running);
  engine_.loader().load(r->partition, keys, lifetime_.guard([this, running] { step(running); }));
}

base::Status Participant::admit(const quorum::Replica& r, const Job& job) const {
  if (job.action != Action::prepare && job.action != Action::decide) return base::ok();
  if (quorum_.router.draining()) return base::fail(Code::unavailable, "the server is shutting down");
  if (job.request.large && job.action == Action::prepare) TRY(admit_large(job.request));
  if (!job.request.large && engine_.txn_entries().live_bytes_exceed(entry_bytes_max_, loop_.now()) && adds_entries(job))
    return base::fail(Code::overloaded, "unfinished transactions take more than " +
                                            std::to_string(entry_bytes_max_ >> 20) + " MiB on the server; retry later");
  wire::WriteRequest writes;
  writes.ops.reserve(job.request.ops.size());
  for (const auto& op : job.request.ops) {
    if (!model::is_write(op.op)) continue;
    writes.ops.push_back({op.op == model::TxnOpKind::del ? model::Op::del : model::Op::put, op.key, {}, op.expires_ms});
    if (!op.expires_ms) writes.ttl_ms = std::max(writes.ttl_ms, op.ttl_ms);
  }
  TRY(quorum_.hooks.check_ttl(writes));
  if (job.request.large && job.action == Action::prepare) TRY(check_lock_space(r, job.request.ops.front().key));
  if (writes.ops.empty()) return base::ok();
  const auto where = quorum_.tables.where(r.name, writes.ops.front().key, {});
  return where.partition != nullptr ? quorum::check_space(engine_.appender(), quorum_.hooks, *where.partition, writes)
                                    : base::ok();
}

// Even for deletes and checks, the locks of a large transaction could use up the reserve of a full disk.
base::Status Participant::check_lock_space(const quorum::Replica& r, const std::string& key) const {
  const auto where = quorum_.tables.where(r.name, key, {});
  if (where.partition == nullptr) return base::ok();
  wire::WriteRequest put;
  put.ops.push_back({model::Op::put, key, {}});
  auto space = quorum::check_space(engine_.appender(), quorum_.hooks, *where.partition, put);
  if (space || !engine_.txn_entries().live_large_bytes_exceed(lock_bytes_when_full(engine_.status()), loop_.now()))
    return base::ok();
  space.error().text += "; the transaction's locks do not fit, so divide it";
  return space;
}

bool Participant::large_locks_exceed(uint64_t bytes) const {
  return engine_.txn_entries().live_large_bytes_exceed(bytes, loop_.now());
}

base::Status Participant::admit_large(const model::TxnPartRequest& prepare) const {
  const auto refuse = [](std::string text, bool must_release) {
    base::Error error(Code::overloaded, std::move(text));
    if (must_release) error.detail = proto::txn::kMustRelease;
    error.retry_after_ms = 100;
    return base::fail(std::move(error));
  };
  if (waiting_marks_.refuses(prepare, loop_.now()))
    return refuse("large transactions are paused for a consistent backup", true);
  const auto give_up = [](base::Error error) {
    error.detail = proto::txn::kMustRelease;
    return base::fail(std::move(error));
  };
  if (const auto small = large_locks_.too_small_for(prepare.attempt))
    return give_up({Code::too_large, "the transaction's locks need more than " + std::to_string(small->above >> 20) +
                                         " MiB on server " + small->from.name +
                                         "; split it, or raise that server's --memory-mib"});
  if (const auto room = quorum_.hooks.check_pressure(); !room) {
    // The attempt with the most locks keeps them, to see whether it fits once all other work has ended.
    const bool largest = !competing_uploads_ && large_locks_exceed(0) &&
                         engine_.txn_entries().largest_attempt().first == prepare.attempt;
    const auto cause_bytes = quorum_.hooks.memory_stuck();
    if (largest && cause_bytes && large_locks_exceed(*cause_bytes)) return give_up(does_not_fit());
    return refuse(room.error().text, !largest || cause_bytes.has_value());
  }
  const auto full = large_locks_.obstacle(prepare.started_ms);
  if (!full) return base::ok();
  // The oldest keeps its locks, or none might ever finish.
  return refuse("unfinished large transactions take more than " + std::to_string(full->above >> 20) +
                    " MiB on the server " + full->from.name + "; retry later",
                prepare.started_ms > full->oldest_ms);
}

// Many steps can read before the first reply is sent, so the check at their arrival is not enough.
proto::txn::Evaluation Participant::within_memory(Running& running, const auto& evaluate) const {
  const auto& job = running.job;
  if (!job.home_locks.empty() || std::ranges::all_of(job.request.ops, model::is_write, &model::TxnOp::op))
    return evaluate();
  auto& budget = *quorum_.hooks.values;
  auto& hold = job.values != nullptr ? *job.values : running.values;
  // A large transaction may itself be the cause of a shortage, which admit_large() handles.
  if (const auto room = job.request.large ? base::ok() : budget.admit_step(); !room) return {base::fail(room.error())};
  auto evaluation = evaluate();
  const size_t bytes = evaluation.reply ? value_bytes(*evaluation.reply) : 0;
  if (job.request.large || !evaluation.records.empty())
    budget.charge(hold, bytes);
  else if (const auto room = budget.take(hold, bytes); !room)
    return {base::fail(room.error())};
  return evaluation;
}

void Participant::step(const RunningPtr& running) {
  auto& job = running->job;
  auto* r = quorum_.replicas.find(job.replica);
  if (r == nullptr) return job.done(base::fail(Code::unavailable, "the partition was split, merged or moved"));
  running->partition = r->partition;
  if (job.action == Action::read) return read(running, *r);
  if (const auto admitted = admit(*r, job); !admitted) return job.done(base::fail(admitted.error()));
  quorum::LogStep log_step{log_bytes(job), job.deadline};
  const auto is_urgent = [&](const model::TxnKey& lock) {
    return model::is_span(lock) || is_watched_(r->partition, lock.key);
  };
  log_step.background =
      job.action == Action::resolve && job.request.commit && std::ranges::none_of(job.request.locks, is_urgent);
  log_step.evaluate = [this, running](proto::quorum::Judge& judge, const proto::quorum::WriteSlot& slot) {
    auto& request = running->job.request;
    request.queues = request.queues && !yielding_.contains(request.attempt);
    const auto& e = running->evaluation = within_memory(*running, [&] {
      return evaluate(*running, {judge, slot.epoch, slot.first});
    });
    return quorum::LogStep::Outcome{e.records, e.after, e.repeat};
  };
  log_step.done = [this, running](const base::Status& status) {
    status ? evaluated(running) : running->job.done(base::fail(status.error()));
  };
  quorum_.writes.submit(*r, std::move(log_step));
}

proto::txn::Evaluation Participant::evaluate(const Running& running, const proto::txn::Slot& slot) const {
  const auto& job = running.job;
  if (adds_entries(job) && is_drained(job.request.table_uuid))
    return {base::fail(about_to_be_dropped(job.request.table))};
  // Another leader in between may have reported the attempt as aborted.
  if (job.epoch && *job.epoch != slot.epoch) return {base::fail(lost_leadership())};
  if (job.action == Action::look_up)
    return with_claim(job, slot, [&](const auto& sequence) { return proto::txn::look_up(slot, sequence); });
  if (!job.home_locks.empty())
    return with_claim(job, slot, [&](const auto& sequence) {
      return proto::txn::decide_prepared(slot, job.request, sequence, job.home_locks);
    });
  if (auto reserved = older_reservation(running)) {
    // The reserving read may be waiting for one of this transaction's locks.
    proto::txn::Evaluation blocked;
    (job.request.holds_locks ? blocked.conflict : blocked.blocker) = std::move(reserved);
    return blocked;
  }
  if (job.action == Action::decide)
    return with_claim(job, slot,
                      [&](const auto& sequence) { return proto::txn::decide(slot, job.request, sequence, job.cause); });
  if (job.action == Action::resolve) return resolve(running, slot);
  if (job.action == Action::forget) return proto::txn::forget(slot, job.decisions);
  if (refuses_prepares(running.partition)) return {base::fail(paused_for_mark())};
  if (job.request.queues) {
    if (auto earlier = queue_behind(running, slot.judge)) return {.blocker = std::move(earlier)};
    return proto::txn::prepare(slot, job.request, [](std::string_view, bool) { return false; });
  }
  return proto::txn::prepare(slot, job.request, [&](std::string_view key, bool exclusive) {
    return (!exclusive && quorum_.waits.has_write(running.partition, key)) ||
           older_waiter(running, key, exclusive) != nullptr;
  });
}

proto::txn::Evaluation Participant::resolve(const Running& running, const proto::txn::Slot& slot) const {
  const auto& request = running.job.request;
  if (std::ranges::none_of(request.locks, model::is_span)) return proto::txn::resolve(slot, request);
  model::TxnPartRequest listed{.attempt = request.attempt, .commit = request.commit};
  for (const auto& span : request.locks) {
    // The store can show a lock a little later than its prepare was answered.
    if (const auto lsn = model::quorum_lsn(span.version);
        slot.judge.shown() < lsn && lsn <= slot.judge.last_uncommitted())
      return {base::fail(Code::overloaded, "the store has not applied the transaction's locks yet; retry")};
    const auto list = [&](const std::string& key, const model::TxnEntry& lock) {
      if (lock.attempt == request.attempt && model::span_covers(span, key, lock.version))
        listed.locks.push_back({.key = key, .version = lock.version});
    };
    engine_.txn_entries().each_lock(running.partition, {span.key, span.end}, list);
  }
  return proto::txn::resolve(slot, listed);
}

// A step needs all its keys unlocked at once. With many keys that might never happen, so while it waits, younger
// transactions get no conflicting lock on any of them.
void Participant::reserve_keys(const RunningPtr& running) {
  const auto& ops = running->job.request.ops;
  const auto is_other_key = [&](const model::TxnOp& op) { return op.key != ops.front().key; };
  if (!running->reserved.empty() || std::ranges::none_of(ops, is_other_key)) return;
  for (const auto& op : ops) running->reserved[op.key] |= model::is_write(op.op);
  for (auto& [partition, steps] : reservers_) std::erase_if(steps, [](const auto& ended) { return ended.expired(); });
  std::erase_if(reservers_, [](const auto& entry) { return entry.second.empty(); });
  reservers_[running->partition].push_back(running);
}

Participant::RunningPtr Participant::older_waiter(const Running& asking, std::string_view key, bool exclusive) const {
  const auto found = reservers_.find(asking.partition);
  if (found == reservers_.end()) return nullptr;
  const auto age = [](const Running& r) { return std::tie(r.job.request.started_ms, r.job.request.attempt); };
  for (const auto& weak : found->second) {
    auto other = weak.lock();
    if (!other || age(*other) >= age(asking) || (asking.job.request.queues && !other->evaluation.blocker)) continue;
    const auto wanted = other->reserved.find(key);
    if (wanted != other->reserved.end() && (exclusive || wanted->second)) return other;
  }
  return nullptr;
}

// A queueing prepare must not overtake a waiting read or an older step, so it waits for the same key as they do.
std::optional<proto::quorum::Blocker> Participant::queue_behind(const Running& asking,
                                                                const proto::quorum::Judge& judge) const {
  if (quorum_.waits.size() == 0) return std::nullopt;
  for (const auto& op : asking.job.request.ops) {
    const auto older = older_waiter(asking, op.key, true);
    if (!older && !quorum_.waits.has_read(asking.partition, op.key)) continue;
    auto blocker = proto::txn::until_unlocked(judge, older ? older->evaluation.blocker->key : op.key);
    if (blocker && blocker->attempt != asking.job.request.attempt && !quorum_.waits.is_stuck(*blocker)) return blocker;
  }
  return std::nullopt;
}

std::optional<proto::quorum::Blocker> Participant::older_reservation(const Running& running) const {
  const auto& request = running.job.request;
  const auto& reserved = quorum_.waits.reservations();
  if (reserved.empty() || (running.job.action == Action::decide && !request.commit)) return std::nullopt;
  for (const auto& op : request.ops)
    if (model::is_write(op.op))
      if (auto older = reserved.blocker(running.partition, priority_of_step(request), op.key)) return older;
  return std::nullopt;
}

// Returns what the read must wait for: an older reservation, or a write that would invalidate it.
std::optional<proto::quorum::Blocker> Participant::take_reservation(const Running& running, const quorum::Replica& r) {
  const auto& request = running.job.request;
  if (!request.reservation || request.reservation->hold_ms == 0 || request.stamps_only) return std::nullopt;
  std::vector<std::string_view> keys;
  keys.reserve(request.ops.size());
  for (const auto& op : request.ops) keys.emplace_back(op.key);
  const auto until =
      loop_.now() + proto::quorum::hold_time(*request.reservation, r.machine->commit_allowance(loop_.now()));
  if (auto older = quorum_.waits.reservations().take({r.partition, priority_of_step(request), until}, keys))
    return older;
  if (!quorum_.waits.reservations().holds(r.partition, request.reservation->id)) return std::nullopt;
  const auto& judge = quorum_.writes.judge(r);
  for (const auto key : keys)
    if (const auto lsn = judge.last_uncommitted(key); lsn != model::Lsn{})
      return proto::quorum::Blocker{std::string(key), {}, std::nullopt, lsn};
  return std::nullopt;
}

void Participant::read(const RunningPtr& running, const quorum::Replica& r) {
  auto& job = running->job;
  if (const auto may = quorum_.reads.may_read(r, loop_.now()); !may) return job.done(base::fail(may.error()));
  if (const auto whole = quorum_.reads.require_instant(r); !whole) return job.done(base::fail(whole.error()));
  const auto epoch = r.machine->election().leads();
  if (!epoch || (job.epoch && job.epoch != epoch)) return job.done(base::fail(lost_leadership()));
  if (auto blocker = take_reservation(*running, r)) {
    running->evaluation = {.blocker = std::move(blocker)};
    return evaluated(running);
  }
  const auto now = running->expired_by != 0 ? running->expired_by : quorum_.hooks.expiry_time();
  const auto& e = running->evaluation =
      within_memory(*running, [&] { return proto::txn::read(quorum_.writes.judge(r), *epoch, job.request, now); });
  if (const auto may = r.machine->may_read(loop_.refresh_now()); !may) return job.done(base::fail(may.error()));
  if (e.expired.empty() || running->expired_by != 0) return evaluated(running);
  // As for a get: a leader with a slower clock must not return these records later.
  quorum_.hooks.confirm_expiry(r.name, model::Level::linearizable, e.expired,
                               [this, running, now](const base::Status& deleted) {
                                 if (!deleted) return running->job.done(base::fail(deleted.error()));
                                 running->expired_by = now;
                                 step(running);
                               });
}

void Participant::evaluated(const RunningPtr& running) {
  auto& job = running->job;
  auto& e = running->evaluation;
  const auto again = [this, running](const base::Status& status) {
    status ? step(running) : running->job.done(base::fail(status.error()));
  };
  if (const auto& blocker = e.blocker ? e.blocker : e.conflict) {
    if (e.blocker && blocker->is_lock()) reserve_keys(running);
    const bool reads = job.action == Action::read;
    const bool ranked = job.action == Action::prepare || (reads && blocker->reservation);
    const uint64_t rank = ranked ? std::max<uint64_t>(job.request.started_ms, 1) : 0;
    return wait_or_fail(job.request, running->partition,
                        {*blocker, !reads, rank, log_bytes(job), running->wait_until, again}, !e.blocker);
  }
  if (e.reply && (job.action == Action::read || job.action == Action::prepare))
    e.reply->expired_by = quorum_.hooks.expiry_time();
  if (e.reply || !store::is_record_damage(e.reply.error())) return job.done(std::move(e.reply));
  loop_.defer(lifetime_.guard([this, running, again] {
    quorum_.hooks.repair(running->partition, running->evaluation.damaged, rpc::Responder::local(again),
                         [again] { again(base::ok()); });
  }));
}

}  // namespace cantle::partd::txn
