// Client::transact, Client::consume and Transaction: the blocking forms of api::TxnRunner and api::Consumer. The
// application's code runs on its own thread.

#include <exception>
#include <memory>
#include <utility>

#include "lib/api/client_impl.h"
#include "lib/api/consume/consumer.h"
#include "lib/api/convert.h"
#include "lib/api/txn_runner.h"

namespace cantle {
inline namespace v0 {

struct Transaction::Impl {
  Result<api::RecordHeads> read(std::vector<TxnOp> gets, api::Isolation isolation) {
    return thread.wait<api::RecordHeads>([&](auto done) { runner.read(std::move(gets), isolation, done); });
  }
  Result<Records> get_many(const std::string& table, const std::vector<Key>& keys, api::Isolation isolation) {
    std::vector<TxnOp> gets;
    gets.reserve(keys.size());
    for (const auto& key : keys) gets.push_back(TxnOp::get(table, key));
    auto records = read(std::move(gets), isolation);
    if (!records) return records.error();
    return Records(std::make_move_iterator(records->begin()), std::make_move_iterator(records->end()));
  }
  Result<std::optional<Record>> get(const std::string& table, const Key& key, api::Isolation isolation) {
    auto records = get_many(table, {key}, isolation);
    if (!records) return records.error();
    return std::move(records->front());
  }
  Result<Page> scan(const std::string& table, const ScanOptions& options, api::Isolation isolation) {
    return thread.wait<Page>([&](auto done) { runner.scan(table, options, isolation, done); });
  }
  void add(const TxnOp& op) { runner.add(op).value(); }

  api::IoThread& thread;
  api::TxnRunner& runner;
};

Result<Records> Transaction::get_many(const std::string& table, const std::vector<Key>& keys) {
  return impl_.get_many(table, keys, api::Isolation::serializable);
}

Result<std::optional<Record>> Transaction::get(const std::string& table, const Key& key) {
  return impl_.get(table, key, api::Isolation::serializable);
}

Result<std::optional<RecordHead>> Transaction::head(const std::string& table, const Key& key, uint32_t bytes) {
  auto records = impl_.read({TxnOp::head(table, key, bytes)}, api::Isolation::serializable);
  if (!records) return records.error();
  return std::move(records->front());
}

Result<Page> Transaction::scan(const std::string& table, const ScanOptions& options) {
  return impl_.scan(table, options, api::Isolation::serializable);
}

Result<std::optional<Record>> Transaction::Snapshot::get(const std::string& table, const Key& key) {
  return impl_.get(table, key, api::Isolation::snapshot);
}

Result<Records> Transaction::Snapshot::get_many(const std::string& table, const std::vector<Key>& keys) {
  return impl_.get_many(table, keys, api::Isolation::snapshot);
}

Result<Page> Transaction::Snapshot::scan(const std::string& table, const ScanOptions& options) {
  return impl_.scan(table, options, api::Isolation::snapshot);
}

void Transaction::check(TxnOp condition) {
  if (api::is_txn_read(condition) || api::is_txn_write(condition))
    impl_.runner.reject({ErrorCode::invalid, "check() takes a check, not a read or a write"}).value();
  impl_.add(condition);
}

void Transaction::put(std::string table, Key key, std::string value, std::optional<Duration> ttl) {
  impl_.add(TxnOp::put(std::move(table), std::move(key), std::move(value), ttl));
}

void Transaction::put_keep_ttl(std::string table, Key key, std::string value, std::optional<Duration> ttl) {
  impl_.add(TxnOp::put_keep_ttl(std::move(table), std::move(key), std::move(value), ttl));
}

void Transaction::remove(std::string table, Key key) { impl_.add(TxnOp::remove(std::move(table), std::move(key))); }

void Transaction::remove_range(const std::string& table, const KeyRange& range) {
  impl_.runner.remove_range(table, range).value();
}

void Transaction::increment(std::string table, Key key, int64_t by, std::optional<Duration> ttl) {
  impl_.add(TxnOp::increment(std::move(table), std::move(key), by, ttl));
}

void Transaction::append(std::string table, Key key, std::string bytes, std::optional<Duration> ttl) {
  impl_.add(TxnOp::append(std::move(table), std::move(key), std::move(bytes), ttl));
}

// If the run has been refused, end_savepoint() fails, and Client::transact() reports that.
Status Transaction::transact(const std::function<Status(Transaction&)>& body) {
  if (auto saved = impl_.runner.begin_savepoint(); !saved) return saved;
  try {
    auto outcome = body(*this);
    (void)impl_.runner.end_savepoint(!outcome);
    return outcome;
  } catch (...) {
    (void)impl_.runner.end_savepoint(true);
    throw;
  }
}

Status Client::transact(const std::function<Status(Transaction&)>& body, const TxnOptions& options) {
  const auto runner = std::make_shared<api::TxnRunner>(impl_->thread, timeout(), options);
  Transaction::Impl state{*impl_->thread, *runner};
  Transaction transaction(state);
  for (;;) {
    Status outcome = std::monostate();
    std::exception_ptr thrown;
    try {
      outcome = body(transaction);
    } catch (...) {
      thrown = std::current_exception();
      if (!thrown) throw;  // not a C++ exception: the thread is being cancelled
    }
    const auto consistent = state.thread.wait<bool>([&](auto done) { runner->finish(outcome && !thrown, done); });
    if (!consistent) return consistent.error();
    if (!consistent.value()) continue;
    if (thrown) std::rethrow_exception(thrown);
    return outcome;
  }
}

Key Client::checkpoint_key(const Key& key) { return api::checkpoint_key(key); }

Status Client::consume(std::string table, Checkpoint checkpoint,
                       const std::function<Status(Transaction&, const std::vector<Event>&)>& apply,
                       const ConsumeOptions& options) {
  constexpr Duration kStopInterval = std::chrono::milliseconds(100);
  auto& thread = *impl_->thread;
  const auto consumer =
      std::make_shared<api::Consumer>(impl_->thread, ++impl_->last_watch,
                                      api::Consumer::Settings{std::move(table),
                                                              std::move(checkpoint),
                                                              {.prefix = options.prefix, .initial = options.initial},
                                                              options.batch_size});
  while (!options.stop || !options.stop()) {
    const auto batch = thread.wait<api::Batch>([&](auto done) { api::Consumer::next(consumer, kStopInterval, done); });
    if (batch && batch->synced && options.until_synced) break;
    if (batch && !batch->needs_commit) continue;
    const auto body = [&](Transaction& txn) -> Status {
      const auto claimed = thread.wait<bool>([&](auto done) { consumer->claim(txn.impl_.runner, done); });
      if (!claimed) return claimed.error();
      if (!claimed.value() || (batch && batch->events.empty())) return std::monostate();
      return batch ? apply(txn, batch->events) : options.on_reset(txn);
    };
    const bool resets = !batch && batch.error().code == ErrorCode::expired && options.on_reset;
    auto outcome = batch || resets ? transact(body, {options.timeout}) : Status(batch.error());
    if (outcome) continue;
    const auto code = outcome.error().code;
    const bool can_shrink = code == ErrorCode::too_large && batch && batch->events.size() > 1;
    if (code != ErrorCode::unavailable && code != ErrorCode::overloaded && code != ErrorCode::outcome_unknown &&
        !can_shrink)
      return outcome;
    if (options.on_retry) options.on_retry(outcome.error());
  }
  return std::monostate();
}

}  // namespace v0
}  // namespace cantle
