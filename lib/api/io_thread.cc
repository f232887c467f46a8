#include "lib/api/io_thread.h"

#include <csignal>

#include "lib/io/loop.h"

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

}  // namespace

std::shared_ptr<IoThread> IoThread::start(std::vector<io::Address> addresses, const ClientOptions& options,
                                          std::shared_ptr<io::Tls> tls) {
  auto self = std::make_shared<IoThread>();
  self->max_pending_ = options.max_pending;
  std::promise<void> promise;
  const auto started = promise.get_future();
  self->thread_ = std::thread([&, self, ready = std::move(promise)]() mutable {
    block_signals();
    current_thread = self.get();
    io::Loop loop;
    loop.set_tls(std::move(tls));
    Session session(loop, std::move(addresses), options);
    self->loop_ = &loop;
    self->session_ = &session;
    ready.set_value();
    loop.run();
  });
  started.wait();
  return self;
}

bool IoThread::is_current() const { return current_thread == this; }

void IoThread::close() {
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    ++pending_;
    loop_->post([this] {
      session_->close_watches();
      release();
    });
  }
  is_current() ? thread_.detach() : thread_.join();
}

void IoThread::post(Task task) {
  const std::lock_guard lock(mutex_);
  if (!closed_) loop_->post([this, task = std::move(task)] { task(*session_); });
}

std::optional<Error> IoThread::admit(Task task) {
  const std::lock_guard lock(mutex_);
  if (closed_) return Error{ErrorCode::cancelled, "the client is closed"};
  if (pending_ >= max_pending_)
    return Error{ErrorCode::overloaded, "too many pending requests (limit " + std::to_string(max_pending_) +
                                            "); wait for some to finish, or raise max_pending"};
  ++pending_;
  loop_->post([this, task = std::move(task)] { task(*session_); });
  return std::nullopt;
}

void IoThread::release() {
  const std::lock_guard lock(mutex_);
  if (--pending_ == 0 && closed_) loop_->stop();
}

}  // namespace cantle::api
