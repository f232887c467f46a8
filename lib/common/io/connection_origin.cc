#include "lib/common/io/connection_origin.h"

#include <linux/filter.h>
#include <netinet/tcp.h>

#include <array>
#include <cstddef>
#include <cstdint>

#include "lib/common/base/fd.h"
#include "lib/common/io/address.h"
#include "lib/common/io/resolver.h"
#include "lib/common/io/socket_owner.h"

namespace cantle::io {
namespace {

sockaddr* as_sockaddr(sockaddr_storage& address) { return reinterpret_cast<sockaddr*>(&address); }

bool read_name(int (*get)(int, sockaddr*, socklen_t*), int fd, sockaddr_storage& name) {
  socklen_t size = sizeof name;
  return get(fd, as_sockaddr(name), &size) == 0;
}

// Closes a connection that does not belong to root, and checks whom the kernel then reports as its owner.
bool kernel_keeps_owner_after_close() {
  const uid_t user = ::geteuid() != 0 ? ::geteuid() : 1;
  const base::Fd listener(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  base::Fd client(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (listener.get() < 0 || client.get() < 0) return false;
  auto to = ip_socket_address("127.0.0.1", 0);
  sockaddr_storage from{};
  if (::bind(listener.get(), as_sockaddr(to), sizeof to) != 0 || ::listen(listener.get(), 1) != 0) return false;
  hold_fins(listener.get());
  if (user != ::geteuid() && ::fchown(client.get(), user, ::getegid()) != 0) return false;
  // After data, the kernel delays its acknowledgement of the FIN.
  if (!read_name(::getsockname, listener.get(), to) || ::connect(client.get(), as_sockaddr(to), sizeof to) != 0 ||
      !read_name(::getsockname, client.get(), from) || ::send(client.get(), "x", 1, MSG_NOSIGNAL) != 1)
    return false;
  client.reset();
  const auto closed = find_socket(from, &to);
  return closed && closed->idiag_uid == user;
}

std::optional<uid_t> owner_of(const inet_diag_msg& client) {
  if (client.idiag_inode != 0) return client.idiag_uid;
  if (client.idiag_state != TCP_FIN_WAIT1) return std::nullopt;
  if (client.idiag_uid != 0) return client.idiag_uid;
  static const bool is_really_root = kernel_keeps_owner_after_close();
  return is_really_root ? std::optional<uid_t>(0) : std::nullopt;
}

}  // namespace

ConnectionOrigin connection_origin(int connection) {
  sockaddr_storage own{}, other{};
  if (!read_name(::getsockname, connection, own)) return {};
  if (own.ss_family == AF_UNIX) return {.user = connection_owner(connection)};
  if (!read_name(::getpeername, connection, other)) return {};
  if (const auto client = find_socket(other, &own)) return {.user = owner_of(*client)};
  const auto from = tcp_address(other), to = tcp_address(own);
  return {.other_host = from && to && !is_loopback(*from) && from->host != to->host};
}

bool hold_fins(int listener) {
  // The filter sees each segment from its TCP header on, and returns the number of bytes to keep.
  std::array<sock_filter, 4> code{{
      {BPF_LD | BPF_B | BPF_ABS, 0, 0, offsetof(tcphdr, th_flags)},
      {BPF_JMP | BPF_JSET | BPF_K, 0, 1, TH_FIN},
      {BPF_RET | BPF_K, 0, 0, 0},
      {BPF_RET | BPF_K, 0, 0, UINT32_MAX},
  }};
  const sock_fprog program{code.size(), code.data()};
  return ::setsockopt(listener, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0;
}

void release_fin(int connection) {
  const int unused = 0;
  ::setsockopt(connection, SOL_SOCKET, SO_DETACH_FILTER, &unused, sizeof unused);
}

}  // namespace cantle::io
