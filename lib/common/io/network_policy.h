// NetworkPolicy: who may reach this process. daemon::run() sets it from the flags before any thread starts; a library
// client has the defaults.
#pragma once

namespace cantle::io {

struct NetworkPolicy {
  bool trusted = false;     // --trusted-network
  bool owner_only = false;  // --owner-only
  // A gateway that other hosts can reach. It must not serve a cluster that admits callers without a token.
  bool exposed_gateway = false;
};

inline NetworkPolicy& network_policy() {
  static NetworkPolicy policy;
  return policy;
}

}  // namespace cantle::io
