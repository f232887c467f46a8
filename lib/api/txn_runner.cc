#include "lib/api/txn_runner.h"

#include <algorithm>
#include <utility>

#include "lib/api/convert.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/random.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/space/point.h"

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

base::Error failed_check(const client::TxnBuilder& txn, size_t index) {
  const auto& op = txn.ops.at(index);
  const auto key = model::split_point_key(txn.dimensions.at(op.table), op.key).name;
  return {base::Code::condition_failed, "the check of table " + op.table + (key.empty() ? "" : ", key ") +
                                            std::string(key) + " failed; nothing was applied"};
}

Error already_ended() { return {ErrorCode::invalid, "the transaction has ended; begin a new one"}; }

}  // namespace

TxnRunner::TxnRunner(std::shared_ptr<IoThread> thread, Duration default_timeout, const TxnOptions& options)
    : thread_(std::move(thread)),
      timeout_(to_internal(options.timeout.value_or(default_timeout))),
      timeout_is_default_(!options.timeout) {}

void TxnRunner::step(std::function<void()> body) {
  // In a forked child, the queue may be locked or waiting for the parent's thread.
  if (thread_->inherited()) return;
  steps_.add([self = shared_from_this(), body = std::move(body)] {
    if (!self->ended_) body();
    self->steps_.step_done();
  });
}

template <class T>
void TxnRunner::step(Callback<T> done, std::function<void(const Callback<T>&)> body) {
  if (thread_->inherited()) return done(forked_error());
  steps_.add([self = shared_from_this(), done = std::move(done), body = std::move(body)] {
    const Callback<T> finished = [self, done](Result<T> result) {
      self->steps_.step_done();
      done(std::move(result));
    };
    self->ended_ ? finished(already_ended()) : body(finished);
  });
}

// Runs `begin` on the client's thread. `done` must keep this object alive.
template <class T>
void TxnRunner::call(std::function<void(const client::Done<T>&)> begin, Callback<T> done) {
  thread_->request(std::move(done), [this, begin = std::move(begin)](Session& session, const Callback<T>& reply) {
    if (!reads_) reads_ = std::make_shared<client::TxnReads>(session.internal(), timeout_);
    reads_->set_timeout_is_default(timeout_is_default_);
    const auto alive = shared_from_this();  // the reply may come from inside begin()
    begin([reply](base::Result<T> result) { result ? reply(std::move(*result)) : reply(to_public(result.error())); });
  });
}

Error TxnRunner::fail(const Error& error) {
  if (!failure_) failure_ = error;
  return error;
}

Error TxnRunner::fail(const base::Error& error) { return fail(to_public(error)); }

void TxnRunner::reject(Error error) {
  step([this, error = std::move(error)] { fail(error); });
}

void TxnRunner::add(TxnOp op) {
  step([this, op = std::move(op)]() mutable {
    if (!is_txn_write(op)) return checks_.push_back(std::move(op));
    const auto stored = make_txn({TxnOp::get(op.table, op.key)});
    if (stored) return buffer_.add(stored->ops.front().key, std::move(op));
    fail(stored.error());
  });
}

void TxnRunner::read(std::vector<TxnOp> gets, Callback<RecordHeads> done) {
  step<RecordHeads>(std::move(done), [this, gets = std::move(gets)](const auto& then) { start_read(gets, then); });
}

void TxnRunner::start_read(const std::vector<TxnOp>& gets, const Callback<RecordHeads>& done) {
  if (failure_) return done(*failure_);
  const auto wanted = make_txn(gets);
  if (!wanted) return done(fail(wanted.error()));
  auto needed = *wanted;
  std::erase_if(needed.ops, [&](const auto& op) { return buffer_.replaces(op.table, op.key); });
  for (auto& op : needed.ops)
    if (buffer_.changes(op.table, op.key)) op.head.reset();
  call<std::vector<model::TxnValue>>(
      [this, needed = std::move(needed)](const auto& then) { reads_->get(needed, then); },
      [this, gets, ops = wanted->ops, done](auto values) {
        done(values ? with_own_writes(gets, ops, std::move(values).value()) : fail(values.error()));
      });
}

