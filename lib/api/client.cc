#include "lib/api/cantle/client.h"

#include <atomic>

#include "lib/api/convert.h"
#include "lib/api/io_thread.h"
#include "lib/base/log.h"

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
  impl_->thread->request(std::move(done), [id = impl_->id, wait](api::Session& session, Callback<Changes> reply) {
    session.watch(id).next(wait, std::move(reply));
  });
}

Result<Changes> Watch::next(Duration wait) {
  return impl_->thread->wait<Changes>([&](auto done) { next_async(wait, done); });
}

struct Client::Impl {
  std::shared_ptr<api::IoThread> thread;
  io::TlsSettings tls_settings;
  std::shared_ptr<io::Tls> tls;
  std::atomic<uint64_t> last_watch = 0;
};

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
  base::set_log_level(base::Level::fatal);  // stderr belongs to the application
  if (options.max_pending == 0) return Error{ErrorCode::invalid, "max_pending must be at least 1"};
  auto addresses = client::parse_endpoints(options.endpoints);
  if (!addresses) return api::to_public(addresses.error());
  auto impl = std::make_unique<Impl>();
  impl->tls_settings = {.ca = options.tls.ca, .cert = options.tls.cert, .key = options.tls.key};
  const auto tls = io::Tls::load(impl->tls_settings);
  if (!tls) return api::to_public(tls.error());
  impl->tls = *tls;
  const auto thread = impl->thread = api::IoThread::start(std::move(*addresses), options, *tls);
  Client result(std::move(impl));
  const auto status =
      thread->wait<std::monostate>([&](auto done) { thread->request<std::monostate>(done, &api::Session::connect); });
  if (!status) return status.error();
  return result;
}

Status Client::reload_tls() {
  if (!impl_->tls) return Error{ErrorCode::invalid, "this client does not use TLS"};
  if (const auto status = impl_->tls->reload(impl_->tls_settings); !status) return api::to_public(status.error());
  return std::monostate();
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

}  // namespace v0
}  // namespace cantle
