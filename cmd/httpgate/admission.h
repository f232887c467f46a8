// Checks on who sent a request. What a caller may do is decided by the servers, from its token.
#pragma once

#include "lib/common/base/result.h"
#include "lib/common/http/message.h"

namespace cantle::httpgate {

// Denies requests that a web page made. A cross-site request is marked by the browser, and a page that has pointed its
// own host name at this address (DNS rebinding) sends that name. `hosts` lists the names to accept besides localhost
// and IP addresses; "*" accepts all.
base::Status check_not_from_web_page(const http::Request& request, const std::vector<std::string>& hosts);

// Empty without an Authorization header. denied: another scheme, or a token of an impossible size.
base::Result<std::string_view> bearer_token(const http::Request& request);

}  // namespace cantle::httpgate
