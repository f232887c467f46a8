// Identity: what the two ends of a connection tell each other in `hello`, and who may go on.
//
// hello {protocol_min, protocol_max, cluster, token, from} → {protocol, cluster, role, id, software}.
// Another cluster's uuid is refused with DENIED, no common version with INVALID, a wrong token with DENIED,
// and the connection is closed behind the answer. `hello` is optional, unless the server has a token.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/model/ids.h"

namespace cantle::rpc {

constexpr uint32_t kProtocolMin = 1, kProtocolMax = 1;

// The `detail` of DENIED: the caller is unknown, or is known and lacks a role.
constexpr const char* kUnauthenticated = "unauthenticated";
constexpr const char* kForbidden = "forbidden";

struct Identity {
  model::ClusterUuid cluster = {};  // none: not known (yet): says nothing, refuses nobody
  std::string token = {};           // shared secret of the cluster; empty: none is asked for
  std::string role = {};            // "partd"
  std::string id = {};              // "p1"
  uint32_t protocol_min = kProtocolMin, protocol_max = kProtocolMax;
  // For gateways: the server ignores the connection's certificate and Unix user, and grants only the token's roles.
  bool token_only = false;
};

}  // namespace cantle::rpc
