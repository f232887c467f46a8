// Address: where a daemon listens: "host:port" with a host name or an IP address ("[::1]:7410", ":7410" for every
// interface), or a Unix socket "unix:/path" or "/path".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::io {

constexpr size_t kSocketPathMax = 107;  // bytes; longer ones would be cut silently by the kernel's interface

struct Address {
  enum class Kind : uint8_t { tcp, local };
  Kind kind = Kind::tcp;
  std::string host;  // tcp: a name or an IP address
  uint16_t port = 0;
  std::string path;  // local

  friend bool operator==(const Address&, const Address&) = default;
};

// invalid: neither form, a malformed host, a port out of range, a path that is empty or too long.
base::Result<Address> parse_address(std::string_view text);
std::string to_string(const Address& address);

bool is_numeric_host(const std::string& host);
// Both are false for a host name.
bool is_wildcard(const Address& address);
bool is_loopback(const Address& address);

}  // namespace cantle::io
