// Client::transact and Transaction: optimistic transactions on top of client::TxnReads. They run on the caller's
// thread.

#include <algorithm>
#include <chrono>
#include <exception>
#include <memory>
#include <thread>
#include <utility>

#include "lib/api/client_impl.h"
#include "lib/api/convert.h"
#include "lib/api/write_buffer.h"
#include "lib/base/backoff.h"
#include "lib/base/random.h"
#include "lib/client/txn/reads.h"
#include "lib/model/messages/large_txn.h"
#include "lib/model/space/point.h"

namespace cantle {
inline namespace v0 {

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

template <class T>
client::Done<T> with_public_error(const Callback<T>& done) {
  return [done](base::Result<T> result) { result ? done(std::move(*result)) : done(api::to_public(result.error())); };
}

}  // namespace

struct Transaction::Impl {
  Error fail(const Error& error) {
    if (!failure) failure = error;
    return error;
  }
  Error fail(const base::Error& error) { return fail(api::to_public(error)); }

  // Runs begin(done) on the client's thread, and waits for `done`.
  template <class T>
  Result<T> call(const std::function<void(const client::Done<T>&)>& begin) {
    const auto task = [this, begin](api::Session& session, const Callback<T>& done) {
      if (!reads) reads = std::make_shared<client::TxnReads>(session.internal(), timeout);
      reads->set_timeout_is_default(timeout_is_default);
      const auto alive = reads;  // the caller continues as soon as `done` has run
      begin(with_public_error(done));
    };
    return thread.wait<T>([&](auto done) { thread.request<T>(done, task); });
  }

  void write(TxnOp op) {
    const auto stored = api::make_txn({TxnOp::get(op.table, op.key)});
    if (stored) return buffer.add(stored->ops.front().key, std::move(op));
    fail(stored.error());
  }

  // `gets` are gets or heads.
  Result<std::vector<std::optional<RecordHead>>> read(const std::vector<TxnOp>& gets) {
    if (failure) return *failure;
    const auto wanted = api::make_txn(gets);
    if (!wanted) return fail(wanted.error());
    auto needed = *wanted;
    std::erase_if(needed.ops, [&](const auto& op) { return buffer.replaces(op.table, op.key); });
    for (auto& op : needed.ops)
      if (buffer.changes(op.table, op.key)) op.head.reset();
    auto values = call<std::vector<model::TxnValue>>([this, needed](const auto& done) { reads->get(needed, done); });
    if (!values) return fail(values.error());

    std::vector<std::optional<RecordHead>> records(gets.size());
    auto next = values->begin();
    for (size_t i = 0; i < gets.size(); ++i) {
      const auto& op = wanted->ops[i];
      model::TxnValue absent;
      auto& state = buffer.replaces(op.table, op.key) ? absent : *next++;
      const bool has_length = state.length.has_value();
      const auto stored_length = state.length.value_or(0);
      auto visible = buffer.apply(op.table, op.key, api::txn_record(gets[i].key, std::move(state)));
      if (!visible) return fail(visible.error());
      auto& record = *visible;
      if (!record) continue;
      const auto length = has_length ? stored_length : record->value.size();
      if (op.head && *op.head < record->value.size()) record->value.resize(*op.head);
      records[i] = RecordHead{std::move(*record), length};
    }
    return records;
  }

  Result<Page> scan(const std::string& table, const ScanOptions& options) {
    if (failure) return *failure;
    const auto request = api::make_txn_scan(table, options);
    if (!request) return fail(request.error());
    auto wider = *request;
    wider.limit = buffer.read_limit(*request);
    auto stored = call<client::TxnScanResult>([this, wider](const auto& done) { reads->scan(wider, done); });
    if (!stored) return fail(stored.error());
    auto page = buffer.apply(*stored->map, *request, std::move(stored->page));
    if (!page) return fail(page.error());
    return std::move(*page);
  }

  // Confirms the reads and, if `commit` is set, applies the checks and writes. False: a conflict.
  Result<bool> finish(bool commit) {
    auto ops = commit ? std::move(checks) : std::vector<TxnOp>();
    if (commit) buffer.take(ops);
    auto built = api::make_txn(std::exchange(ops, {}));
    if (!built) fail(built.error());
    const auto txn = std::make_shared<const client::TxnBuilder>(std::move(built).value_or(client::TxnBuilder{}));
    const auto verdict = call<client::TxnReads::Verdict>([this, txn](const auto& done) { reads->commit(*txn, done); });
    if (!verdict) return verdict.error();
    const auto& reply = verdict.value();
    if (reply && reply->failed) {
      const auto& op = txn->ops.at(*reply->failed);
      const auto key = model::split_point_key(txn->dimensions.at(op.table), op.key).name;
      fail(base::Error(base::Code::condition_failed, "the check of table " + op.table + (key.empty() ? "" : ", key ") +
                                                         std::string(key) + " failed; nothing was applied"));
    }
    return reply.has_value();
  }

