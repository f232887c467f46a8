#include "lib/common/daemon/await_addresses.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <thread>

#include "lib/common/base/fd.h"
#include "lib/common/base/log.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/common/io/resolver.h"

namespace cantle::daemon {
namespace {

constexpr auto kAddressCheckEvery = std::chrono::milliseconds(500);
constexpr int kChecksPerLogLine = 120;

bool host_lacks(const std::string& ip) {
  const auto address = io::ip_socket_address(ip, 0);
  const base::Fd fd(::socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (fd.get() < 0) return errno == EAFNOSUPPORT;
  return ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 && errno == EADDRNOTAVAIL;
}

// Empty if there is nothing to wait for.
std::string why_unavailable(const io::Address& address) {
  if (address.kind != io::Address::Kind::tcp || io::is_wildcard(address)) return "";
  const auto ips = io::resolve_host(address.host);
  if (!ips) return ips.error().text;
  return std::ranges::all_of(*ips, host_lacks) ? "no interface of this host has the address " + ips->front() : "";
}

void await_address(const std::string& text) {
  const auto address = io::parse_address(text);
  for (int checks = 0; address; checks = (checks + 1) % kChecksPerLogLine) {
    const auto why = why_unavailable(*address);
    if (why.empty()) return;
    if (checks == 0) base::log(base::Level::warn, "address-wait", {{"at", text}, {"why", why}});
    // The extension outlasts a slow lookup.
    notify_manager("EXTEND_TIMEOUT_USEC=90000000\nSTATUS=waiting for " + to_string(*address) + ": " + why);
    std::this_thread::sleep_for(kAddressCheckEvery);
  }
}

}  // namespace

void await_addresses(const std::vector<std::string>& listen, const std::string& metrics_listen) {
  if (std::getenv("NOTIFY_SOCKET") == nullptr) return;
  // Sockets from the service manager replace --listen.
  if (std::getenv("LISTEN_FDS") == nullptr) std::ranges::for_each(listen, await_address);
  if (!metrics_listen.empty()) await_address(metrics_listen);
}

}  // namespace cantle::daemon
