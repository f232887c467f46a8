#include "lib/common/daemon/advertise.h"

#include <uv.h>

#include <span>

#include "lib/common/base/log.h"
#include "lib/common/io/address.h"
#include "lib/common/io/tls.h"

namespace cantle::daemon {
namespace {

// The first address of this family that is neither loopback nor IPv6 link-local; empty if there is none.
std::string interface_address(int family) {
  uv_interface_address_t* list = nullptr;
  int count = 0;
  if (uv_interface_addresses(&list, &count) != 0) return {};
  char ip[INET6_ADDRSTRLEN] = "";
  for (const auto& entry : std::span(list, count)) {
    const auto* address = reinterpret_cast<const sockaddr*>(&entry.address);
    if (entry.is_internal != 0 || address->sa_family != family) continue;
    if (family == AF_INET6 && IN6_IS_ADDR_LINKLOCAL(&entry.address.address6.sin6_addr)) continue;
    if (uv_ip_name(address, ip, sizeof ip) == 0) break;
  }
  uv_free_interface_addresses(list, count);
  return ip;
}

// An IP address rather than the host name, which other hosts may not be able to resolve.
std::string replace_wildcard(const std::string& wildcard) {
  const bool ipv6 = !wildcard.contains('.');
  auto ip = ipv6 ? interface_address(AF_INET6) : "";
  if (ip.empty()) ip = interface_address(AF_INET);  // [::] accepts IPv4 too
  if (ip.empty()) ip = ipv6 ? "::1" : "127.0.0.1";
  return ip;
}

}  // namespace

std::string with_listen_name(const std::string& bound, const std::vector<std::string>& listen) {
  for (const auto& text : listen) {
    const auto given = io::parse_address(text);
    if (!given || given->kind != io::Address::Kind::tcp) continue;
    return io::is_numeric_host(given->host) ? bound : given->host + bound.substr(bound.rfind(':'));
  }
  return bound;
}

base::Result<std::string> check_advertised(const std::string& text) {
  auto address = io::parse_address(text);
  if (!address) return base::fail(base::Code::usage, "--advertise: " + address.error().text);
  if (address->kind != io::Address::Kind::tcp) return text;
  if (address->port == 0) return base::fail(base::Code::usage, "--advertise " + text + ": the port must not be 0");
  if (io::is_wildcard(*address)) {
    address->host = replace_wildcard(address->host);
    base::log(
        base::Level::warn, "advertise-guessed",
        {{"at", to_string(*address)}, {"problem", text + " is a wildcard; set --advertise to choose the address"}});
  }
  if (const auto& tls = io::default_tls()) TRY(tls->serve_as(address->host));
  return to_string(*address);
}

}  // namespace cantle::daemon
