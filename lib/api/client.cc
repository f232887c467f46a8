#include "lib/api/cantle/client.h"

#include "lib/api/client_impl.h"
#include "lib/api/convert.h"
#include "lib/api/io_thread.h"
#include "lib/client/transport/connections.h"

namespace cantle {
inline namespace v0 {

struct Watch::Impl {
  ~Impl() {
    thread->post([watch = id](api::Session& session) { session.close_watch(watch); });
  }
  std::shared_ptr<api::IoThread> thread;
  uint64_t id = 0;
};

Watch::Watch(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Watch::Watch(Watch&&) noexcept = default;
Watch& Watch::operator=(Watch&&) noexcept = default;
Watch::~Watch() = default;

void Watch::next_async(Duration wait, Callback<Changes> done) {
  impl_->thread->next_changes(impl_->id, wait, std::move(done));
}

Result<Changes> Watch::next(Duration wait) {
  return impl_->thread->wait<Changes>([&](auto done) { next_async(wait, done); });
}

Client::Client(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Client::Client(Client&&) noexcept = default;

// Closes while impl_ is intact, because the last callbacks may still use this object.
Client::~Client() {
  if (impl_) impl_->thread->close();
}

Client& Client::operator=(Client&& other) noexcept {
  if (this == &other) return *this;
  if (impl_) impl_->thread->close();
  impl_ = std::move(other.impl_);
  return *this;
}

Result<Client> Client::connect(const ClientOptions& options) {
  const auto started = api::IoThread::open(options);
  if (!started) return started.error();
  auto impl = std::make_unique<Impl>();
  impl->timeout = options.timeout;
  const auto thread = impl->thread = started.value();
  Client result(std::move(impl));
  const auto status =
      thread->wait<std::monostate>([&](auto done) { thread->request<std::monostate>(done, &api::Session::connect); });
  if (!status) return status.error();
  return result;
}

Result<Client> Client::connect_stored(const ClientOptions& options) {
  auto result = connect(options);
  if (result)
    result->impl_->thread->post([](api::Session& session) { session.internal().connections().allow_stored_reads(); });
  return result;
}

Duration Client::timeout() const { return impl_->timeout; }

Status Client::reload_tls() { return impl_->thread->reload_tls(); }

struct Lock::Impl {
  Impl(std::shared_ptr<api::IoThread> io, uint64_t number, api::Grant granted, TxnOp condition)
      : thread(std::move(io)), id(number), grant(std::move(granted)), check(std::move(condition)) {}
  ~Impl() {
    if (thread->inherited()) return;
    grant.holder->forget_callback();
    thread->post([lock = id](api::Session& session) { session.locks().drop(lock); });
  }
  std::shared_ptr<api::IoThread> thread;
  uint64_t id;
  api::Grant grant;
  TxnOp check;
};

Lock::Lock(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Lock::Lock(Lock&&) noexcept = default;
Lock& Lock::operator=(Lock&&) noexcept = default;
Lock::~Lock() = default;

const Version& Lock::token() const { return impl_->grant.token; }

TxnOp Lock::check() const { return impl_->check; }

bool Lock::held() const {
  return impl_ && !impl_->thread->inherited() && base::SystemClock().now() < impl_->grant.held_until->load();
}

void Lock::release_async(Callback<std::monostate> done) {
  impl_->thread->request(std::move(done), [id = impl_->id](api::Session& session, Callback<std::monostate> reply) {
    session.locks().release(id, std::move(reply));
  });
}

Status Lock::release() {
  return impl_->thread->wait<std::monostate>([&](auto done) { release_async(done); });
}

void Client::lock_async(std::string table, Key key, const LockOptions& options, Callback<Lock> done) {
  const uint64_t id = ++impl_->last_lock;
  Callback<api::Grant> granted = [thread = impl_->thread, id, table, key,
                                  done = std::move(done)](const Result<api::Grant>& grant) {
    Result<Lock> lock = grant ? Result<Lock>(Lock(std::make_unique<Lock::Impl>(
                                    thread, id, grant.value(), TxnOp::check(table, key, Expect::value(grant->value)))))
                              : Result<Lock>(grant.error());
    if (done) done(std::move(lock));
  };
  impl_->thread->request(std::move(granted), &api::Session::lock, nullptr, id, std::move(table), std::move(key),
                         options, api::LockKind::lock);
}

Result<Lock> Client::lock(std::string table, Key key, const LockOptions& options) {
  return impl_->thread->wait<Lock>([&](auto done) { lock_async(std::move(table), std::move(key), options, done); });
}

Watch Client::watch(std::string table, const WatchOptions& options) {
  auto impl = std::make_unique<Watch::Impl>();
  impl->thread = impl_->thread;
  impl->id = ++impl_->last_watch;
  impl->thread->post([id = impl->id, table = std::move(table), options](api::Session& session) {
    session.open_watch(id, table, options);
  });
  return Watch(std::move(impl));
}

void Client::get_async(std::string table, Key key, const ReadOptions& options, Callback<Record> done) {
  impl_->thread->request(std::move(done), &api::Session::get, std::move(table), std::move(key), options);
}

Result<Record> Client::get(std::string table, Key key, const ReadOptions& options) {
  return impl_->thread->wait<Record>([&](auto done) { get_async(std::move(table), std::move(key), options, done); });
}

void Client::scan_async(std::string table, const ScanOptions& options, Callback<Page> done) {
  impl_->thread->request(std::move(done), &api::Session::scan, std::move(table), options);
}

Result<Page> Client::scan(std::string table, const ScanOptions& options) {
  return impl_->thread->wait<Page>([&](auto done) { scan_async(std::move(table), options, done); });
}

void Client::page_async(std::string table, const ScanOptions& options, Callback<Page> done) {
  impl_->thread->request(std::move(done), &api::Session::page, std::move(table), options);
}

Result<Page> Client::page(std::string table, const ScanOptions& options) {
  return impl_->thread->wait<Page>([&](auto done) { page_async(std::move(table), options, done); });
}

void Client::end_scan_async(std::string table, std::string cursor, Callback<std::monostate> done) {
  impl_->thread->request(std::move(done), &api::Session::end_scan, std::move(table), std::move(cursor));
}

Status Client::end_scan(std::string table, std::string cursor) {
  return impl_->thread->wait<std::monostate>(
      [&](auto done) { end_scan_async(std::move(table), std::move(cursor), done); });
}

void Client::put_async(std::string table, Key key, std::string value, const WriteOptions& options,
                       Callback<Version> done) {
  std::vector<Write> writes;
  writes.push_back({std::move(key), std::move(value)});
  batch_async(std::move(table), std::move(writes), options, std::move(done));
}

Result<Version> Client::put(std::string table, Key key, std::string value, const WriteOptions& options) {
  return impl_->thread->wait<Version>(
      [&](auto done) { put_async(std::move(table), std::move(key), std::move(value), options, done); });
}

void Client::remove_async(std::string table, Key key, const WriteOptions& options, Callback<Version> done) {
  batch_async(std::move(table), {Write{std::move(key), std::nullopt}}, options, std::move(done));
}

Result<Version> Client::remove(std::string table, Key key, const WriteOptions& options) {
  return impl_->thread->wait<Version>(
      [&](auto done) { remove_async(std::move(table), std::move(key), options, done); });
}

void Client::batch_async(std::string table, std::vector<Write> writes, const WriteOptions& options,
                         Callback<Version> done) {
  impl_->thread->request(std::move(done), &api::Session::batch, std::move(table), std::move(writes), options);
}

Result<Version> Client::batch(std::string table, std::vector<Write> writes, const WriteOptions& options) {
  return impl_->thread->wait<Version>(
      [&](auto done) { batch_async(std::move(table), std::move(writes), options, done); });
}

void Client::cas_async(std::string table, Write write, Expect expect, const UpdateOptions& options,
                       Callback<Version> done) {
  impl_->thread->request(std::move(done), &api::Session::cas, std::move(table), std::move(write), std::move(expect),
                         options);
}

Result<Version> Client::cas(std::string table, Write write, Expect expect, const UpdateOptions& options) {
  return impl_->thread->wait<Version>(
      [&](auto done) { cas_async(std::move(table), std::move(write), std::move(expect), options, done); });
}

void Client::append_async(std::string table, Key key, std::string bytes, const UpdateOptions& options,
                          Callback<int64_t> done) {
  impl_->thread->request(std::move(done), &api::Session::append, std::move(table), std::move(key), std::move(bytes),
                         options);
}

Result<int64_t> Client::append(std::string table, Key key, std::string bytes, const UpdateOptions& options) {
  return impl_->thread->wait<int64_t>(
      [&](auto done) { append_async(std::move(table), std::move(key), std::move(bytes), options, done); });
}

void Client::increment_async(std::string table, Key key, int64_t by, const UpdateOptions& options,
                             Callback<int64_t> done) {
  impl_->thread->request(std::move(done), &api::Session::increment, std::move(table), std::move(key), by, options);
}

Result<int64_t> Client::increment(std::string table, Key key, int64_t by, const UpdateOptions& options) {
  return impl_->thread->wait<int64_t>(
      [&](auto done) { increment_async(std::move(table), std::move(key), by, options, done); });
}

void Client::get_many_async(std::string table, std::vector<Key> keys, const ReadOptions& options,
                            Callback<Records> done) {
  impl_->thread->request(std::move(done), &api::Session::get_many, std::move(table), std::move(keys), options);
}

Result<Records> Client::get_many(std::string table, std::vector<Key> keys, const ReadOptions& options) {
  return impl_->thread->wait<Records>(
      [&](auto done) { get_many_async(std::move(table), std::move(keys), options, done); });
}

void Client::count_async(std::string table, const ScanOptions& options, Callback<uint64_t> done) {
  impl_->thread->request(std::move(done), &api::Session::count, std::move(table), options);
}

Result<uint64_t> Client::count(std::string table, const ScanOptions& options) {
  return impl_->thread->wait<uint64_t>([&](auto done) { count_async(std::move(table), options, done); });
}

void Client::batch_versions_async(std::string table, std::vector<Write> writes, const WriteOptions& options,
                                  Callback<std::vector<Version>> done) {
  impl_->thread->request(std::move(done), &api::Session::batch_versions, std::move(table), std::move(writes), options);
}

Result<std::vector<Version>> Client::batch_versions(std::string table, std::vector<Write> writes,
                                                    const WriteOptions& options) {
  return impl_->thread->wait<std::vector<Version>>(
      [&](auto done) { batch_versions_async(std::move(table), std::move(writes), options, done); });
}

void Client::tables_async(std::optional<Duration> timeout, Callback<std::vector<Table>> done) {
  impl_->thread->request(std::move(done), &api::Session::tables, timeout);
}

Result<std::vector<Table>> Client::tables(std::optional<Duration> timeout) {
  return impl_->thread->wait<std::vector<Table>>([&](auto done) { tables_async(timeout, done); });
}

void Client::create_table_async(std::string name, const TableOptions& options, Callback<std::monostate> done) {
  impl_->thread->request(std::move(done), &api::Session::create_table, std::move(name), options);
}

Status Client::create_table(std::string name, const TableOptions& options) {
  return impl_->thread->wait<std::monostate>([&](auto done) { create_table_async(std::move(name), options, done); });
}

void Client::drop_table_async(std::string name, std::optional<Duration> timeout, Callback<std::monostate> done) {
  impl_->thread->request(std::move(done), &api::Session::drop_table, std::move(name), timeout);
}

Status Client::drop_table(std::string name, std::optional<Duration> timeout) {
  return impl_->thread->wait<std::monostate>([&](auto done) { drop_table_async(std::move(name), timeout, done); });
}

void Client::touch_async(std::string table, Key key, const UpdateOptions& options, Callback<Written> done) {
  impl_->thread->request(std::move(done), &api::Session::touch, std::move(table), std::move(key), options);
}

Result<Written> Client::touch(std::string table, Key key, const UpdateOptions& options) {
  return impl_->thread->wait<Written>([&](auto done) { touch_async(std::move(table), std::move(key), options, done); });
}

void Client::put_keep_ttl_async(std::string table, Key key, std::string value, std::optional<Expect> expect,
                                const UpdateOptions& options, Callback<Written> done) {
  impl_->thread->request(std::move(done), &api::Session::put_keep_ttl, std::move(table), std::move(key),
                         std::move(value), std::move(expect), options);
}

Result<Written> Client::put_keep_ttl(std::string table, Key key, std::string value, std::optional<Expect> expect,
                                     const UpdateOptions& options) {
  return impl_->thread->wait<Written>([&](auto done) {
    put_keep_ttl_async(std::move(table), std::move(key), std::move(value), std::move(expect), options, done);
  });
}

void Client::remove_existing_async(std::string table, Key key, std::optional<Duration> timeout, Callback<bool> done) {
  impl_->thread->request(std::move(done), &api::Session::remove_existing, std::move(table), std::move(key), timeout);
}

Result<bool> Client::remove_existing(std::string table, Key key, std::optional<Duration> timeout) {
  return impl_->thread->wait<bool>(
      [&](auto done) { remove_existing_async(std::move(table), std::move(key), timeout, done); });
}

void Client::increment_counter_async(std::string table, Key key, int64_t by, const UpdateOptions& options,
                                     Callback<Counter> done) {
  impl_->thread->request(std::move(done), &api::Session::increment_counter, std::move(table), std::move(key), by,
                         options);
}

Result<Counter> Client::increment_counter(std::string table, Key key, int64_t by, const UpdateOptions& options) {
  return impl_->thread->wait<Counter>(
      [&](auto done) { increment_counter_async(std::move(table), std::move(key), by, options, done); });
}

void Client::txn_async(std::vector<TxnOp> ops, const TxnOptions& options, Callback<TxnResult> done) {
  impl_->thread->request(std::move(done), &api::Session::txn, std::move(ops), options);
}

Result<TxnResult> Client::txn(std::vector<TxnOp> ops, const TxnOptions& options) {
  return impl_->thread->wait<TxnResult>([&](auto done) { txn_async(std::move(ops), options, done); });
}

void Client::execute_async(TxnRequest request, const TxnOptions& options, Callback<TxnResponse> done) {
  impl_->thread->request(std::move(done), &api::Session::execute, std::move(request), options);
}

Result<TxnResponse> Client::execute(TxnRequest request, const TxnOptions& options) {
  return impl_->thread->wait<TxnResponse>([&](auto done) { execute_async(std::move(request), options, done); });
}

}  // namespace v0
}  // namespace cantle
