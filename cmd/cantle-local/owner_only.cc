// Gives ZooKeeper the effect of --owner-only. cantle-local preloads this library into the JVM.
//
// ACLs would not do: they leave the quorum and election ports open, and clients without credentials must be able to
// read the znodes with addresses and table names.
#include <sys/syscall.h>

#include <cerrno>
#include <cstdlib>

#include "lib/common/io/socket_owner.h"

namespace {

using namespace cantle::io;

// A member with a lower ID asks for a connection by sending its ID to the election port and closing at once, so its
// owner may be unknown by the time of accept(). Such a caller can read nothing, and this port changes no data.
bool is_election_port(int fd) {
  const char* port = std::getenv("ELECTION_PORT");
  sockaddr_in6 own{};  // the port has the same offset in both families
  socklen_t size = sizeof own;
  return port != nullptr && ::getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size) == 0 &&
         ntohs(own.sin6_port) == std::strtol(port, nullptr, 10);
}

}  // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names
extern "C" int accept4(int listener, sockaddr* address, socklen_t* size, int flags) {
  for (;;) {
    const auto fd = static_cast<int>(::syscall(SYS_accept4, listener, address, size, flags));
    if (fd < 0) return fd;
    const auto user = connection_owner(fd);
    if (user ? is_self_or_root(*user) : is_election_port(fd)) return fd;
    ::close(fd);
  }
}

extern "C" int accept(int listener, sockaddr* address, socklen_t* size) { return accept4(listener, address, size, 0); }

// Another user can take the port of a member that is down.
extern "C" int connect(int fd, const sockaddr* address, socklen_t size) {
  sockaddr_storage target{};
  if (address != nullptr && size <= sizeof target) std::memcpy(&target, address, size);
  const bool is_ip = target.ss_family == AF_INET || target.ss_family == AF_INET6;
  if (const auto user = is_ip ? socket_owner(target, nullptr) : std::nullopt; user && !is_self_or_root(*user)) {
    errno = ECONNREFUSED;
    return -1;
  }
  return static_cast<int>(::syscall(SYS_connect, fd, address, size));
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
