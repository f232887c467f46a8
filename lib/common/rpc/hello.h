// Hello: the message that opens a connection (identity.h), and what a server says to it.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/model/fields.h"
#include "lib/common/rpc/identity.h"
#include "lib/common/wire/codec.h"

namespace cantle::rpc {

struct Hello {
  uint32_t protocol_min = kProtocolMin, protocol_max = kProtocolMin;
  model::ClusterUuid cluster;
  std::string token;
  wire::Text from;
  std::optional<bool> token_only{};
  std::optional<bool> admin{};  // asks for a reserved connection
  std::optional<bool> probe{};  // a second hello will have the token; on a Unix socket, asks who listens
  std::optional<bool> exposed{};  // from a gateway that other hosts can reach: refuse it if no token is required
  std::optional<bool> upkeep{};   // a gateway's background work, which asks to be exempt from the limits of tables
  CANTLE_FIELDS(protocol_min, protocol_max, cluster, token, from, token_only, admin, probe, exposed, upkeep)
};
struct HelloReply {
  uint32_t protocol = 0;  // the highest that both speak
  model::ClusterUuid cluster;
  wire::Text role, id, software;
  std::optional<bool> anonymous{};  // true: roles are on, and the caller matches no principal
  CANTLE_FIELDS(protocol, cluster, role, id, software, anonymous)
};

Hello hello_of(const Identity& identity);
// denied: another cluster, wrong token; invalid: no common protocol version.
base::Result<HelloReply> answer_hello(const Identity& identity, const Hello& hello);

}  // namespace cantle::rpc
