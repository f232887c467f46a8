// Lets SIGHUP replace the token in a daemon's --token-file.
#pragma once

#include "lib/common/daemon/app.h"

namespace cantle::daemon {

// Like read_token(), and makes the token replaceable. Call it before the daemon has a server or a connection.
base::Result<std::string> adopt_token(const GlobalFlags& flags);

// Calls GlobalFlags::reload with `options`, then `apply`, and then replaces an adopted token, which closes the
// connections that used the old one. After any error the old token stays in use, and the error says so.
base::Status reload_with_token(const GlobalFlags& flags, std::set<std::string> options,
                               const std::function<base::Status()>& apply = base::ok);

}  // namespace cantle::daemon
