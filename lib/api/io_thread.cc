#include "lib/api/io_thread.h"

#include <openssl/crypto.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <strings.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <system_error>
#include <utility>
#include <vector>

#include "lib/api/convert.h"
#include "lib/api/libuv_pipe.h"
#include "lib/client/transport/connections.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/network_policy.h"

namespace cantle::api {
namespace {

thread_local const IoThread* current_thread = nullptr;

// The application's signals belong to its own threads.
void block_signals() {
  sigset_t signals;
  sigfillset(&signals);
  for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL}) sigdelset(&signals, fault);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

io::TlsSettings tls_settings(const ClientOptions& options) {
  return {.ca = options.tls.ca, .cert = options.tls.cert, .key = options.tls.key};
}

// A value that is not recognized turns the check on, which is the safe mistake.
bool owner_only_in_environment() {
  const char* value = std::getenv("CANTLE_OWNER_ONLY");
  const auto is_value = [value](const char* word) { return ::strcasecmp(value, word) == 0; };
  return value != nullptr && std::ranges::none_of(std::array{"", "0", "false", "no", "off"}, is_value);
}

Error out_of_resources(const std::system_error& error) {
  return {ErrorCode::overloaded,
          std::string(error.what()) + "; check the process's limits on open files, threads and memory"};
}

// The clients that use TLS. They are closed at exit, before OpenSSL's own exit handler frees the state that their
// threads use. Exit handlers run in reverse order of registration, so a global client would otherwise be closed too
// late.
struct ExitList {
  std::mutex mutex;
  std::vector<std::weak_ptr<IoThread>> threads;
  bool installed = false, exiting = false;
};

// Never destroyed: the application's destructors may use it.
ExitList& exit_list() {
  static auto* const list = [] {
    auto* created = new ExitList;
    const auto unlock = [] { exit_list().mutex.unlock(); };
    pthread_atfork([] { exit_list().mutex.lock(); }, unlock, unlock);
    return created;
  }();
  return *list;
}

void close_listed_threads() {
  auto& list = exit_list();
  std::unique_lock lock(list.mutex);
  list.exiting = true;
  const auto threads = std::exchange(list.threads, {});
  lock.unlock();
  for (const auto& weak : threads)
    if (const auto thread = weak.lock()) thread->close();
}

// Initializes OpenSSL and registers the handler. False if that fails or the handler has already run.
bool install_exit_hook() {
  auto& list = exit_list();
  const std::lock_guard lock(list.mutex);
  if (!list.installed) list.installed = OPENSSL_init_ssl(0, nullptr) == 1 && std::atexit(close_listed_threads) == 0;
  return list.installed && !list.exiting;
}

void close_at_exit(const std::shared_ptr<IoThread>& thread) {
  auto& list = exit_list();
  const std::lock_guard lock(list.mutex);
  std::erase_if(list.threads, [](const auto& weak) { return weak.expired(); });
  list.threads.push_back(thread);
}

}  // namespace

Error forked_error() {
  return {ErrorCode::cancelled, "the client belongs to the parent process; connect again after fork"};
}

Result<std::shared_ptr<IoThread>> IoThread::open(const ClientOptions& options) {
  base::set_log_level(base::Level::fatal);
  io::network_policy().owner_only = owner_only_in_environment();
  if (options.max_pending == 0) return Error{ErrorCode::invalid, "max_pending must be at least 1"};
  auto addresses = client::parse_endpoints(options.endpoints);
  if (!addresses) return to_public(addresses.error());
  const bool secure = !options.tls.ca.empty();
  if (secure && !install_exit_hook())
    return Error{ErrorCode::cancelled, "cannot use TLS: the process is exiting, or OpenSSL cannot be initialized"};
  auto tls = [&] {
    const ForkGuard guard;
    return io::Tls::load(tls_settings(options));
  }();
  if (!tls) return to_public(tls.error());
  auto self = launch(std::move(*addresses), options, std::move(*tls));
  if (self && secure) close_at_exit(self.value());
  return self;
}

