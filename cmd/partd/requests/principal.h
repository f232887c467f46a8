// The principal whose quotas a request counts against. Its name is empty unless roles are enforced.
//
// A server forwards requests under its own identity, so it names the client's principal in the field `principal`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/rpc/server.h"

namespace cantle::partd {

std::string principal_name(const rpc::Caller& caller);
// The field, if the caller has the server role and sent it. Otherwise the caller's own name.
std::string original_principal(const rpc::Call& call);

std::string principal_field(std::string_view params);
// Sets or replaces the field. Malformed parameters are returned unchanged.
std::string with_principal(std::string_view params, std::string_view principal);
// The parameters with the field, if this write needs it for its claim (cmd/partd/quorum/logic/claims.h). A server's
// request stays as it is: without the field, it may have been forwarded for any principal.
std::optional<std::string> attribute_write(const rpc::Call& call, uint64_t client, uint64_t digest);
std::optional<std::string> attribute_txn(const rpc::Call& call);

}  // namespace cantle::partd
