// Host name resolution through getaddrinfo(3).
#pragma once

#include <sys/socket.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/io/address.h"
#include "lib/common/io/timer.h"

namespace cantle::io {

class Loop;

using Resolved = base::Result<std::vector<std::string>>;  // at least one IP address, IPv4 first; or unavailable

// Blocks: for startup only.
Resolved resolve_host(const std::string& host);
// `ip` must be numeric.
sockaddr_storage ip_socket_address(const std::string& ip, uint16_t port);
// The reverse. Empty unless the family is IPv4 or IPv6.
std::optional<Address> tcp_address(const sockaddr_storage& address);

constexpr size_t kLookupsMax = 256;  // names being resolved at once in a process

// Resolves a name on another thread and calls `done` from the loop, unless the Lookup is destroyed first.
//
// Every lookup asks the resolver. If that is slow or unreachable, the process's last answer for the name is used.
// Concurrent lookups of a name share one thread, so a retry after a timeout still gets a slow answer. libuv's pool is
// not used: two slow names would hold up all others, and a loop could not be destroyed until they were resolved.
class Lookup {
 public:
  Lookup(Loop& loop, std::string host, std::function<void(const Resolved&)> done);
  ~Lookup();
  Lookup(const Lookup&) = delete;
  Lookup& operator=(const Lookup&) = delete;

  static bool in_progress(const std::string& host);

 private:
  struct Pending;
  void post(const Resolved& result) const;

  Loop& loop_;
  const std::string host_;
  const std::shared_ptr<std::function<void(const Resolved&)>> done_;
  const std::shared_ptr<Pending> pending_;
  std::optional<Timer> fallback_;
};

}  // namespace cantle::io
