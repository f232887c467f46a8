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
  impl_->thread->request(std::move(done), &api::Session::unlock, impl_->id);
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

// Defines both forms of a request. Client::NAME_async() runs api::Session::NAME() on the client's thread, and
// Client::NAME() waits for it. The macro's last arguments pass the parameters on.
#define CANTLE_REQUEST(Value, name, parameters, ...)                                        \
  void Client::name##_async(CANTLE_WITHOUT_PARENTHESES parameters, Callback<Value> done) {  \
    impl_->thread->request(std::move(done), &api::Session::name, __VA_ARGS__);              \
  }                                                                                         \
  Result<Value> Client::name parameters {                                                   \
    return impl_->thread->wait<Value>([&](auto done) { name##_async(__VA_ARGS__, done); }); \
  }
#define CANTLE_WITHOUT_PARENTHESES(...) __VA_ARGS__

CANTLE_REQUEST(Record, get, (std::string table, Key key, const ReadOptions& options), std::move(table), std::move(key),
               options);
CANTLE_REQUEST(Page, scan, (std::string table, const ScanOptions& options), std::move(table), options);
CANTLE_REQUEST(Page, page, (std::string table, const ScanOptions& options), std::move(table), options);
CANTLE_REQUEST(std::monostate, end_scan, (std::string table, std::string cursor), std::move(table), std::move(cursor));
CANTLE_REQUEST(Version, batch, (std::string table, std::vector<Write> writes, const WriteOptions& options),
               std::move(table), std::move(writes), options);
CANTLE_REQUEST(Version, cas, (std::string table, Write write, Expect expect, const UpdateOptions& options),
               std::move(table), std::move(write), std::move(expect), options);
CANTLE_REQUEST(int64_t, append, (std::string table, Key key, std::string bytes, const UpdateOptions& options),
               std::move(table), std::move(key), std::move(bytes), options);
CANTLE_REQUEST(int64_t, increment, (std::string table, Key key, int64_t by, const UpdateOptions& options),
               std::move(table), std::move(key), by, options);
CANTLE_REQUEST(Records, get_many, (std::string table, std::vector<Key> keys, const ReadOptions& options),
               std::move(table), std::move(keys), options);
CANTLE_REQUEST(uint64_t, count, (std::string table, const ScanOptions& options), std::move(table), options);
CANTLE_REQUEST(std::vector<Version>, batch_versions,
               (std::string table, std::vector<Write> writes, const WriteOptions& options), std::move(table),
               std::move(writes), options);
CANTLE_REQUEST(std::vector<Table>, tables, (std::optional<Duration> timeout), timeout);
CANTLE_REQUEST(std::monostate, create_table, (std::string name, const TableOptions& options), std::move(name), options);
CANTLE_REQUEST(std::monostate, drop_table, (std::string name, std::optional<Duration> timeout), std::move(name),
               timeout);
CANTLE_REQUEST(Written, touch, (std::string table, Key key, const UpdateOptions& options), std::move(table),
               std::move(key), options);
CANTLE_REQUEST(Written, put_keep_ttl,
               (std::string table, Key key, std::string value, std::optional<Expect> expect,
                const UpdateOptions& options),
               std::move(table), std::move(key), std::move(value), std::move(expect), options);
CANTLE_REQUEST(bool, remove_existing, (std::string table, Key key, std::optional<Duration> timeout), std::move(table),
               std::move(key), timeout);
CANTLE_REQUEST(Counter, increment_counter, (std::string table, Key key, int64_t by, const UpdateOptions& options),
               std::move(table), std::move(key), by, options);
CANTLE_REQUEST(TxnResult, txn, (std::vector<TxnOp> ops, const TxnOptions& options), std::move(ops), options);
CANTLE_REQUEST(TxnResponse, execute, (TxnRequest request, const TxnOptions& options), std::move(request), options);
CANTLE_REQUEST(uint64_t, remove_range, (std::string table, const KeyRange& range, const RemovePrefixOptions& options),
               std::move(table), range, options);

#undef CANTLE_REQUEST
#undef CANTLE_WITHOUT_PARENTHESES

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

void Client::remove_prefix_async(std::string table, Prefix prefix, const RemovePrefixOptions& options,
                                 Callback<uint64_t> done) {
  remove_range_async(std::move(table), {.prefix = std::move(prefix)}, options, std::move(done));
}

Result<uint64_t> Client::remove_prefix(std::string table, Prefix prefix, const RemovePrefixOptions& options) {
  return remove_range(std::move(table), {.prefix = std::move(prefix)}, options);
}

}  // namespace v0
}  // namespace cantle
