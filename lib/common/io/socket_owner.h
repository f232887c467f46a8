// Finds the user who owns a TCP socket on this machine, with sock_diag(7): the counterpart of SO_PEERCRED for loopback.
// It needs only the C library, because cantle-local also loads it into ZooKeeper's JVM.
#pragma once

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>
#include <optional>

namespace cantle::io {

// Root can read this user's files and memory anyway.
inline bool is_self_or_root(uid_t user) { return user == 0 || user == ::geteuid(); }

// The socket at `local` that is connected to `remote`, or that listens there if `remote` is null.
inline std::optional<inet_diag_msg> find_socket(const sockaddr_storage& local, const sockaddr_storage* remote) {
  constexpr uint8_t kListenState = 10;
  const auto copy = [](const sockaddr_storage& from, __be32* ip, __be16& port) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(from);
    const auto& v6 = reinterpret_cast<const sockaddr_in6&>(from);
    port = from.ss_family == AF_INET ? v4.sin_port : v6.sin6_port;
    from.ss_family == AF_INET ? std::memcpy(ip, &v4.sin_addr, sizeof v4.sin_addr)
                              : std::memcpy(ip, &v6.sin6_addr, sizeof v6.sin6_addr);
  };
  struct {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{};
  request.header = {sizeof request, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0};
  request.body.sdiag_family = static_cast<uint8_t>(local.ss_family);
  request.body.sdiag_protocol = IPPROTO_TCP;
  request.body.idiag_states = ~0U;
  auto& id = request.body.id;
  id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  auto anywhere = local;  // the kernel looks for an IPv4 socket only if both addresses are mapped IPv4 addresses
  reinterpret_cast<sockaddr_in&>(anywhere).sin_port = 0;
  copy(local, id.idiag_src, id.idiag_sport);
  copy(remote != nullptr ? *remote : anywhere, id.idiag_dst, id.idiag_dport);

  struct {
    nlmsghdr header;
    inet_diag_msg body;
  } reply{};
  const int fd = ::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (fd < 0) return std::nullopt;
  // The kernel queues its reply before send() returns.
  const bool answered = ::send(fd, &request, sizeof request, 0) == sizeof request &&
                        ::recv(fd, &reply, sizeof reply, MSG_DONTWAIT) == sizeof reply;
  ::close(fd);
  if (!answered || reply.header.nlmsg_type != SOCK_DIAG_BY_FAMILY) return std::nullopt;
  // A lookup of a connection falls back to a listener on the same port.
  if ((reply.body.idiag_state == kListenState) != (remote == nullptr)) return std::nullopt;
  return reply.body;
}

// Its owner. Nothing if there is no such socket, or if it has been closed, because it can then appear to be root's.
inline std::optional<uid_t> socket_owner(const sockaddr_storage& local, const sockaddr_storage* remote) {
  const auto found = find_socket(local, remote);
  return found && found->idiag_inode != 0 ? std::optional<uid_t>(found->idiag_uid) : std::nullopt;
}

// The user at the other end of an accepted TCP or Unix connection.
inline std::optional<uid_t> connection_owner(int fd) {
  sockaddr_storage own{}, other{};
  socklen_t size = sizeof own;
  if (::getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size) != 0) return std::nullopt;
  if (own.ss_family == AF_UNIX) {
    ucred who{};
    size = sizeof who;
    return ::getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &who, &size) == 0 ? std::optional(who.uid) : std::nullopt;
  }
  size = sizeof other;
  if (::getpeername(fd, reinterpret_cast<sockaddr*>(&other), &size) != 0) return std::nullopt;
  return socket_owner(other, &own);
}

}  // namespace cantle::io
