// The principal whose quotas a request counts against. Its name is empty unless roles are enforced.
//
// A server forwards requests under its own identity, so it names the client's principal in the field `principal`.
#pragma once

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

}  // namespace cantle::partd