  api::IoThread& thread;
  std::shared_ptr<client::TxnReads>& reads;  // shared by all runs; used only on the client's thread
  base::Duration timeout;
  bool timeout_is_default;
  api::WriteBuffer buffer{};
  std::vector<TxnOp> checks{};
  std::optional<Error> failure{};  // the first; it prevents the commit even if the callback ignores it
};

Result<Records> Transaction::get_many(const std::string& table, const std::vector<Key>& keys) {
  std::vector<TxnOp> gets;
  gets.reserve(keys.size());
  for (const auto& key : keys) gets.push_back(TxnOp::get(table, key));
  auto records = impl_.read(gets);
  if (!records) return records.error();
  return Records(std::make_move_iterator(records->begin()), std::make_move_iterator(records->end()));
}

Result<std::optional<Record>> Transaction::get(const std::string& table, const Key& key) {
  auto records = get_many(table, {key});
  if (!records) return records.error();
  return std::move(records->front());
}

Result<std::optional<RecordHead>> Transaction::head(const std::string& table, const Key& key, uint32_t bytes) {
  auto records = impl_.read({TxnOp::head(table, key, bytes)});
  if (!records) return records.error();
  return std::move(records->front());
}

Result<Page> Transaction::scan(const std::string& table, const ScanOptions& options) {
  return impl_.scan(table, options);
}

void Transaction::check(TxnOp condition) {
  if (api::is_txn_read(condition) || api::is_txn_write(condition))
    impl_.fail(Error{ErrorCode::invalid, "check() takes a check, not a read or a write"});
  impl_.checks.push_back(std::move(condition));
}

void Transaction::put(std::string table, Key key, std::string value, std::optional<Duration> ttl) {
  impl_.write(TxnOp::put(std::move(table), std::move(key), std::move(value), ttl));
}

void Transaction::put_keep_ttl(std::string table, Key key, std::string value, std::optional<Duration> ttl) {
  impl_.write(TxnOp::put_keep_ttl(std::move(table), std::move(key), std::move(value), ttl));
}

void Transaction::remove(std::string table, Key key) { impl_.write(TxnOp::remove(std::move(table), std::move(key))); }

void Transaction::increment(std::string table, Key key, int64_t by, std::optional<Duration> ttl) {
  impl_.write(TxnOp::increment(std::move(table), std::move(key), by, ttl));
}

void Transaction::append(std::string table, Key key, std::string bytes, std::optional<Duration> ttl) {
  impl_.write(TxnOp::append(std::move(table), std::move(key), std::move(bytes), ttl));
}

Status Client::transact(const std::function<Status(Transaction&)>& body, const TxnOptions& options) {
  using Clock = std::chrono::steady_clock;
  const auto time_limit = api::to_internal(options.timeout.value_or(timeout()));
  const auto began = Clock::now();
  std::shared_ptr<client::TxnReads> reads;
  for (uint64_t runs = 1;; ++runs) {
    const auto started = Clock::now();
    Transaction::Impl state{*impl_->thread, reads, time_limit, !options.timeout};
    Transaction transaction(state);
    Status outcome = std::monostate();
    std::exception_ptr thrown;
    try {
      outcome = body(transaction);
    } catch (...) {
      thrown = std::current_exception();
      if (!thrown) throw;  // not a C++ exception: the thread is being cancelled
    }

    // The callback may have failed only because its reads were from different states.
    const auto consistent = state.finish(outcome && !thrown && !state.failure);
    if (!consistent) return state.failure.value_or(consistent.error());
    if (consistent.value()) {
      if (state.failure) return *state.failure;
      if (thrown) std::rethrow_exception(thrown);
      return outcome;
    }

    const auto now = Clock::now();
    const bool large = reads->is_large();
    const auto deadline =
        began + (large && !options.timeout ? std::max(time_limit, model::kLargeTxnTimeout) : time_limit);
    if (now >= deadline)
      return api::to_public({base::Code::unavailable,
                             "the transaction conflicted with other writes until its timeout (" + std::to_string(runs) +
                                 " runs); nothing was applied" + (large ? "" : starvation_hint(now - started))});
    // A run that reserves waits at the servers instead. If conflicts continue, reserving has no effect.
    if ((!large && runs < client::kConflictsBeforeReserving) ||
        runs >= client::kConflictsBeforeReserving + kUnpausedRuns)
      std::this_thread::sleep_until(std::min(deadline, now + pause_after_conflict(now - started, runs, time_limit)));
  }
}

}  // namespace v0
}  // namespace cantle
