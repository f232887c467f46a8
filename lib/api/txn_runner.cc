#include "lib/api/txn_runner.h"

#include <absl/strings/str_replace.h>

#include <algorithm>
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

}  // namespace

TxnRunner::TxnRunner(std::shared_ptr<IoThread> thread, Duration default_timeout, const TxnOptions& options)
    : thread_(std::move(thread)),
      timeout_(to_internal(options.timeout.value_or(default_timeout))),
      timeout_is_default_(!options.timeout) {}

void TxnRunner::step(std::function<void()> body) {
  steps_.add([self = shared_from_this(), body = std::move(body)] {
    if (!self->ended_) body();
    self->steps_.step_done();
  });
}

template <class T>
void TxnRunner::step(Callback<T> done, std::function<void(const Callback<T>&)> body) {
  steps_.add([self = shared_from_this(), done = std::move(done), body = std::move(body)] {
    const Callback<T> finished = [self, done](Result<T> result) {
      self->steps_.step_done();
      done(std::move(result));
    };
    self->ended_ ? finished(already_ended()) : body(finished);
  });
}

// Runs the task of `begin` on the client's thread. `done` must keep this object alive.
template <class T>
void TxnRunner::call(std::function<io::Task<T>()> begin, Callback<T> done) {
  auto run = [this, begin = std::move(begin)](Session& session, const Callback<T>& reply) {
    if (!reads_) reads_ = std::make_shared<client::TxnReads>(session.internal(), timeout_);
    reads_->set_timeout_is_default(timeout_is_default_);
    reads_->allow_reserved();  // for claim(); add() refuses such keys
    io::spawn(begin(), [reads = reads_, reply](base::Result<T> result) {
      result ? reply(std::move(*result)) : reply(to_public(result.error()));
    });
  };
  const client::Cancellation::Scope scope(cancellation_);
  // The pending requests may all be waiting for this run's reservations.
  finishing_ ? thread_->request_unlimited(std::move(done), std::move(run))
             : thread_->request(std::move(done), std::move(run));
}

Error TxnRunner::fail(const Error& error) {
  if (!failure_) failure_ = error;
  return error;
}

Error TxnRunner::fail(const base::Error& error) { return fail(to_public(error)); }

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
  step([this, error] { fail(error); });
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
    if (undo) step([this] { scans_.clear(); });  // deleted records may be back
    return buffer_.end_savepoint(undo);
  });
}

void TxnRunner::read(std::vector<TxnOp> gets, Isolation isolation, Callback<RecordHeads> done) {
  if (thread_->inherited()) return done(forked_error());
  const std::lock_guard lock(mutex_);
  const auto wanted = prepare_read(std::move(gets), isolation);
  step<RecordHeads>(std::move(done), [this, wanted](const auto& then) { start_read(wanted, then); });
}

void TxnRunner::claim(std::optional<std::string> expected, TxnOp write, Callback<bool> done) {
  if (thread_->inherited()) return done(forked_error());
  const std::lock_guard lock(mutex_);
  const auto wanted = prepare_read({TxnOp::get(write.table, write.key)}, Isolation::serializable);
  last_writes_.push_back(std::move(write));
  step<bool>(std::move(done), [this, wanted, expected = std::move(expected)](const auto& then) {
    start_read(wanted, [this, expected, then](const Result<RecordHeads>& records) {
      if (!records) return then(records.error());
      const auto& found = records->front();
      claim_lost_ = claim_lost_ || (found ? found->value != expected : expected.has_value());
      then(!claim_lost_);
    });
  });
}

