// TlsSettings: the --tls-* flags, or the equivalent options of one library client. See tls.h.
#pragma once

#include <string>

#include "lib/common/base/time.h"

namespace cantle::io {

struct TlsSettings {
  std::string ca = {}, cert = {}, key = {};  // paths of PEM files
  // off; allow: accept both, connect in plaintext; prefer: accept both, connect with TLS; require.
  // Empty: require if any file is set, otherwise off.
  std::string mode = {};
  // Client certificates: require; optional: verify one if it is sent; none: do not ask for one (needs no `ca`).
  std::string client_auth = "require";
  base::Duration handshake_timeout = std::chrono::seconds(10);
};

}  // namespace cantle::io
