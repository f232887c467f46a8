#include "lib/api/txn_runner.h"

#include <absl/strings/str_replace.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "lib/api/convert.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/random.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/reserved_keys.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::api {
namespace {

constexpr uint64_t kConflictDoublingsMax = 6;
constexpr uint64_t kUnpausedRuns = 3;

// Without reservations, competing transactions succeed only if their runs do not overlap, so the pause is measured in
// run times. The limit leaves time for several more runs.
base::Duration pause_after_conflict(base::Duration run_time, uint64_t runs, base::Duration timeout) {
  const auto limit = base::Backoff(run_time, timeout / 4).after(std::min(runs - 1, kConflictDoublingsMax));
  return base::Duration(base::SystemRandom().below(static_cast<uint64_t>(limit.count())));
}

std::string starvation_hint(base::Duration run_time) {
  if (run_time <= std::chrono::milliseconds(model::kReservationMaxMs)) return "";
  return "; the last run took " + std::to_string(base::to_ms(run_time)) + " ms, but other writers wait only " +
         std::to_string(model::kReservationMaxMs) + " ms for it; do slow work before the first read";
}

base::Result<model::ScanRequest> imported_txn_scan(const std::string& table, const ScanOptions& options) {
  TRY_ASSIGN(auto request, make_txn_scan(table, options));
  TRY_ASSIGN(request.cursor, client::import_cursor(request, request.cursor));
  return request;
}

base::WallMs txn_wall_ms() {
  const auto now = std::chrono::time_point_cast<Duration>(std::chrono::system_clock::now());
  return static_cast<base::WallMs>(now.time_since_epoch().count());
}

base::Status remove_scanned(WriteBuffer& buffer, const std::string& table, client::TxnScanResult scanned) {
  for (auto& record : scanned.page.records) TRY(buffer.remove_stored(table, std::move(record.key)));
  return base::ok();
}

Error range_delete_error(const std::string& table, Error error) {
  error.message = "cannot delete a range of table " + table + ": " + error.message;
  if (error.code == ErrorCode::too_large)  // the advice after the limit would be about scans
    error.message =
        error.message.substr(0, error.message.find("; ")) + "; narrow the range, or delete it outside a transaction";
  return error;
}

// Each read is sent as a transaction of its own, so the limits that it meets are not those of the caller's transaction.
Error read_error(Error error) {
  if (error.code == ErrorCode::too_large)
    absl::StrReplaceAll({{"the transaction has", "the call has"}, {"in one transaction", "in each call"}},
                        &error.message);
  return error;
}

Error already_ended() { return {ErrorCode::invalid, "the transaction has ended; begin a new one"}; }

template <class T>
Result<T> public_result(base::Result<Result<T>> result) {
  return result ? std::move(*result) : to_public(result.error());
}

}  // namespace

TxnRunner::TxnRunner(std::shared_ptr<IoThread> thread, Duration default_timeout, const TxnOptions& options)
    : thread_(std::move(thread)),
      timeout_(to_internal(options.timeout.value_or(default_timeout))),
      timeout_is_default_(!options.timeout) {}

void TxnRunner::step(std::function<void(const Self&)> body) {
  steps_.add([self = shared_from_this(), body = std::move(body)] {
    if (!self->ended_) body(self);
    self->steps_.step_done();
  });
}

// A task is not thread-safe, so it starts only on the client's thread, although a step can start on any.
template <class T>
void TxnRunner::step(StepKind kind, Step<T> task, Callback<T> done) {
  auto run = [this, task = std::make_shared<Step<T>>(std::move(task))](Session& session, const Callback<T>& reply) {
    attach(session);
    io::spawn(std::move(*task), [reply](base::Result<Result<T>> result) { reply(public_result(std::move(result))); });
  };
  steps_.add([this, self = shared_from_this(), kind, run = std::move(run), done = std::move(done)] {
    const auto answer = [self, done](Result<T> result) {
      self->steps_.step_done();
      done(std::move(result));
    };
    if (ended_) return answer(already_ended());
    if (failure_ && kind == StepKind::read) return answer(*failure_);
    ended_ = kind == StepKind::finish;  // unless start_next_run() succeeds
    auto replied = [this, answer](Result<T> result) { answer(result ? std::move(result) : fail(result.error())); };
    const client::Cancellation::Scope scope(cancellation_);
    // The pending requests may all be waiting for this run's reservations, so max_pending must not refuse a finish.
    kind == StepKind::finish ? thread_->request_unlimited<T>(std::move(replied), run)
                             : thread_->request<T>(std::move(replied), run);
  });
}

