#include "lib/common/io/address.h"

#include <arpa/inet.h>

#include <optional>

#include "lib/common/base/integer.h"

namespace cantle::io {
namespace {

// An IPv4 address is returned in its IPv4-mapped form.
std::optional<in6_addr> parse_ip(const std::string& host) {
  in6_addr ip{};
  const auto text = host.find(':') == std::string::npos ? "::ffff:" + host : host;
  if (host.find_first_of(".:") == std::string::npos || inet_pton(AF_INET6, text.c_str(), &ip) != 1) return std::nullopt;
  return ip;
}

// The last label must not be a number, so that a mistyped IP address is never looked up.
bool is_host_name(std::string_view host) {
  constexpr size_t kNameMax = 253, kLabelMax = 63;
  constexpr std::string_view kAllowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
  if (host.ends_with('.')) host.remove_suffix(1);
  if (host.size() > kNameMax || host.find_first_not_of(kAllowed) != std::string_view::npos) return false;
  if (in_addr ip{}; inet_aton(std::string(host).c_str(), &ip) != 0) return false;  // such as 0x0
  for (;;) {
    const auto label = host.substr(0, host.find('.'));
    if (label.empty() || label.size() > kLabelMax || label.front() == '-' || label.back() == '-') return false;
    if (label.size() == host.size()) return label.find_first_not_of("0123456789") != std::string_view::npos;
    host.remove_prefix(label.size() + 1);
  }
}

base::Result<Address> parse_local(std::string_view path) {
  if (path.empty() || path[0] != '/')
    return base::fail(base::Code::invalid, "a Unix socket needs an absolute path, not '" + std::string(path) + "'");
  if (path.find('\0') != std::string_view::npos)
    return base::fail(base::Code::invalid, "socket path contains a NUL byte");
  if (path.size() > kSocketPathMax)
    return base::fail(base::Code::invalid, "socket path " + std::string(path) + " has " + std::to_string(path.size()) +
                                               " bytes; the limit is " + std::to_string(kSocketPathMax));
  Address address;
  address.kind = Address::Kind::local;
  address.path = path;
  return address;
}

}  // namespace

base::Result<Address> parse_address(std::string_view text) {
  if (text.substr(0, 5) == "unix:") return parse_local(text.substr(5));
  if (!text.empty() && text[0] == '/') return parse_local(text);

  const auto bad = [&](std::string_view why) {
    return base::fail(base::Code::invalid, "address '" + std::string(text) + "': " + std::string(why) +
                                               "; expected host:port or unix:/path");
  };
  if (text.find("://") != std::string_view::npos) return bad("a URL is not an address");
  if (text.find('/') != std::string_view::npos) return bad("a Unix socket needs an absolute path");
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos) return bad("no port");
  auto host = text.substr(0, colon);
  if (host.size() >= 2 && host.front() == '[' && host.back() == ']')
    host = host.substr(1, host.size() - 2);
  else if (host.find(':') != std::string_view::npos)
    return bad("an IPv6 host must be in brackets");
  Address address;
  address.host = host.empty() ? "0.0.0.0" : std::string(host);
  if (!is_numeric_host(address.host) && !is_host_name(text.substr(0, colon)))
    return bad("the host is neither an IP address nor a valid host name");
  const auto port = base::parse_integer<uint16_t>(text.substr(colon + 1));
  if (!port) return bad("the port must be a number below 65536");
  address.port = *port;
  return address;
}

std::string to_string(const Address& address) {
  if (address.kind == Address::Kind::local) return "unix:" + address.path;
  const bool v6 = address.host.find(':') != std::string::npos;
  return (v6 ? "[" + address.host + "]" : address.host) + ":" + std::to_string(address.port);
}

bool is_numeric_host(const std::string& host) { return parse_ip(host).has_value(); }

bool is_wildcard(const Address& address) {
  const auto ip = parse_ip(address.host);
  return ip && (IN6_IS_ADDR_UNSPECIFIED(&*ip) || (IN6_IS_ADDR_V4MAPPED(&*ip) && ip->s6_addr32[3] == 0));
}

bool is_loopback(const Address& address) {
  const auto ip = parse_ip(address.host);
  return ip && (IN6_IS_ADDR_LOOPBACK(&*ip) || (IN6_IS_ADDR_V4MAPPED(&*ip) && ip->s6_addr[12] == IN_LOOPBACKNET));
}

}  // namespace cantle::io
