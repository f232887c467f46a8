// The address of a Unix socket that a server has advertised.
//
// In the caller's mount namespace, the path may be stale or belong to another server. So the address also carries the
// server's ID and TCP address, as "ID@HOST" in `host` and in `port`. Peer sends no call or token before a hello reply
// has shown that ID, and otherwise connects over TCP.
#pragma once

#include <string>

#include "lib/common/io/address.h"

namespace cantle::rpc {

// `tcp` is empty if the server has no TCP address.
inline base::Result<io::Address> advertised_socket(const std::string& path, const std::string& id,
                                                   const std::string& tcp) {
  TRY_ASSIGN(auto address, io::parse_address("unix:" + path));
  const auto fallback = io::parse_address(tcp).value_or(io::Address{});
  address.host = id + "@" + fallback.host;
  address.port = fallback.port;
  return address;
}

inline bool is_advertised_socket(const io::Address& address) {
  return address.kind == io::Address::Kind::local && !address.host.empty();
}

// Empty if unknown.
inline std::string advertised_id(const io::Address& socket) {
  const auto at = socket.host.rfind('@');
  return at == std::string::npos ? "" : socket.host.substr(0, at);
}

inline io::Address advertised_tcp(const io::Address& socket) {
  const auto host = socket.host.substr(socket.host.rfind('@') + 1);
  return {.kind = io::Address::Kind::tcp, .host = host, .port = socket.port, .path = {}};
}

// Unlike to_string(), this differs between servers that advertise the same path.
inline std::string address_key(const io::Address& address) {
  return to_string(address) + (is_advertised_socket(address) ? " " + address.host + std::to_string(address.port) : "");
}

}  // namespace cantle::rpc