void TxnRunner::attach(Session& session) {
  if (std::exchange(session_, &session) != nullptr) return;
  reads_ = std::make_unique<client::TxnReads>(session.internal(), timeout_);
  reads_->set_timeout_is_default(timeout_is_default_);
  reads_->allow_reserved();  // for claim(); add() refuses such keys
}

// Returns the first error of the run.
Error TxnRunner::fail(const Error& error) {
  if (!failure_) failure_ = error;
  return *failure_;
}

// In a forked child, the mutex and the queue may be locked, so every entry point tests inherited() first.
Status TxnRunner::change(const std::function<base::Status()>& apply) {
  if (thread_->inherited()) return forked_error();
  const std::lock_guard lock(mutex_);
  if (refusal_) return *refusal_;
  if (const auto applied = apply(); !applied) refuse(to_public(applied.error()));
  return refusal_ ? Status(*refusal_) : Status(std::monostate());
}

// The caller holds the mutex.
void TxnRunner::refuse(const Error& error) {
  refusal_ = error;
  buffer_ = WriteBuffer();
  step([error](const Self& self) { self->fail(error); });
}

Status TxnRunner::status() {
  return change([] { return base::ok(); });
}

Status TxnRunner::reject(const Error& error) {
  return change([&] {
    refuse(error);
    return base::ok();
  });
}

Status TxnRunner::add(const TxnOp& op) {
  return change([&]() -> base::Status {
    TRY(buffer_.add(op, txn_wall_ms()));
    if (!is_txn_write(op) || op.kind == TxnOp::Kind::remove) return base::ok();
    if (op.key.point.empty()) return model::check_not_reserved(op.key.name);
    return model::check_not_reserved(model::point_code(op.key.point) + op.key.name);
  });
}

Status TxnRunner::remove_range(const std::string& table, const KeyRange& range) {
  return change([&]() -> base::Status {
    if (range.box)
      return base::fail(base::Code::invalid, "a transaction cannot delete a box; scan it and delete each record");
    TRY_ASSIGN(const auto keys, keys_to_delete(table, range));
    return buffer_.remove_range(table, {keys.begin, keys.end});
  });
}

Status TxnRunner::begin_savepoint() {
  return change([this] { return buffer_.begin_savepoint(); });
}

Status TxnRunner::end_savepoint(bool undo) {
  return change([this, undo] {
    if (undo) step([](const Self& self) { self->scans_.clear(); });  // deleted records may be back
    return buffer_.end_savepoint(undo);
  });
}

void TxnRunner::read(std::vector<TxnOp> gets, Isolation isolation, Callback<RecordHeads> done) {
  if (thread_->inherited()) return done(forked_error());
  const std::lock_guard lock(mutex_);
  step(StepKind::read, run_read(prepare_read(std::move(gets), isolation)), std::move(done));
}

void TxnRunner::claim(std::optional<std::string> expected, TxnOp write, Callback<bool> done) {
  if (thread_->inherited()) return done(forked_error());
  const std::lock_guard lock(mutex_);
  auto wanted = prepare_read({TxnOp::get(write.table, write.key)}, Isolation::serializable);
  last_writes_.push_back(std::move(write));
  step(StepKind::read, run_claim(std::move(wanted), std::move(expected)), std::move(done));
}

TxnRunner::Step<bool> TxnRunner::run_claim(Read wanted, std::optional<std::string> expected) {
  CO_TRY_ASSIGN(const auto records, co_await run_read(std::move(wanted)));
  if (!records) co_return records.error();
  const auto& found = records->front();
  claim_lost_ = claim_lost_ || (found ? found->value != expected : expected.has_value());
  co_return !claim_lost_;
}

// The caller holds the mutex. After a refusal, the result is not used.
TxnRunner::Read TxnRunner::prepare_read(std::vector<TxnOp> gets, Isolation isolation) {
  Read wanted{std::move(gets), isolation};
  if (const auto found = refusal_ ? base::ok() : find_own_writes(wanted); !found) refuse(to_public(found.error()));
  return wanted;
}

