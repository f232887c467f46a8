// ReservedAccess: lets the requests that start while it exists see and write reserved keys (model/reserved_keys.h).
//
//   const ReservedAccess access(client);
//   client.append(table, queue_key, ...);
//
// Otherwise a Client omits those records from scans, counts and watches, and refuses to store values in them. A client
// never calls back from inside a call, so no request of the application can start within such a scope.
#pragma once

#include "lib/client/client.h"
#include "lib/client/transport/connections.h"
#include "lib/common/model/reserved_keys.h"

namespace cantle::client {

class ReservedAccess {
 public:
  explicit ReservedAccess(Client& client) : connections_(client.connections()) { connections_.allow_reserved(true); }
  ~ReservedAccess() { connections_.allow_reserved(before_); }
  ReservedAccess(const ReservedAccess&) = delete;
  ReservedAccess& operator=(const ReservedAccess&) = delete;

 private:
  Connections& connections_;
  const bool before_ = connections_.allows_reserved();
};

// If the client may not store a value under `key`, fails `done` from the loop and returns true.
template <class T>
bool refuse_reserved(Client& client, std::string_view key, const Done<T>& done) {
  if (client.connections().allows_reserved()) return false;
  const auto allowed = model::check_not_reserved(key);
  if (!allowed) client.defer([done, error = allowed.error()] { done(base::fail(error)); });
  return !allowed;
}

}  // namespace cantle::client