Result<std::shared_ptr<IoThread>> IoThread::launch(std::vector<io::Address> addresses, const ClientOptions& options,
                                                   std::shared_ptr<io::Tls> tls) {
  auto self = std::make_shared<IoThread>();
  self->max_pending_ = options.max_pending;
  self->tls_settings_ = tls_settings(options);
  self->tls_ = std::move(tls);
  std::promise<Status> ready;
  std::promise<void> end;
  auto started = ready.get_future();
  self->ended_ = end.get_future();
  try {
    self->thread_ = std::thread([&, self, ready = std::move(ready), end = std::move(end)]() mutable {
      ForkGuard guard;
      self->run(std::move(addresses), options, std::move(ready), guard);
      if (!self->tls_settings_.ca.empty()) OPENSSL_thread_stop();
      self->report_end();
      end.set_value();
    });
  } catch (const std::system_error& error) {
    return out_of_resources(std::system_error(error.code(), "cannot start a thread"));
  }
  if (const auto status = started.get(); !status) {
    self->thread_.join();
    return status.error();
  }
  return self;
}

void IoThread::run(std::vector<io::Address> addresses, const ClientOptions& options, std::promise<Status> started,
                   ForkGuard& guard) {
  block_signals();
  current_thread = this;
  std::optional<io::Loop> loop;
  try {
    guard_libuv_pipe();
    loop.emplace();
  } catch (const std::system_error& error) {
    return started.set_value(out_of_resources(error));
  }
  loop->set_tls(tls_);
  Session session(*loop, std::move(addresses), options);
  loop_ = &*loop;
  session_ = &session;
  started.set_value(std::monostate());
  guard.set_interrupt([&] { loop->post([&] { guard.yield(); }); });
  loop->run();
  guard.set_interrupt(nullptr);
}

bool IoThread::is_current() const { return current_thread == this; }

// Only the first caller gets the thread.
std::thread IoThread::begin_close() {
  const std::lock_guard lock(mutex_);
  if (std::exchange(closed_, true)) return {};
  tls_.reset();
  ++pending_;
  loop_->post([this] {
    session_->cancel_waits();
    release(false);
  });
  return std::move(thread_);
}

void IoThread::close() {
  if (inherited()) return;
  if (auto thread = begin_close(); thread.joinable()) is_current() ? thread.detach() : thread.join();
  if (!is_current()) ended_.wait();
}

void IoThread::close_async(std::function<void()> ended) {
  if (!inherited()) {
    if (auto thread = begin_close(); thread.joinable()) thread.detach();
    const std::lock_guard lock(mutex_);
    if (ended && !finished_) return on_end_.push_back(std::move(ended));
  }
  if (ended) ended();
}

void IoThread::report_end() {
  std::unique_lock lock(mutex_);
  finished_ = true;
  lock.unlock();
  for (const auto& ended : std::exchange(on_end_, {})) ended();
}

Status IoThread::reload_tls() {
  if (inherited()) return forked_error();
  if (tls_settings_.ca.empty()) return Error{ErrorCode::invalid, "this client does not use TLS"};
  const ForkGuard guard;
  std::unique_lock lock(mutex_);
  const auto tls = tls_;
  lock.unlock();
  if (!tls) return Error{ErrorCode::cancelled, "the client is closed"};
  if (const auto status = tls->reload(tls_settings_); !status) return to_public(status.error());
  return std::monostate();
}

void IoThread::post(Task task) {
  if (inherited()) return;
  const std::lock_guard lock(mutex_);
  if (!closed_) loop_->post([this, task = std::move(task)] { task(*session_); });
}

void IoThread::next_changes(uint64_t watch, Duration wait, Callback<Changes> done) {
  request_unlimited(std::move(done), [watch, wait](Session& session, Callback<Changes> reply) {
    session.watch(watch).next(wait, std::move(reply));
  });
}

std::optional<Error> IoThread::admit(bool limited, Task task) {
  if (inherited()) return forked_error();
  const std::lock_guard lock(mutex_);
  if (closed_) return Error{ErrorCode::cancelled, "the client is closed"};
  if (limited && limited_ >= max_pending_)
    return Error{ErrorCode::overloaded, "too many pending requests (limit " + std::to_string(max_pending_) +
                                            "); wait for some to finish, or raise max_pending"};
  ++pending_;
  if (limited) ++limited_;
  loop_->post(client::Cancellation::carry([this, task = std::move(task)] { task(*session_); }));
  return std::nullopt;
}

void IoThread::release(bool limited) {
  const std::lock_guard lock(mutex_);
  if (limited) --limited_;
  if (--pending_ == 0 && closed_) loop_->post([this] { session_->release_all([this] { loop_->stop(); }); });
}

}  // namespace cantle::api