// The caller holds the mutex. After a refusal, start_read() does not use the result.
std::shared_ptr<const TxnRunner::Read> TxnRunner::prepare_read(std::vector<TxnOp> gets, Isolation isolation) {
  const auto wanted = std::make_shared<Read>(Read{std::move(gets), isolation});
  if (const auto found = refusal_ ? base::ok() : find_own_writes(*wanted); !found) refuse(to_public(found.error()));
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

void TxnRunner::start_read(const std::shared_ptr<const Read>& wanted, const Callback<RecordHeads>& done) {
  if (failure_) return done(*failure_);
  client::TxnBuilder needed{.dimensions = wanted->stored.dimensions};
  for (size_t i = 0; i < wanted->own.size(); ++i) {
    const auto& own = wanted->own[i];
    if (own && !default_ttls_ms_.contains(own->op.table)) {
      const auto resume = [this, wanted, table = own->op.table, done](const Result<uint64_t>& ttl_ms) {
        if (!ttl_ms) return done(fail(ttl_ms.error()));
        default_ttls_ms_[table] = ttl_ms.value();
        start_read(wanted, done);
      };
      const client::Cancellation::Scope scope(cancellation_);
      return thread_->request<uint64_t>(resume, &Session::default_ttl_ms, own->op.table,
                                        std::chrono::duration_cast<Duration>(timeout_));
    }
    if (own && own->replaced) continue;
    needed.ops.push_back(wanted->stored.ops[i]);
    if (own) needed.ops.back().head.reset();
  }
  call<std::vector<model::TxnValue>>(
      [this, snapshot = wanted->isolation == Isolation::snapshot, needed = std::move(needed)] {
        return snapshot ? reads_->snapshot_get(needed) : reads_->get(needed);
      },
      [this, wanted, done](auto values) {
        done(values ? with_own_writes(*wanted, std::move(values).value()) : fail(read_error(values.error())));
      });
}

// `values` lacks the records that the transaction has replaced.
Result<RecordHeads> TxnRunner::with_own_writes(const Read& wanted, std::vector<model::TxnValue> values) {
  RecordHeads records(wanted.gets.size());
  auto next = values.begin();
  for (size_t i = 0; i < records.size(); ++i) {
    const auto& op = wanted.stored.ops[i];
    const auto& own = wanted.own[i];
    auto state = own && own->replaced ? model::TxnValue{} : std::move(*next++);
    const auto applied =
        own ? apply_own_writes(*own, default_ttls_ms_.at(op.table), state, op.head.value_or(UINT32_MAX)) : base::ok();
    if (!applied) return fail(applied.error());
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
  const auto request = imported_txn_scan(table, options);
  const std::lock_guard lock(mutex_);
  const auto changes = std::make_shared<WriteChanges>(request ? buffer_.take_changes(table) : WriteChanges{});
  step<Page>(std::move(done), [this, request, isolation, changes](const auto& then) {
    if (failure_) return then(*failure_);
    if (!request) return then(fail(request.error()));
    scanned_writes_[request->table].update(std::exchange(*changes, {}));
    start_scan(*request, isolation, then);
  });
}

void TxnRunner::start_scan(const model::ScanRequest& request, Isolation isolation, const Callback<Page>& done) {
  auto* own = &scanned_writes_.at(request.table);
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
  const auto begin = [this, rest, isolation, deleted] {
    return isolation == Isolation::snapshot ? reads_->snapshot_scan(rest, deleted) : reads_->scan(rest, deleted);
  };
  call<client::TxnScanResult>(begin, [this, request, own, name, cursor = rest.cursor, done](auto stored) {
    if (!stored) return done(fail(stored.error()));
    if (request.limit != 0) {
      ScanProgress progress{cursor, {}, stored->map};
      for (const auto& record : stored->page.records)
        if (progress.keys.size() < request.limit) progress.keys.push_back(record.key);
      scans_[name] = std::move(progress);
    }
    auto page = own->merge(request, std::move(stored).value());
    page ? done(std::move(*page)) : done(fail(page.error()));
  });
}

// A failed run is confirmed too, because it may have failed only through reads from different states.
void TxnRunner::finish(bool commit, Callback<bool> done) {
  if (thread_->inherited()) return done(forked_error());
  const std::lock_guard lock(mutex_);
  for (const auto& write : std::exchange(last_writes_, {}))
    if (const auto added = refusal_ || !commit ? base::ok() : buffer_.add(write, txn_wall_ms()); !added)
      refuse(to_public(added.error()));
  const auto buffer = std::make_shared<WriteBuffer>(std::exchange(buffer_, WriteBuffer()));
  refusal_.reset();
  ++pending_finishes_;
  const auto finished = [this, done = std::move(done)](Result<bool> result) {
    --pending_finishes_;
    done(std::move(result));
  };
  step<bool>(finished, [this, commit, buffer](const auto& then) {
    finishing_ = true;
    scanned_writes_.clear();
    if (!commit || failure_ || claim_lost_) return send_commit(client::TxnBuilder{}, then);
    delete_ranges_and_commit(buffer, std::make_shared<std::vector<model::ScanRequest>>(buffer->scans_for_deletes()),
                             then);
  });
}

// The commit checks these scans like any other, so no key that is inserted meanwhile can survive.
void TxnRunner::delete_ranges_and_commit(const std::shared_ptr<WriteBuffer>& buffer,
                                         const std::shared_ptr<std::vector<model::ScanRequest>>& scans,
                                         const Callback<bool>& done) {
  if (scans->empty()) return check_and_commit(buffer, done);
  call<client::TxnScanResult>([this, scans] { return reads_->scan(scans->back()); },
                              [this, buffer, scans, done](Result<client::TxnScanResult> scanned) {
                                const auto table = std::move(scans->back().table);
                                scans->pop_back();
                                const auto removed =
                                    scanned ? remove_scanned(*buffer, table, std::move(scanned.value())) : base::ok();
                                if (scanned && removed) return delete_ranges_and_commit(buffer, scans, done);
                                fail(range_delete_error(table, scanned ? to_public(removed.error()) : scanned.error()));
                                send_commit(client::TxnBuilder{}, done);
                              });
}

void TxnRunner::check_and_commit(const std::shared_ptr<WriteBuffer>& buffer, const Callback<bool>& done) {
  auto gets = buffer->reads_for_checks();
  if (gets.ops.empty()) return send_commit(buffer->take_commit({}), done);
  call<std::vector<model::TxnValue>>([this, gets = std::move(gets)] { return reads_->get_in_pieces(gets); },
                                     [this, buffer, done](auto values) {
                                       if (values)
                                         return send_commit(buffer->take_commit(std::move(values).value()), done);
                                       fail(values.error());
                                       send_commit(client::TxnBuilder{}, done);
                                     });
}

void TxnRunner::send_commit(Result<client::TxnBuilder> built, const Callback<bool>& done) {
  if (!built) fail(built.error());
  const auto txn = std::make_shared<const client::TxnBuilder>(built ? std::move(built).value() : client::TxnBuilder{});
  call<client::TxnReads::Verdict>(
      [this, txn] { return reads_->commit(*txn); },
      [this, txn, done](const auto& verdict) {
        if (!verdict) return done(end(fail(verdict.error())));
        const auto& reply = verdict.value();
        if (!reply) return start_next_run(done);
        if (reply->failed) {
          const auto& check = txn->ops.at(*reply->failed);
          fail(failed_check(check, txn->dimensions.at(check.table), txn->origins.at(*reply->failed)));
        }
        done(end(true));
      });
}

Result<bool> TxnRunner::end(Result<bool> outcome) {
  ended_ = true;
  return failure_ ? *failure_ : std::move(outcome);
}

void TxnRunner::start_next_run(const Callback<bool>& done) {
  finishing_ = claim_lost_ = false;
  failure_.reset();
  scans_.clear();
  const auto now = Clock::now();
  const auto run_time = now - run_began_;
  const bool large = reads_->is_large();
  const auto deadline =
      began_ + (large && timeout_is_default_ ? std::max(timeout_, model::kLargeTxnTimeout) : timeout_);
  if (now >= deadline)
    return done(
        end(to_public({base::Code::unavailable, "the transaction conflicted with other writes until its timeout (" +
                                                    std::to_string(runs_) + " runs); nothing was applied" +
                                                    (large ? "" : starvation_hint(run_time))})));
  const Callback<std::monostate> begin = [this, done](const Status& paused) {
    ++runs_;
    run_began_ = Clock::now();
    done(paused ? Result<bool>(false) : end(paused.error()));
  };
  // A run that reserves waits at the servers instead. If conflicts continue, reserving has no effect.
  if ((large || runs_ >= client::kConflictsBeforeReserving) &&
      runs_ < client::kConflictsBeforeReserving + kUnpausedRuns)
    return begin(std::monostate());
  thread_->request_unlimited(begin, &Session::pause,
                             std::min<base::Duration>(deadline - now, pause_after_conflict(run_time, runs_, timeout_)));
}

void TxnRunner::abandon() {
  if (thread_->inherited()) return;
  if (pending_finishes_ == 0) cancellation_.cancel();
  step([this] {
    ended_ = true;
    thread_->post([self = shared_from_this()](Session&) {
      if (self->reads_) self->reads_->abandon();
    });
  });
}

}  // namespace cantle::api
