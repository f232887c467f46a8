// The limits and hooks of an HTTP server.
#pragma once

#include <cstddef>
#include <functional>

#include "lib/common/base/time.h"

namespace cantle::http {

struct Options {
  size_t connections_max = 1024;                           // further connections get 503
  size_t body_bytes_max = size_t{8} << 20;                 // of one request: 413
  size_t buffered_bytes_max = size_t{16} << 20;            // of all large request bodies in progress: 503
  base::Duration read_timeout = std::chrono::seconds(10);  // from the first to the last byte of a request: 408
  base::Duration idle_timeout = std::chrono::seconds(60);  // between requests, or while the client reads nothing
  // Called for each error response to a request that never reached the handler.
  std::function<void(int status, base::Duration elapsed)> on_rejected{};
  size_t unsent_bytes_max = size_t{256} << 20;  // of all connections: the most stalled ones are closed
};

}  // namespace cantle::http
