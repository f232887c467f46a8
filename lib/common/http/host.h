// The Host header as a defence against DNS rebinding: a web page can give its own name the address of a server on the
// user's machine or network, and the browser then lets it read the replies.
#pragma once

#include <algorithm>

#include "lib/common/http/message.h"
#include "lib/common/io/address.h"

namespace cantle::http {

// Without the port.
inline std::string host_of(const Request& request) {
  const auto host = request.header("host").value_or("localhost");
  return std::string(host.starts_with('[') ? host.substr(1, host.find(']') - 1) : host.substr(0, host.rfind(':')));
}

// True for an IP address, localhost and `names`, in which * matches every name.
inline bool is_known_host(const std::string& host, const std::vector<std::string>& names) {
  const auto matches = [&](std::string_view name) { return name == "*" || equals_ignoring_case(name, host); };
  return io::is_numeric_host(host) || matches("localhost") || std::ranges::any_of(names, matches);
}

}  // namespace cantle::http
