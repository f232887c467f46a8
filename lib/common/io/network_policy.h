// NetworkPolicy: who may reach this process. daemon::run() sets it from the flags before any thread starts. A library
// client has the defaults, except for owner_only.
#pragma once

#include <atomic>
#include <functional>

namespace cantle::io {

struct NetworkPolicy {
  bool trusted = false;                  // --trusted-network
  std::atomic<bool> owner_only = false;  // --owner-only
  bool all_users = false;                // --all-users
  bool is_server = false;                // a running partd, mdserver or replpush
  // The program has no token or roles that could tell its callers apart, so it serves only its own user and root. A
  // reload can clear this. For a gateway, the credentials are those that the cluster requires.
  std::atomic<bool> lacks_credentials = false;
  // A gateway that other hosts or users can reach. It must not serve a cluster that admits callers without a token.
  bool exposed_gateway = false;
  // Optional. A listener calls it on its loop, at most once a second, when it refuses another user.
  std::function<void()> on_user_refused;
};

inline NetworkPolicy& network_policy() {
  static NetworkPolicy policy;
  return policy;
}

}  // namespace cantle::io
