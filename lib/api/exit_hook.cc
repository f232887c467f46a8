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