// `wanted` is `gets` with stored keys. `values` lacks the keys whose value the transaction has replaced.
Result<RecordHeads> TxnRunner::with_own_writes(const std::vector<TxnOp>& gets, const std::vector<model::TxnOp>& wanted,
                                               std::vector<model::TxnValue> values) {
  RecordHeads records(gets.size());
  auto next = values.begin();
  for (size_t i = 0; i < gets.size(); ++i) {
    const auto& op = wanted[i];
    model::TxnValue absent;
    auto& state = buffer_.replaces(op.table, op.key) ? absent : *next++;
    const bool has_length = state.length.has_value();
    const auto stored_length = state.length.value_or(0);
    auto visible = buffer_.apply(op.table, op.key, txn_record(gets[i].key, std::move(state)));
    if (!visible) return fail(visible.error());
    auto& record = *visible;
    if (!record) continue;
    const auto length = has_length ? stored_length : record->value.size();
    if (op.head && *op.head < record->value.size()) record->value.resize(*op.head);
    records[i] = RecordHead{std::move(*record), length};
  }
  return records;
}

void TxnRunner::scan(std::string table, ScanOptions options, Callback<Page> done) {
  step<Page>(std::move(done), [this, table = std::move(table), options = std::move(options)](const auto& then) {
    if (failure_) return then(*failure_);
    const auto request = make_txn_scan(table, options);
    if (!request) return then(fail(request.error()));
    auto wider = *request;
    wider.limit = buffer_.read_limit(*request);
    call<client::TxnScanResult>([this, wider](const auto& read) { reads_->scan(wider, read); },
                                [this, range = *request, then](auto stored) {
                                  if (!stored) return then(fail(stored.error()));
                                  auto page = buffer_.apply(*stored->map, range, std::move(stored->page));
                                  page ? then(std::move(*page)) : then(fail(page.error()));
                                });
  });
}

void TxnRunner::finish(bool commit, Callback<bool> done) {
  step<bool>(std::move(done), [this, commit](const auto& then) { start_finish(commit && !failure_, then); });
}

// A failed run is confirmed too, because it may have failed only through reads from different states.
void TxnRunner::start_finish(bool commit, const Callback<bool>& done) {
  auto ops = std::exchange(checks_, {});
  buffer_.take(ops);
  if (!commit) ops.clear();
  auto built = make_txn(std::exchange(ops, {}));
  if (!built) fail(built.error());
  const auto txn = std::make_shared<const client::TxnBuilder>(std::move(built).value_or(client::TxnBuilder{}));
  call<client::TxnReads::Verdict>([this, txn](const auto& then) { reads_->commit(*txn, then); },
                                  [this, txn, done](const auto& verdict) {
                                    if (!verdict) return done(end(fail(verdict.error())));
                                    const auto& reply = verdict.value();
                                    if (!reply) return start_next_run(done);
                                    if (reply->failed) fail(failed_check(*txn, *reply->failed));
                                    done(end(true));
                                  });
}

Result<bool> TxnRunner::end(Result<bool> outcome) {
  ended_ = true;
  return failure_ ? *failure_ : std::move(outcome);
}

void TxnRunner::start_next_run(const Callback<bool>& done) {
  failure_.reset();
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
  thread_->request(begin, &Session::pause,
                   std::min<base::Duration>(deadline - now, pause_after_conflict(run_time, runs_, timeout_)));
}

void TxnRunner::abandon() {
  step([this] {
    ended_ = true;
    thread_->post([self = shared_from_this()](Session&) {
      if (self->reads_) self->reads_->abandon();
    });
  });
}

}  // namespace cantle::api
