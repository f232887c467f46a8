// The cantle client library; see libcantle(3).
//
//   auto client = cantle::Client::connect({.endpoints = {"db1:7410", "db2:7410"}}).value();
//   if (auto record = client.get("orders", "2024-001")) use(record->value);
//
// Every request but transact() has a blocking form and an _async form. Callbacks run on the client's own thread, except
// that a request refused at once (overloaded or cancelled) calls back on the caller's.
#pragma once

#include <iterator>
#include <memory>

#include "result.h"
#include "types.h"

namespace cantle {
inline namespace v0 {

// A stream of changes; see cantle-guide(7). Destroying it or its client cancels a pending next_async().
class Watch {
 public:
  Watch(Watch&&) noexcept;
  Watch& operator=(Watch&&) noexcept;
  ~Watch();

  // Waits up to `wait` for changes. The result may have no events. Only one call may be pending.
  Result<Changes> next(Duration wait);
  void next_async(Duration wait, Callback<Changes> done);

 private:
  friend class Client;
  struct Impl;
  explicit Watch(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

// A lock that its client renews in the background; see cantle-guide(7). Destroying it starts a release, and destroying
// its client releases it.
class Lock {
 public:
  Lock(Lock&&) noexcept;
  Lock& operator=(Lock&&) noexcept;
  ~Lock();

  // The fencing token. It stays the same while the lock is held, and is greater for every later holder.
  const Version& token() const;
  // A check that holds while the servers still have this lock, also after renewals. For any transaction.
  TxnOp check() const;
  // False once the lock is released or may be lost. Does not block.
  bool held() const;
  // condition_failed: the lock was lost or already released. After other errors it expires by itself.
  Status release();
  void release_async(Callback<std::monostate> done);

 private:
  friend class Client;
  struct Impl;
  explicit Lock(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

// The reads and buffered writes of one run of a Client::transact() callback. Only that callback may use it.
class Transaction {
  struct Impl;

 public:
  // Reads that show the transaction's writes, but add no conflict. They are neither repeatable nor from one instant.
  class Snapshot {
   public:
    Result<std::optional<Record>> get(const std::string& table, const Key& key);
    Result<Records> get_many(const std::string& table, const std::vector<Key>& keys);
    Result<Page> scan(const std::string& table, const ScanOptions& options = {});

   private:
    friend class Transaction;
    explicit Snapshot(Impl& impl) : impl_(impl) {}
    Impl& impl_;
  };

  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  // Unset: the key does not exist. Reads are repeatable and show this transaction's writes, with an empty version and
  // an estimated expiry time. After an error the transaction cannot commit.
  Result<std::optional<Record>> get(const std::string& table, const Key& key);
  Result<Records> get_many(const std::string& table, const std::vector<Key>& keys);  // one request
  Result<std::optional<RecordHead>> head(const std::string& table, const Key& key, uint32_t bytes = 0);
  // Returns all selected records, or the first `limit` and a cursor. Any later write in their range is a conflict.
  // `consistent`, `level` and `timeout` are invalid.
  Result<Page> scan(const std::string& table, const ScanOptions& options = {});
  Snapshot snapshot() { return Snapshot(impl_); }

  // Adds a check, which sees the earlier writes. If it fails, Client::transact() returns condition_failed and sets
  // Error::check.
  void check(TxnOp condition);

  // These send nothing and cause no conflicts. Like check(), they throw Exception for a wrong argument or at a limit,
  // and Client::transact() returns that error even if it is caught. `ttl` is as in UpdateOptions.
  void put(std::string table, Key key, std::string value, std::optional<Duration> ttl = {});
  void put_keep_ttl(std::string table, Key key, std::string value, std::optional<Duration> ttl = {});
  void remove(std::string table, Key key);
  void increment(std::string table, Key key, int64_t by = 1, std::optional<Duration> ttl = {});
  void append(std::string table, Key key, std::string bytes, std::optional<Duration> ttl = {});
  // Deletes the stored records of the range and the earlier writes in it, but not later ones. The commit scans the
  // range, and conflicts with other writes to it during that time. A box is invalid.
  void remove_range(const std::string& table, const KeyRange& range);

  // Runs `body` as a part of this transaction. If it returns an error or throws, its writes and checks are undone.
  Status transact(const std::function<Status(Transaction&)>& body);

 private:
  friend class Client;
  explicit Transaction(Impl& impl) : impl_(impl) {}
  Impl& impl_;
};

// The callbacks run on the thread that calls Client::consume().
struct ConsumeOptions {
  Prefix prefix{};
  bool initial = false;       // without a checkpoint: start with the current contents
  bool until_synced = false;  // return once the changes from before the call are applied
  size_t batch_size = 0;      // the most events in one transaction, up to 1024; 0: 1024
  // If the servers no longer have the changes after the checkpoint, this runs in a transaction that deletes it. Clear
  // the derived data here. Unset: consume() returns `expired`.
  std::function<Status(Transaction&)> on_reset{};
  std::function<bool()> stop{};                  // asked between batches, and every 100 ms while there are none
  std::function<void(const Error&)> on_retry{};  // reports an outage, after which the consumer goes on
  std::optional<Duration> timeout{};             // of each transaction
};

// Any number of threads may share a client.
class Client {
 public:
  // Succeeds once one endpoint has answered.
  static Result<Client> connect(const ClientOptions& options);
  // As connect(), but reads return encoded Redis values as they are stored, instead of failing with invalid; see
  // cantle-redis(7). Writes that would damage a Redis value still fail.
  static Result<Client> connect_stored(const ClientOptions& options);
  Client(Client&&) noexcept;
  Client& operator=(Client&&) noexcept;
  ~Client();  // waits for pending requests

  Result<Record> get(std::string table, Key key, const ReadOptions& options = {});
  // On a quorum table, a page is from one instant. Without a limit, or with `consistent`, its cursor continues that
  // instant, and the client keeps the snapshots for up to 10 minutes. Otherwise the cursor holds no server state.
  Result<Page> scan(std::string table, const ScanOptions& options = {});
  // A page for a web application: `limit` records (0: 100; at most 10,000), or fewer on the last page. Its cursor is a
  // URL-safe token for the next call, which never expires. `consistent` is invalid.
  Result<Page> page(std::string table, const ScanOptions& options = {});
  // Frees the snapshots of a scan that stops before its last page. `cursor` is that of the latest page.
  Status end_scan(std::string table, std::string cursor);
  Result<Version> put(std::string table, Key key, std::string value, const WriteOptions& options = {});
  Result<Version> remove(std::string table, Key key, const WriteOptions& options = {});
  // Atomic. All keys must be in one partition.
  Result<Version> batch(std::string table, std::vector<Write> writes, const WriteOptions& options = {});

  // Writes any number of records in parallel batches, with bounded memory. Not atomic; a key's last write wins. The
  // timeout applies to each batch. `next` runs on this thread.
  BulkStatus write_many(const std::string& table, const WriteSource& next, const WriteOptions& options = {});
  // As write_many(), for any range of (key, value) pairs, such as a std::map.
  template <class Pairs>
  BulkStatus put_many(const std::string& table, Pairs&& records, const WriteOptions& options = {}) {
    return write_each(table, records, options, [](const auto& record) {
      const auto& [key, value] = record;
      return Write{Key(key), std::string(value)};
    });
  }
  // As write_many(), for any range of keys.
  template <class Keys>
  BulkStatus remove_many(const std::string& table, Keys&& keys, const WriteOptions& options = {}) {
    return write_each(table, keys, options, [](const auto& key) { return Write{Key(key), std::nullopt}; });
  }

  // These three need a quorum table. append returns the new length, and increment the new value.
  Result<Version> cas(std::string table, Write write, Expect expect, const UpdateOptions& options = {});
  Result<int64_t> append(std::string table, Key key, std::string bytes, const UpdateOptions& options = {});
  Result<int64_t> increment(std::string table, Key key, int64_t by = 1, const UpdateOptions& options = {});

  // One element per key, in the same order. On a quorum table, all are from one instant.
  Result<Records> get_many(std::string table, std::vector<Key> keys, const ReadOptions& options = {});
  // Counts what a complete scan would return. `limit` is invalid.
  Result<uint64_t> count(std::string table, const ScanOptions& options = {});
  // These two return the number of records. They are not atomic, and can be repeated after an error. A range without
  // a prefix, bound or box is invalid.
  Result<uint64_t> remove_range(std::string table, const KeyRange& range, const RemovePrefixOptions& options = {});
  Result<uint64_t> remove_prefix(std::string table, Prefix prefix, const RemovePrefixOptions& options = {});
  // As batch(), but returns the version of each write, in the same order.
  Result<std::vector<Version>> batch_versions(std::string table, std::vector<Write> writes,
                                              const WriteOptions& options = {});
  // The tables that the client may read or write, sorted by name.
  Result<std::vector<Table>> tables(std::optional<Duration> timeout = {});
  // Also succeeds if the table exists, and then needs no operator role. condition_failed: it exists with another
  // keyspace or replication than `options` names.
  Status create_table(std::string name, const TableOptions& options = {});
  // Deletes the table and all its records. Needs the operator role. `timeout` is as in TableOptions.
  Status drop_table(std::string name, std::optional<Duration> timeout = {});

  // These four need a quorum table.
  // Gives a record the TTL `options.ttl` and a new version, without sending its value.
  Result<Written> touch(std::string table, Key key, const UpdateOptions& options);
  // An existing record keeps its expiry time; `options.ttl` applies only to a new one.
  Result<Written> put_keep_ttl(std::string table, Key key, std::string value, std::optional<Expect> expect = {},
                               const UpdateOptions& options = {});
  // Returns whether the key existed.
  Result<bool> remove_existing(std::string table, Key key, std::optional<Duration> timeout = {});
  // As increment(), but also returns the version and expiry time.
  Result<Counter> increment_counter(std::string table, Key key, int64_t by = 1, const UpdateOptions& options = {});

  void get_async(std::string table, Key key, const ReadOptions& options, Callback<Record> done);
  void scan_async(std::string table, const ScanOptions& options, Callback<Page> done);
  void page_async(std::string table, const ScanOptions& options, Callback<Page> done);
  void end_scan_async(std::string table, std::string cursor, Callback<std::monostate> done);
  void put_async(std::string table, Key key, std::string value, const WriteOptions& options, Callback<Version> done);
  void remove_async(std::string table, Key key, const WriteOptions& options, Callback<Version> done);
  void batch_async(std::string table, std::vector<Write> writes, const WriteOptions& options, Callback<Version> done);
  void cas_async(std::string table, Write write, Expect expect, const UpdateOptions& options, Callback<Version> done);
  void append_async(std::string table, Key key, std::string bytes, const UpdateOptions& options,
                    Callback<int64_t> done);
  void increment_async(std::string table, Key key, int64_t by, const UpdateOptions& options, Callback<int64_t> done);
  void get_many_async(std::string table, std::vector<Key> keys, const ReadOptions& options, Callback<Records> done);
  void count_async(std::string table, const ScanOptions& options, Callback<uint64_t> done);
  void write_many_async(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
                        std::function<void(BulkStatus)> done);
  void remove_range_async(std::string table, const KeyRange& range, const RemovePrefixOptions& options,
                          Callback<uint64_t> done);
  void remove_prefix_async(std::string table, Prefix prefix, const RemovePrefixOptions& options,
                           Callback<uint64_t> done);
  void batch_versions_async(std::string table, std::vector<Write> writes, const WriteOptions& options,
                            Callback<std::vector<Version>> done);
  void tables_async(std::optional<Duration> timeout, Callback<std::vector<Table>> done);
  void create_table_async(std::string name, const TableOptions& options, Callback<std::monostate> done);
  void drop_table_async(std::string name, std::optional<Duration> timeout, Callback<std::monostate> done);
  void touch_async(std::string table, Key key, const UpdateOptions& options, Callback<Written> done);
  void put_keep_ttl_async(std::string table, Key key, std::string value, std::optional<Expect> expect,
                          const UpdateOptions& options, Callback<Written> done);
  void remove_existing_async(std::string table, Key key, std::optional<Duration> timeout, Callback<bool> done);
  void increment_counter_async(std::string table, Key key, int64_t by, const UpdateOptions& options,
                               Callback<Counter> done);

  // Applies checks, and either writes or gets, atomically in any quorum tables. A failed check is not an Error: test
  // TxnResult::committed. A check or get after a write of its key is invalid.
  Result<TxnResult> txn(std::vector<TxnOp> ops, const TxnOptions& options = {});
  void txn_async(std::vector<TxnOp> ops, const TxnOptions& options, Callback<TxnResult> done);
  // As txn(), but also with gets beside writes, the results of increments, scans and stamps.
  Result<TxnResponse> execute(TxnRequest request, const TxnOptions& options = {});
  void execute_async(TxnRequest request, const TxnOptions& options, Callback<TxnResponse> done);
  // Runs `body` on this thread, and commits its writes if it succeeds. If something that it read has changed, runs it
  // again instead, even if it returned an error or threw. unavailable: conflicts lasted until the timeout.
  Status transact(const std::function<Status(Transaction&)>& body, const TxnOptions& options = {});
  // Calls `apply` on this thread for batches of a quorum table's changes, each in a transaction that also advances the
  // checkpoint. So each change takes effect exactly once, even with several instances; see cantle-guide(7).
  Status consume(std::string table, Checkpoint checkpoint,
                 const std::function<Status(Transaction&, const std::vector<Event>&)>& apply,
                 const ConsumeOptions& options = {});
  // The reserved key that holds the checkpoint named `key`. Get it to inspect the checkpoint, or remove it to make the
  // consumer start again.
  static Key checkpoint_key(const Key& key);

  // Needs a quorum table. condition_failed: another holder kept the lock for all of `options.wait`.
  Result<Lock> lock(std::string table, Key key, const LockOptions& options = {});
  void lock_async(std::string table, Key key, const LockOptions& options, Callback<Lock> done);

  // Does not block, but reports every later write of this client. Errors are reported by Watch::next().
  Watch watch(std::string table, const WatchOptions& options = {});

  // Reads the TLS files again, for new connections. A failure changes nothing.
  Status reload_tls();

 private:
  friend class Election;
  struct Impl;
  explicit Client(std::unique_ptr<Impl> impl);
  Duration timeout() const;
  template <class Items, class Convert>
  BulkStatus write_each(const std::string& table, Items& items, const WriteOptions& options, Convert convert) {
    auto item = std::begin(items);
    bool started = false;
    const auto next = [&]() -> std::optional<Write> {
      if (std::exchange(started, true)) ++item;
      return item != std::end(items) ? std::optional(convert(*item)) : std::nullopt;
    };
    return write_many(table, next, options);
  }
  std::unique_ptr<Impl> impl_;
};

}  // namespace v0
}  // namespace cantle
