// Supervisor: the life of a daemon once its parts stand: readiness, signals, drain, the watchdog.
//
//   daemon::Supervisor life(loop, {
//       .name = "partd p1",
//       .drain = [&](auto done) { server.drain(25s, done); },
//       .reload = [&] { return service.reload(); },
//       .status = [&] { return service.status_line(); },
//       .healthy = [&] { return engine.progressing(); }});
//   service.start([&] { life.ready(); }, [&](base::Error e) { life.fail(e); });
//   TRY(life.run());                         // until SIGTERM, SIGINT or fail()
//
// SIGTERM and SIGINT drain: STOPPING, drain(done), at most drain_limit; a second one ends at once.
// SIGHUP: RELOADING, reload(), READY again. WATCHDOG every WATCHDOG_USEC/4, only while the loop turns and
// healthy() says so. STATUS once a second where it changed.
// Threads: the loop's.
#pragma once

#include <ctime>
#include <functional>
#include <optional>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/io/signal.h"
#include "lib/common/io/timer.h"

namespace cantle::daemon {

constexpr base::Duration kDrainLimit = std::chrono::seconds(30);

struct Life {
  std::string name = {};
  std::function<void(std::function<void()> done)> drain = {};  // null: stops at once
  std::function<base::Status()> reload = {};                   // null: SIGHUP is ignored
  std::function<std::string()> status = {};                    // one line
  std::function<bool()> healthy = {};                          // null: yes
  base::Duration drain_limit = kDrainLimit;
};

class Supervisor {
 public:
  Supervisor(io::Loop& loop, Life life);
  Supervisor(const Supervisor&) = delete;
  Supervisor& operator=(const Supervisor&) = delete;

  void ready();                  // serving: READY=1; more calls do nothing
  void fail(base::Error error);  // run() returns it; nothing is drained
  void stop(std::string_view why = "asked to");  // as SIGTERM
  bool stopping() const { return stopping_; }
  base::Status run();

 private:
  void drained(bool whole);
  void reload();
  void tell_status();
  void feed_watchdog();
  void release_heap_if_idle();

  io::Loop& loop_;
  Life life_;
  io::Signal term_, interrupt_, hangup_;
  io::Timer status_timer_, watchdog_, drain_timer_, heap_timer_;
  std::clock_t cpu_time_ = 0;
  bool is_ready_ = false, stopping_ = false, ended_ = false;
  std::optional<base::Error> error_;
  std::string last_status_;
};

// One datagram to $NOTIFY_SOCKET: "READY=1\nSTATUS=…". False: nobody to tell.
bool notify_manager(const std::string& message);

}  // namespace cantle::daemon
