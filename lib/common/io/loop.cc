#include "lib/common/io/loop.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <mutex>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/io/standard_descriptors.h"
#include "lib/common/io/timer.h"
#include "lib/common/io/tls.h"

namespace cantle::io {
namespace {

// Deferred functions may defer others; after so many rounds the sockets get their turn first.
constexpr int kDeferRounds = 16;
constexpr size_t kSpareFunctionsMax = 4096;  // a queue that grew beyond this is freed after use

using Functions = std::vector<std::function<void()>>;

// A peer that closes is an error of one write, never the end of the process: no program with a loop wants SIGPIPE.
// A thread that blocks the signal, as the client library's does, is safe already.
void ignore_broken_pipes() {
  sigset_t blocked;
  if (pthread_sigmask(SIG_BLOCK, nullptr, &blocked) == 0 && sigismember(&blocked, SIGPIPE) == 1) return;
  struct sigaction now {};
  if (sigaction(SIGPIPE, nullptr, &now) == 0 && now.sa_handler == SIG_DFL) signal(SIGPIPE, SIG_IGN);
}

// Returns 0 or an errno value. libuv aborts if it cannot create its process-wide signal pipe, so this first checks
// that there are enough free descriptors.
int init_loop(uv_loop_t& loop) {
  constexpr size_t kDescriptorsNeeded = 8;
  reserve_standard_descriptors();
  std::vector<int> probes;
  int error = 0;
  while (error == 0 && probes.size() < kDescriptorsNeeded) {
    const int fd = ::open("/", O_PATH | O_CLOEXEC);
    if (fd < 0) error = errno;
    if (fd >= 0) probes.push_back(fd);
  }
  for (const int fd : probes) ::close(fd);
  return error == EMFILE || error == ENFILE ? error : -uv_loop_init(&loop);
}

}  // namespace

struct Loop::Impl {
  uv_loop_t loop{};
  uv_prepare_t prepare{};
  uv_check_t check{};
  uv_idle_t idle{};
  uv_async_t async{};
  base::SystemClock clock;
  base::SystemRandom random;

  base::Instant now{};
  bool fresh = false;    // `now` was taken in this phase
  bool turning = false;  // inside uv_run
  bool settling = false;  // inside the settle() that follows a turn
  bool stop = false;
  bool watched = false;  // run_until() looks at its condition after each turn
  uint64_t turns = 0;

  std::mutex mutex;  // guards posted
  Functions posted;
  Functions deferred, next;
  Functions spare;  // empty; its memory goes to the next queue that is taken
  std::vector<Flushable*> unflushed;
  char read_buffer[kReadBuffer];
  std::vector<char> decrypt_buffer;
  std::optional<std::shared_ptr<Tls>> tls;
  std::map<std::string, std::shared_ptr<Tls>, std::less<>> cluster_tls;

