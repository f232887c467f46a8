// The token that a daemon presents and, without roles, accepts. A reload can replace it.
//
// Every Peer and Server holds a copy of its Identity, so the replacement is kept here for the whole process. It applies
// to each identity that has this token or an earlier one, except those of a gateway's callers.
// Threads: any.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "lib/common/rpc/identity.h"

namespace cantle::io {
class Loop;
}

namespace cantle::rpc {

// The first call must precede the connections that are to follow later ones. Empty: the daemon has no token yet.
void set_own_token(const std::string& token);
std::optional<std::string> own_token();  // nothing before set_own_token()

// Gives the identity the latest token. False if it has that already, or if its token is not the daemon's own.
bool update_token(Identity& identity);

// Calls `replaced` from the loop after each replacement, until the result is destroyed. Destroy it before the loop.
std::shared_ptr<void> watch_own_token(io::Loop& loop, std::function<void()> replaced);

}  // namespace cantle::rpc