base::Status TxnRunner::find_own_writes(Read& wanted) {
  TRY_ASSIGN(wanted.stored, make_txn(wanted.gets));
  for (const auto& op : wanted.stored.ops) {
    if (wanted.isolation == Isolation::serializable) TRY(buffer_.add_read(op));
    wanted.own.push_back(buffer_.find(op));
  }
  return base::ok();
}

TxnRunner::Step<RecordHeads> TxnRunner::run_read(Read wanted) {
  client::TxnBuilder needed{.dimensions = wanted.stored.dimensions};
  for (size_t i = 0; i < wanted.own.size(); ++i) {
    const auto& own = wanted.own[i];
    if (own && !default_ttls_ms_.contains(own->op.table)) {
      const auto ttl_ms = co_await io::await_value<Result<uint64_t>>([&](const auto& done) {
        session_->default_ttl_ms(own->op.table, std::chrono::duration_cast<Duration>(timeout_),
                                 client::Cancellation::carry(done));
      });
      if (!ttl_ms) co_return ttl_ms.error();
      default_ttls_ms_[own->op.table] = ttl_ms.value();
    }
    if (own && own->replaced) continue;
    needed.ops.push_back(wanted.stored.ops[i]);
    if (own) needed.ops.back().head.reset();
  }
  const bool snapshot = wanted.isolation == Isolation::snapshot;
  auto request = snapshot ? reads_->snapshot_get(std::move(needed)) : reads_->get(std::move(needed));
  auto values = co_await request;
  if (!values) co_return read_error(to_public(values.error()));
  co_return with_own_writes(wanted, std::move(*values));
}

// `values` lacks the records that the transaction has replaced.
base::Result<RecordHeads> TxnRunner::with_own_writes(const Read& wanted, std::vector<model::TxnValue> values) {
  RecordHeads records(wanted.gets.size());
  auto next = values.begin();
  for (size_t i = 0; i < records.size(); ++i) {
    const auto& op = wanted.stored.ops[i];
    const auto& own = wanted.own[i];
    auto state = own && own->replaced ? model::TxnValue{} : std::move(*next++);
    if (own) TRY(apply_own_writes(*own, default_ttls_ms_.at(op.table), state, op.head.value_or(UINT32_MAX)));
    const auto length = state.length.value_or(state.value.size());
    if (op.head && *op.head < state.value.size()) state.value.resize(*op.head);
    auto record = txn_record(wanted.gets[i].key, std::move(state));
    if (!record) continue;
    if (own) record->version.clear();
    records[i] = RecordHead{std::move(*record), length};
  }
  return records;
}

void TxnRunner::scan(const std::string& table, const ScanOptions& options, Isolation isolation, Callback<Page> done) {
  if (thread_->inherited()) return done(forked_error());
  auto request = imported_txn_scan(table, options);
  const std::lock_guard lock(mutex_);
  // The scan then returns the run's first error instead of starting.
  if (!request) step([error = to_public(request.error())](const Self& self) { self->fail(error); });
  auto changes = request ? buffer_.take_changes(table) : WriteChanges{};
  step(StepKind::read, run_scan(std::move(request).value_or(model::ScanRequest()), isolation, std::move(changes)),
       std::move(done));
}

TxnRunner::Step<Page> TxnRunner::run_scan(model::ScanRequest request, Isolation isolation, WriteChanges changes) {
  auto* own = &scanned_writes_[request.table];
  own->update(std::exchange(changes, {}));
  const ScanName name{request.table,  request.begin,   request.end, request.box.value_or(""),
                      request.cursor, request.reverse, isolation};
  const auto deleted = [own](std::string_view key) { return own->deletes(key); };
  auto rest = request;
  if (const auto known = scans_.find(name); known != scans_.end()) {
    const auto& progress = known->second;
    const auto live = std::ranges::find_if_not(progress.keys, deleted);
    rest.cursor = live == progress.keys.begin()
                      ? progress.cursor
                      : model::cursor_after(model::key_mapping(*progress.map), request, *(live - 1));
  }
  auto pages = isolation == Isolation::snapshot ? reads_->snapshot_scan(rest, deleted) : reads_->scan(rest, deleted);
  CO_TRY_ASSIGN(auto stored, co_await pages);
  if (request.limit != 0) {
    ScanProgress progress{rest.cursor, {}, stored.map};
    for (const auto& record : stored.page.records)
      if (progress.keys.size() < request.limit) progress.keys.push_back(record.key);
    scans_[name] = std::move(progress);
  }
  co_return own->merge(request, std::move(stored));
}

