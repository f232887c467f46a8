// Finds out which local user opened an accepted connection, even if that client has already closed it.
//
// A client may send a command and close at once, as in `echo INCR n >/dev/tcp/127.0.0.1/6379`. Recent kernels still
// know the owner of its socket until this host acknowledges the FIN, which it does after about 40 ms. hold_fins()
// removes that time limit. Older kernels report every closed socket as root's, so its owner is unknown there.
#pragma once

#include <sys/types.h>

#include <optional>

namespace cantle::io {

struct ConnectionOrigin {
  bool other_host = false;
  std::optional<uid_t> user{};  // absent: another host, or the kernel no longer knows
};
ConnectionOrigin connection_origin(int connection);

// Makes the connections of a TCP listener ignore a FIN until release_fin(); the client then sends it again. Returns
// false if the kernel does not allow it: some require CAP_NET_ADMIN.
bool hold_fins(int listener);
void release_fin(int connection);

}  // namespace cantle::io
