// Client::transact and Transaction: optimistic transactions on top of Client::txn. They run on the caller's thread.

#include <algorithm>
#include <chrono>
#include <exception>
#include <map>
#include <thread>
#include <utility>

#include "lib/api/cantle/client.h"
#include "lib/api/convert.h"
#include "lib/base/backoff.h"
#include "lib/base/random.h"
#include "lib/model/series.h"
#include "lib/model/space/point.h"

namespace cantle {
inline namespace v0 {

namespace {

constexpr uint64_t kConflictDoublingsMax = 6;

// Competing transactions succeed only if their runs do not overlap, so the pause is measured in run times. The limit
// leaves time for several more runs.
base::Duration pause_after_conflict(base::Duration run_time, uint64_t runs, base::Duration timeout) {
  const auto limit = base::Backoff(run_time, timeout / 4).after(std::min(runs - 1, kConflictDoublingsMax));
  return base::Duration(base::SystemRandom().below(static_cast<uint64_t>(limit.count())));
}

// What `write` will make of a record. Only the server can assign its version and expiry time.
Result<std::optional<Record>> preview_write(const std::optional<Record>& before, const TxnOp& write) {
  if (write.kind == TxnOp::Kind::remove) return std::optional<Record>();
  Record after{write.key, write.value, {}, {}};
  if (write.kind == TxnOp::Kind::append && before) after.value.insert(0, before->value);
  if (write.kind == TxnOp::Kind::increment) {
    const auto old = before ? model::parse_number(before->value) : int64_t{0};
    int64_t sum = 0;
    if (!old || __builtin_add_overflow(*old, write.by, &sum))
      return api::to_public({base::Code::invalid, "cannot increment " + write.key.name + " in table " + write.table +
                                                      ": the value or the sum is not a signed 64-bit number"});
    after.value = std::to_string(sum);
  }
  return std::optional(std::move(after));
}

bool replaces_value(const TxnOp& write) { return write.kind == TxnOp::Kind::put || write.kind == TxnOp::Kind::remove; }

}  // namespace

struct Transaction::Impl {
  struct Entry {
    Key key{};
    bool was_read = false;
    std::optional<Record> stored{};  // if was_read
    std::vector<TxnOp> writes{};
    bool needs_read() const { return !was_read && std::none_of(writes.begin(), writes.end(), replaces_value); }
  };

  Error fail(const Error& error) {
    if (!failure) failure = error;
    return error;
  }

  // Keys are compared in their stored form, in which equal points have equal bytes.
  Result<Entry*> entry(const std::string& table, const Key& key) {
    if (key.point.size() > model::kDimensionsMax)
      return fail({ErrorCode::invalid, "the point has too many coordinates"});
    const auto stored_key = model::join_point_key(key.point.size(), key.point, key.name);
    if (!stored_key) return fail(api::to_public(stored_key.error()));
    return &entries.try_emplace({table, *stored_key}, Entry{.key = key}).first->second;
  }

  void write(TxnOp op) {
    const auto found = entry(op.table, op.key);
    if (!found) return;
    auto& writes = found.value()->writes;
    if (replaces_value(op) && !op.keep_ttl) writes.clear();
    writes.push_back(std::move(op));
  }

  Result<Records> read(const std::string& table, const std::vector<Key>& keys) {
    if (failure) return *failure;
    std::vector<Entry*> wanted, unread;
    std::vector<TxnOp> gets;
    for (const auto& key : keys) {
      const auto found = entry(table, key);
      if (!found) return found.error();
      wanted.push_back(found.value());
      if (!wanted.back()->needs_read()) continue;
      unread.push_back(wanted.back());
      gets.push_back(TxnOp::get(table, key));
    }
    if (!gets.empty()) {
      auto result = client.txn(std::move(gets), options);
      if (!result) return fail(result.error());
      ++read_requests;
      for (size_t i = 0; i < unread.size(); ++i) {
        unread[i]->was_read = true;
        unread[i]->stored = std::move(result->records.at(i));
      }
    }
    Records records;
    for (const auto* one : wanted) {
      auto record = visible_record(*one);
      if (!record) return fail(record.error());
      records.push_back(std::move(record).value());
    }
    return records;
  }

  static Result<std::optional<Record>> visible_record(const Entry& one) {
    Result<std::optional<Record>> record = one.stored;
    for (auto op = one.writes.begin(); record && op != one.writes.end(); ++op)
      record = preview_write(record.value(), *op);
    return record;
  }

  // Confirms the reads and, if `commit` is set, applies the writes. False: a conflict.
  Result<bool> finish(bool commit) {
    std::vector<TxnOp> ops;
    for (const auto& [name, one] : entries)
      if (one.was_read)
        ops.push_back(
            TxnOp::check(name.first, one.key, one.stored ? Expect::version(one.stored->version) : Expect::absent()));
    const size_t checks = ops.size();
    if (commit)
      for (auto& [name, one] : entries)
        for (auto& op : one.writes) ops.push_back(std::move(op));
    // One read request is consistent by itself.
    if (ops.size() == checks && read_requests <= 1) return true;
    const auto result = client.txn(std::move(ops), options);
    if (!result) return result.error();
    return result->committed;
  }

  Client& client;
  TxnOptions options{};
  std::map<std::pair<std::string, std::string>, Entry> entries{};
  size_t read_requests = 0;
  std::optional<Error> failure{};  // the first; it prevents the commit even if the callback ignores it
};

Result<Records> Transaction::get_many(const std::string& table, const std::vector<Key>& keys) {
  return impl_.read(table, keys);
}

Result<std::optional<Record>> Transaction::get(const std::string& table, const Key& key) {
  auto records = impl_.read(table, {key});
  if (!records) return records.error();
  return std::move(records.value().front());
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
  const auto deadline = Clock::now() + time_limit;
  for (uint64_t runs = 1;; ++runs) {
    const auto started = Clock::now();
    Transaction::Impl state{.client = *this, .options = options};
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
    if (now >= deadline)
      return api::to_public(
          {base::Code::unavailable, "the transaction conflicted with other writes until its timeout (" +
                                        std::to_string(runs) + " runs); nothing was applied"});
    std::this_thread::sleep_until(std::min(deadline, now + pause_after_conflict(now - started, runs, time_limit)));
  }
}

}  // namespace v0
}  // namespace cantle
