// Hedge: sends a read-only request to several servers in order, until a reply settles it.
//
// The next server is asked when a call has failed or has taken `delay`, so a slow or silent server costs little.
#pragma once

#include <functional>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/coord/timers.h"
#include "lib/common/io/task.h"

namespace cantle::client {

constexpr base::Duration kHedgeDelay = std::chrono::milliseconds(200);
// The time limit for a partition map, or a reply to a watch, that keeps arriving.
constexpr base::Duration kLargeReplyTimeout = std::chrono::seconds(60);

struct Hedge {
  using Reply = base::Result<std::string_view>;
  using Done = std::function<void(Reply)>;

  size_t servers = 0;
  base::Instant deadline{};  // no call but the first starts after it
  base::Duration delay = kHedgeDelay;
  std::function<void(size_t server, base::Duration time_left, Done)> ask{};
  // After it returns true, no function here is called again.
  std::function<bool(size_t server, const Reply&)> settles{};
  std::function<void()> exhausted{};  // every call has ended, and no reply settled the request
  // Optional. While a reply is arriving, another would only compete with it for the link.
  std::function<bool(size_t server)> receiving{};
};

// `timers` must outlive the calls' callbacks.
void run_hedged(coord::Timers& timers, Hedge hedge);
// The same as a task, which sets `exhausted` itself. Returns the server whose reply settled the request, and fails if
// none did. The functions may use the caller's variables, provided that `timers` is destroyed if the task is cancelled.
io::Task<size_t> ask_hedged(coord::Timers& timers, Hedge hedge);

}  // namespace cantle::client
