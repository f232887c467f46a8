#include "lib/api/exit_hook.h"

#include <openssl/ssl.h>
#include <pthread.h>

#include <cstdlib>
#include <mutex>
#include <utility>
#include <vector>

#include "lib/api/io_thread.h"

namespace cantle::api {
namespace {

constexpr auto kSuspendTimeout = std::chrono::seconds(1);

struct ExitList {
  std::mutex mutex;
  std::vector<std::weak_ptr<IoThread>> threads;
  bool installed = false, exiting = false;
  std::promise<void>* forked = nullptr;  // during a fork; a child must not touch it
};

ExitList& exit_list();

// A child would inherit any lock of OpenSSL that one of these threads holds, and wait for it forever.
void before_fork() {
  auto& list = exit_list();
  list.mutex.lock();
  list.forked = new std::promise<void>;
  const auto resume = list.forked->get_future().share();
  std::vector<std::future<void>> suspended;
  for (const auto& weak : list.threads)
    if (const auto thread = weak.lock()) suspended.push_back(thread->suspend(resume));
  const auto deadline = std::chrono::steady_clock::now() + kSuspendTimeout;
  for (const auto& thread : suspended) thread.wait_until(deadline);
}

void after_fork_in_parent() {
  auto& list = exit_list();
  list.forked->set_value();
  delete std::exchange(list.forked, nullptr);
  list.mutex.unlock();
}

// Never destroyed: the application's destructors may use it.
ExitList& exit_list() {
  static auto* const list = [] {
    auto* created = new ExitList;
    pthread_atfork(before_fork, after_fork_in_parent, [] { exit_list().mutex.unlock(); });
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

}  // namespace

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

}  // namespace cantle::api