  void turn(uv_run_mode mode);
  Functions take(Functions& queue) { return std::exchange(queue, std::move(spare)); }
  void run_batch(Functions batch);
  void run_posted();
  void run_deferred();
  void flush_outputs();
  void settle();  // everything that callbacks left behind, before the loop waits
  void settle_after_turn();
  void run_next();
  base::Instant refresh() {
    fresh = true;
    return now = std::max(now, clock.now());
  }
};

void Loop::Impl::run_batch(Functions batch) {
  for (auto& fn : batch) fn();
  batch.clear();
  if (batch.capacity() <= kSpareFunctionsMax) spare = std::move(batch);
}

void Loop::Impl::run_posted() {
  std::unique_lock lock(mutex);
  auto batch = take(posted);
  lock.unlock();
  run_batch(std::move(batch));
}

void Loop::Impl::run_deferred() {
  for (int round = 0; round < kDeferRounds && !deferred.empty(); ++round) run_batch(take(deferred));
}

void Loop::Impl::flush_outputs() {
  // flush() may close connections, which takes entries out of the list behind us: hence by index.
  for (size_t i = 0; i < unflushed.size(); ++i) {
    auto* what = std::exchange(unflushed[i], nullptr);
    if (!what) continue;
    what->flush_index_ = SIZE_MAX;
    what->flush();
  }
  unflushed.clear();
}

void Loop::Impl::settle() {
  const bool something = watched && (!deferred.empty() || !unflushed.empty());
  run_deferred();
  flush_outputs();
  run_deferred();
  if (deferred.empty() && next.empty() && unflushed.empty() && !something)
    uv_idle_stop(&idle);
  else
    uv_idle_start(&idle, [](uv_idle_t*) {});  // an idle handle keeps the loop from waiting
}

void Loop::Impl::settle_after_turn() {
  settling = true;
  settle();
  settling = false;
}

void Loop::Impl::run_next() {
  if (!next.empty()) run_batch(take(next));
}

void Loop::Impl::turn(uv_run_mode mode) {
  CHECK(!turning && !settling);  // a callback or a task must not run the loop
  turning = true;
  fresh = false;
  uv_run(&loop, mode);
  turning = false;
}

// Throws std::system_error if the process has too few free descriptors.
Loop::Loop() : impl_(std::make_unique<Impl>()) {
  auto& m = *impl_;
  ignore_broken_pipes();
  if (const int error = init_loop(m.loop); error != 0)
    throw std::system_error(error, std::generic_category(), "cannot create an event loop");
  m.loop.data = this;
  CHECK(uv_prepare_init(&m.loop, &m.prepare) == 0);
  CHECK(uv_check_init(&m.loop, &m.check) == 0);
  CHECK(uv_idle_init(&m.loop, &m.idle) == 0);
  CHECK(uv_async_init(&m.loop, &m.async, [](uv_async_t* h) { static_cast<Impl*>(h->data)->run_posted(); }) == 0);
  m.prepare.data = m.check.data = m.idle.data = m.async.data = &m;
  uv_prepare_start(&m.prepare, [](uv_prepare_t* h) {
    auto& self = *static_cast<Impl*>(h->data);
    self.settle();
    self.fresh = false;  // what comes next may come after a long wait
  });
  uv_check_start(&m.check, [](uv_check_t* h) {
    auto& self = *static_cast<Impl*>(h->data);
    ++self.turns;
    self.run_next();
    self.settle();
    self.fresh = false;
  });
  uv_unref(reinterpret_cast<uv_handle_t*>(&m.prepare));
  uv_unref(reinterpret_cast<uv_handle_t*>(&m.check));
  uv_unref(reinterpret_cast<uv_handle_t*>(&m.idle));
}

Loop::~Loop() {
  auto& m = *impl_;
  // What functions captured may own handles: those go first.
  m.deferred.clear();
  m.next.clear();
  m.posted.clear();
  m.unflushed.clear();
  for (auto* h : {reinterpret_cast<uv_handle_t*>(&m.prepare), reinterpret_cast<uv_handle_t*>(&m.check),
                  reinterpret_cast<uv_handle_t*>(&m.idle), reinterpret_cast<uv_handle_t*>(&m.async)})
    uv_close(h, nullptr);
  // A handle that is open here has an owner that outlives the loop: a bug, and it would wait for ever.
  uv_walk(
      &m.loop,
      [](uv_handle_t* h, void*) {
        if (uv_is_closing(h)) return;
        base::log(base::Level::panic, "loop-handle-left", {{"type", uv_handle_type_name(h->type)}});
        CHECK(uv_is_closing(h));
      },
      nullptr);
  while (uv_loop_close(&m.loop) == UV_EBUSY) uv_run(&m.loop, UV_RUN_DEFAULT);
}

void Loop::run() {
  while (!impl_->stop) impl_->turn(UV_RUN_DEFAULT);
  impl_->settle_after_turn();  // from version 1.45, libuv returns right after a timer that stops the loop
  impl_->stop = false;
}

void Loop::stop() {
  impl_->stop = true;
  uv_stop(&impl_->loop);
}

bool Loop::run_until(const std::function<bool()>& done, base::Instant deadline) {
  Timer alarm(*this, [] {});
  impl_->watched = true;
  bool reached = done();
  while (!reached) {
    const auto left = deadline - refresh_now();
    if (left <= base::Duration::zero()) break;
    alarm.start(left);
    impl_->turn(UV_RUN_ONCE);
    impl_->settle_after_turn();  // UV_RUN_ONCE runs timers last
    reached = done();
  }
  impl_->watched = false;
  return reached;
}

base::Instant Loop::now() {
  if (impl_->fresh && impl_->turning) [[likely]]
    return impl_->now;
  return impl_->refresh();
}

base::WallMs Loop::wall_ms() { return impl_->clock.wall_ms(); }
base::Instant Loop::refresh_now() { return impl_->refresh(); }
base::Random& Loop::random() { return impl_->random; }

void Loop::post(std::function<void()> fn) {
  bool first = false;
  {
    const std::lock_guard lock(impl_->mutex);
    first = impl_->posted.empty();
    impl_->posted.push_back(std::move(fn));
  }
  if (first) uv_async_send(&impl_->async);
}

void Loop::defer(std::function<void()> fn) { impl_->deferred.push_back(std::move(fn)); }
void Loop::next_turn(std::function<void()> fn) { impl_->next.push_back(std::move(fn)); }

uint64_t Loop::turns() const { return impl_->turns; }
uv_loop_s* Loop::raw() { return &impl_->loop; }
char* Loop::read_buffer() { return impl_->read_buffer; }

void Loop::set_tls(std::shared_ptr<Tls> tls) { impl_->tls = std::move(tls); }
// The default is read late, because some programs create their loop before they parse their flags.
const std::shared_ptr<Tls>& Loop::tls() const { return impl_->tls ? *impl_->tls : default_tls(); }

void Loop::set_tls_for(std::string_view cluster, std::shared_ptr<Tls> settings) {
  impl_->cluster_tls[std::string(cluster)] = std::move(settings);
}

const std::shared_ptr<Tls>& Loop::tls_for(std::string_view cluster) const {
  const auto found = impl_->cluster_tls.find(cluster);
  return found != impl_->cluster_tls.end() ? found->second : tls();
}

char* Loop::decrypt_buffer() {
  impl_->decrypt_buffer.resize(kDecryptBuffer);
  return impl_->decrypt_buffer.data();
}

void Loop::flush_soon(Flushable& what) {
  if (what.flush_index_ != SIZE_MAX) return;
  what.flush_index_ = impl_->unflushed.size();
  impl_->unflushed.push_back(&what);
}

void Loop::forget(Flushable& what) {
  if (what.flush_index_ == SIZE_MAX) return;
  impl_->unflushed[what.flush_index_] = nullptr;
  what.flush_index_ = SIZE_MAX;
}

}  // namespace cantle::io
