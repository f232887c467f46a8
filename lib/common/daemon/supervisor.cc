#include "lib/common/daemon/supervisor.h"

#include <sys/prctl.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <optional>
#include <utility>

#include "lib/common/base/heap.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/signal.h"
#include "lib/common/io/timer.h"

namespace cantle::daemon {
namespace {

constexpr base::Duration kStatusEvery = std::chrono::seconds(1);

// How often the service manager wants to hear of us; zero: not at all.
base::Duration watchdog_interval() {
  uint64_t usec = 0;
  if (sd_watchdog_enabled(0, &usec) <= 0) return base::Duration::zero();
  // Not a half: one failed health check would then use up the whole timeout.
  return std::chrono::microseconds(usec) / 4;
}

// A STATUS is one line.
std::string one_line(std::string text) {
  for (auto& c : text)
    if (c == '\n' || c == '\r') c = ' ';
  return text;
}

}  // namespace

bool notify_manager(const std::string& message) { return sd_notify(0, message.c_str()) > 0; }

struct Supervisor::Core {
  Core(io::Loop& l, Life h)
      : loop(l),
        life(std::move(h)),
        term(l, SIGTERM, [this] { stop("SIGTERM"); }),
        interrupt(l, SIGINT, [this] { stop("SIGINT"); }),
        hangup(l, SIGHUP, [this] { reload(); }),
        status_timer(l, [this] { tell_status(); }),
        watchdog(l, [this] { feed_watchdog(); }),
        drain_timer(l, [this] { drained(false); }),
        heap_timer(l, [this] { release_heap_if_idle(); }) {
    if (base::can_release_heap()) heap_timer.start(base::kHeapIdleTime, base::kHeapIdleTime);
    if (life.status) status_timer.start(kStatusEvery, kStatusEvery);
    if (const auto every = watchdog_interval(); every > base::Duration::zero()) watchdog.start(every, every);
  }

  void ready();
  void stop(std::string_view why);
  void drained(bool whole);
  void reload();
  void tell_status();
  void feed_watchdog();
  void release_heap_if_idle();

  io::Loop& loop;
  Life life;
  io::Signal term, interrupt, hangup;
  io::Timer status_timer, watchdog, drain_timer, heap_timer;
  std::clock_t cpu_time = 0;
  bool is_ready = false, stopping = false, ended = false;
  std::optional<base::Error> error;
  std::string last_status;
};

// A process that uses more than a tenth of a core would soon need the pages again.
void Supervisor::Core::release_heap_if_idle() {
  const auto before = std::exchange(cpu_time, std::clock());
  const bool idle = cpu_time - before < base::kHeapIdleTime.count() * CLOCKS_PER_SEC / 10;
  // The kernel would refill the released parts of huge pages. In a small heap, their speed is worth that.
  constexpr size_t kSmallHeapBytes = size_t{128} << 20;
  static const bool had_huge_pages = ::prctl(PR_GET_THP_DISABLE, 0L, 0L, 0L, 0L) == 0;
  if (had_huge_pages && base::heap_property("generic.heap_size") > kSmallHeapBytes)
    ::prctl(PR_SET_THP_DISABLE, idle ? 1L : 0L, 0L, 0L, 0L);
  if (idle) base::release_heap();
}

void Supervisor::Core::ready() {
  if (is_ready || stopping) return;
  is_ready = true;
  base::log(base::Level::notice, "ready", {{"name", life.name}});
  notify_manager("READY=1");
  tell_status();
}

void Supervisor::Core::stop(std::string_view why) {
  if (stopping) {
    base::log(base::Level::warn, "stop-now", {{"name", life.name}, {"why", why}});
    ended = true;
    return loop.stop();
  }
  stopping = true;
  base::log(base::Level::notice, "stopping", {{"name", life.name}, {"why", why}});
  notify_manager("STOPPING=1\nSTATUS=draining");
  if (!life.drain) return drained(true);
  drain_timer.start(life.drain_limit);
  life.drain([this] { drained(true); });
}

void Supervisor::Core::drained(bool whole) {
  if (ended) return;
  ended = true;
  drain_timer.stop();
  base::log(whole ? base::Level::notice : base::Level::warn, whole ? "stopped" : "drain-cut-short",
            {{"name", life.name}});
  loop.stop();
}

void Supervisor::Core::reload() {
  if (!life.reload || stopping) return;
  notify_manager("RELOADING=1");
  const auto status = life.reload();
  if (status)
    base::log(base::Level::notice, "reloaded", {{"name", life.name}});
  else
    base::log(base::Level::error, "reload-refused", {{"name", life.name}, {"error", status.error().text}});
  if (is_ready) notify_manager("READY=1");
}

void Supervisor::Core::tell_status() {
  if (!life.status || stopping) return;
  auto now = one_line(life.status());
  if (now == last_status) return;
  last_status = std::move(now);
  notify_manager("STATUS=" + last_status);
}

void Supervisor::Core::feed_watchdog() {
  if (!life.healthy || life.healthy()) notify_manager("WATCHDOG=1");
}

Supervisor::Supervisor(io::Loop& loop, Life life) : core_(std::make_unique<Core>(loop, std::move(life))) {}
Supervisor::~Supervisor() = default;

void Supervisor::ready() { core_->ready(); }
void Supervisor::stop() { core_->stop("asked to"); }
bool Supervisor::stopping() const { return core_->stopping; }

void Supervisor::fail(base::Error error) {
  if (!core_->error) core_->error = std::move(error);
  core_->ended = true;
  core_->loop.stop();
}

base::Status Supervisor::run() {
  core_->loop.run();
  if (core_->error) return base::fail(std::move(*core_->error));
  return base::ok();
}

}  // namespace cantle::daemon