void TxnRunner::finish(bool commit, Callback<bool> done) {
  if (thread_->inherited()) return done(forked_error());
  const std::lock_guard lock(mutex_);
  for (const auto& write : std::exchange(last_writes_, {}))
    if (const auto added = refusal_ || !commit ? base::ok() : buffer_.add(write, txn_wall_ms()); !added)
      refuse(to_public(added.error()));
  refusal_.reset();
  ++pending_finishes_;
  const auto finished = [this, done = std::move(done)](Result<bool> result) {
    --pending_finishes_;
    done(std::move(result));
  };
  step<bool>(StepKind::finish, run_finish(commit, std::exchange(buffer_, WriteBuffer())), finished);
}

// A failed run is confirmed too, because it may have failed only through reads from different states.
TxnRunner::Step<bool> TxnRunner::run_finish(bool commit, WriteBuffer buffer) {
  scanned_writes_.clear();
  client::TxnBuilder txn;
  if (commit && !failure_ && !claim_lost_) {
    auto built = public_result(co_await build_commit(buffer));
    if (built)
      txn = std::move(built).value();
    else
      fail(built.error());
  }
  CO_TRY_ASSIGN(const auto reply, co_await reads_->commit(txn));
  if (!reply) co_return co_await start_next_run();
  if (reply->failed) {
    const auto& check = txn.ops.at(*reply->failed);
    fail(failed_check(check, txn.dimensions.at(check.table), txn.origins.at(*reply->failed)));
  }
  co_return failure_ ? Result<bool>(*failure_) : true;
}

TxnRunner::Step<client::TxnBuilder> TxnRunner::build_commit(WriteBuffer& buffer) {
  // The commit checks these scans like any other, so no key that is inserted meanwhile can survive.
  const auto scans = buffer.scans_for_deletes();
  for (const auto& request : std::views::reverse(scans)) {
    auto scanned = co_await reads_->scan(request);
    const auto removed =
        scanned ? remove_scanned(buffer, request.table, std::move(*scanned)) : base::fail(scanned.error());
    if (!removed) co_return range_delete_error(request.table, to_public(removed.error()));
  }
  auto gets = buffer.reads_for_checks();
  if (gets.ops.empty()) co_return buffer.take_commit({});
  CO_TRY_ASSIGN(auto values, co_await reads_->get_in_pieces(std::move(gets)));
  co_return buffer.take_commit(std::move(values));
}

TxnRunner::Step<bool> TxnRunner::start_next_run() {
  claim_lost_ = false;
  failure_.reset();
  scans_.clear();
  const auto now = Clock::now();
  const auto run_time = now - run_began_;
  const bool large = reads_->is_large();
  const auto deadline =
      began_ + (large && timeout_is_default_ ? std::max(timeout_, model::kLargeTxnTimeout) : timeout_);
  if (now >= deadline)
    co_return base::fail(base::Code::unavailable, "the transaction conflicted with other writes until its timeout (" +
                                                      std::to_string(runs_) + " runs); nothing was applied" +
                                                      (large ? "" : starvation_hint(run_time)));
  // A run that reserves waits at the servers instead. If conflicts continue, reserving has no effect.
  const bool reserves = large || runs_ >= client::kConflictsBeforeReserving;
  if (!reserves || runs_ >= client::kConflictsBeforeReserving + kUnpausedRuns) {
    const auto pause = std::min<base::Duration>(deadline - now, pause_after_conflict(run_time, runs_, timeout_));
    co_await io::wait([&](const io::Wake& wake) { session_->pause(pause, [wake](const Status&) { wake(); }); });
  }
  ++runs_;
  run_began_ = Clock::now();
  ended_ = false;
  co_return false;
}

void TxnRunner::abandon() {
  if (thread_->inherited()) return;
  if (pending_finishes_ == 0) cancellation_.cancel();
  step([](const Self& self) {
    self->ended_ = true;
    self->thread_->post([self](Session&) {
      if (self->reads_) self->reads_->abandon();
    });
  });
}

}  // namespace cantle::api
