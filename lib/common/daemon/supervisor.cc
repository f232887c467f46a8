#include "lib/common/daemon/supervisor.h"

#include <absl/strings/str_replace.h>
#include <sys/prctl.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <utility>

#include "lib/common/base/heap.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"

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

}  // namespace

bool notify_manager(const std::string& message) { return sd_notify(0, message.c_str()) > 0; }

Supervisor::Supervisor(io::Loop& loop, Life life)
    : loop_(loop),
      life_(std::move(life)),
      term_(loop, SIGTERM, [this] { stop("SIGTERM"); }),
      interrupt_(loop, SIGINT, [this] { stop("SIGINT"); }),
      hangup_(loop, SIGHUP, [this] { reload(); }),
      status_timer_(loop, [this] { tell_status(); }),
      watchdog_(loop, [this] { feed_watchdog(); }),
      drain_timer_(loop, [this] { drained(false); }),
      heap_timer_(loop, [this] { release_heap_if_idle(); }) {
  if (base::can_release_heap()) heap_timer_.start(base::kHeapIdleTime, base::kHeapIdleTime);
  if (life_.status) status_timer_.start(kStatusEvery, kStatusEvery);
  if (const auto every = watchdog_interval(); every > base::Duration::zero()) watchdog_.start(every, every);
}

// A process that uses more than a tenth of a core would soon need the pages again.
void Supervisor::release_heap_if_idle() {
  const auto before = std::exchange(cpu_time_, std::clock());
  const bool idle = cpu_time_ - before < base::kHeapIdleTime.count() * CLOCKS_PER_SEC / 10;
  // The kernel would refill the released parts of huge pages. In a small heap, their speed is worth that.
  constexpr size_t kSmallHeapBytes = size_t{128} << 20;
  static const bool had_huge_pages = ::prctl(PR_GET_THP_DISABLE, 0L, 0L, 0L, 0L) == 0;
  if (had_huge_pages && base::heap_property("generic.heap_size") > kSmallHeapBytes)
    ::prctl(PR_SET_THP_DISABLE, idle ? 1L : 0L, 0L, 0L, 0L);
  if (idle) base::release_heap();
}

void Supervisor::ready() {
  if (is_ready_ || stopping_) return;
  is_ready_ = true;
  base::log(base::Level::notice, "ready", {{"name", life_.name}});
  notify_manager("READY=1");
  tell_status();
}

void Supervisor::stop(std::string_view why) {
  if (stopping_) {
    base::log(base::Level::warn, "stop-now", {{"name", life_.name}, {"why", why}});
    ended_ = true;
    return loop_.stop();
  }
  stopping_ = true;
  base::log(base::Level::notice, "stopping", {{"name", life_.name}, {"why", why}});
  notify_manager("STOPPING=1\nSTATUS=draining");
  if (!life_.drain) return drained(true);
  drain_timer_.start(life_.drain_limit);
  life_.drain([this] { drained(true); });
}

void Supervisor::drained(bool whole) {
  if (ended_) return;
  ended_ = true;
  drain_timer_.stop();
  base::log(whole ? base::Level::notice : base::Level::warn, whole ? "stopped" : "drain-cut-short",
            {{"name", life_.name}});
  loop_.stop();
}

void Supervisor::reload() {
  if (!life_.reload || stopping_) return;
  notify_manager("RELOADING=1");
  const auto status = life_.reload();
  if (status)
    base::log(base::Level::notice, "reloaded", {{"name", life_.name}});
  else
    base::log(base::Level::error, "reload-refused", {{"name", life_.name}, {"error", status.error().text}});
  if (is_ready_) notify_manager("READY=1");
}

void Supervisor::tell_status() {
  if (!life_.status || stopping_) return;
  auto now = absl::StrReplaceAll(life_.status(), {{"\n", " "}, {"\r", " "}});  // a STATUS is one line
  if (now == last_status_) return;
  last_status_ = std::move(now);
  notify_manager("STATUS=" + last_status_);
}

void Supervisor::feed_watchdog() {
  if (!life_.healthy || life_.healthy()) notify_manager("WATCHDOG=1");
}

void Supervisor::fail(base::Error error) {
  if (!error_) error_ = std::move(error);
  ended_ = true;
  loop_.stop();
}

base::Status Supervisor::run() {
  loop_.run();
  if (error_) return base::fail(std::move(*error_));
  return base::ok();
}

}  // namespace cantle::daemon
