// Credentials: what the transport has verified about the other end of a connection.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace cantle::io {

struct Credentials {
  bool tls = false;  // the connection is encrypted
  // The common name of the verified certificate, or its first DNS name if it has none. Empty: no certificate.
  std::string name = {};
  std::optional<uint32_t> uid = {}, gid = {};  // Unix sockets only
};

}  // namespace cantle::io
